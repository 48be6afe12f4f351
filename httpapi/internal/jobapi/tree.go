package jobapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

const (
	// A request reads no further children after this many nodes or bytes.
	maxTreeNodes = 150
	maxTreeBytes = 32 << 20
	// maxStepBytes limits the finished steps that are read for one job.
	maxStepBytes = 4 << 20
	// maxExpandedChildren is the size of the largest step in which all children show their own steps. In a
	// larger step, only the first child does.
	maxExpandedChildren = 3
)

// treeLimits are the maximum numbers of a job's steps, and of the children of each step.
type treeLimits struct{ steps, children int }

var (
	rootLimits       = treeLimits{steps: 30, children: 5}
	descendantLimits = treeLimits{steps: 8, children: 5}
)

// treeReader reads a job's descendants for one request, and records the first error. It goes depth first
// and starts with the failed branch, so the limits cut off what matters least.
type treeReader struct {
	machine          *fsm.Machine
	viewer           access.Principal
	namespace        string
	now              job.Time
	flushed          bool
	nodesLeft, bytes int
	err              error
}

func (h *Handler) newTreeReader(viewer access.Principal, root *model.Job) *treeReader {
	return &treeReader{machine: h.Machine, viewer: viewer, namespace: root.Namespace, now: h.Machine.Now()}
}

func (r *treeReader) exhausted() bool {
	return r.err != nil || r.nodesLeft <= 0 || r.bytes >= maxTreeBytes
}

// check reports whether a read succeeded. A deleted row does not fail the request.
func (r *treeReader) check(err error) bool {
	if err != nil && job.KindOf(err) != job.NotFound {
		r.err = cmp.Or(r.err, err)
	}
	return err == nil
}

// add appends node to parent. A node starts with all of its steps or children counted as omitted.
func (r *treeReader) add(parent, node *api.TreeNode) {
	parent.Nodes = append(parent.Nodes, node)
	parent.Omitted = max(0, parent.Omitted-1)
	r.nodesLeft--
}

// addSteps adds the steps of j to its node, in the order in which they started. Steps with failed children
// are selected and expanded first, so that the limits do not cut them off.
func (r *treeReader) addSteps(ctx context.Context, node *api.TreeNode, j *model.Job, limits treeLimits) {
	if j.Steps == nil {
		return
	}

	steps := append(openSteps(j), r.latestSteps(ctx, j, limits.steps)...)
	slices.SortStableFunc(steps, func(a, b treeStep) int { return a.rank(j) - b.rank(j) })
	steps = sliceutil.First(steps, limits.steps)

	for _, step := range steps {
		if step.children != nil && !r.exhausted() {
			r.addChildren(ctx, j.ID, step, limits.children)
		}
	}

	slices.SortStableFunc(steps, compareStarts)
	for _, step := range steps {
		r.add(node, step.TreeNode)
	}
}

// compareStarts orders steps by the time at which they started.
func compareStarts(a, b treeStep) int {
	// An unfinished step has no number, and comes last among the steps that started at the same time.
	byNumber := cmp.Or(a.Number, job.MaxSteps) - cmp.Or(b.Number, job.MaxSteps)
	return cmp.Or(cmp.Compare(a.StartedAt, b.StartedAt), byNumber)
}

// latestSteps returns the last finished steps, newest first. It reads one at a time, because results can be large.
func (r *treeReader) latestSteps(ctx context.Context, j *model.Job, limit int) (steps []treeStep) {
	count := j.Steps.FinishedCount()
	byteLimit := r.bytes + maxStepBytes
	for len(steps) < min(limit, count) && r.bytes < byteLimit {
		page, err := r.machine.Query().JobSteps(ctx, j, count-len(steps)-1, 1)
		if !r.check(err) || len(page) == 0 {
			break
		}
		r.bytes += (*jobcodec.Step)(&page[0]).Msgsize()
		steps = append(steps, finishedStep(&page[0]))
	}
	return steps
}

// addChildren adds up to limit children to the node of a step. Children that the viewer may not view stay omitted.
func (r *treeReader) addChildren(ctx context.Context, parent job.ID, step treeStep, limit int) {
	for _, child := range r.selectChildren(ctx, parent, step.Name, step.children, limit) {
		if r.exhausted() {
			return
		}
		if j := r.visibleJob(ctx, &child); j != nil {
			node := jobNode(j, r.now)
			r.add(step.TreeNode, node)
			isFirstChild := len(step.Nodes) == 1
			if isFirstChild || step.children.Count <= maxExpandedChildren {
				r.addSteps(ctx, node, j, descendantLimits)
			}
		} else if r.mayViewRecord(&child) {
			r.add(step.TreeNode, r.recordNode(ctx, &child))
		}
	}
}

// selectChildren returns the most relevant children of a step, starting with the one that decided it.
//
// The first page of children is enough if it has all of them, or if all have completed. Otherwise, the
// deciding child and the children that have not completed may be on later pages, so they are read separately.
func (r *treeReader) selectChildren(ctx context.Context, parent job.ID, step string, counts *job.Children, limit int) []job.Child {
	found := r.children(ctx, parent, step, 0, limit)
	if len(found) < counts.Created && counts.Completed < counts.Created {
		deciding := r.children(ctx, parent, step, counts.Index, 1)
		found = slices.Concat(found, deciding, r.notableChildren(ctx, parent, step, limit))
	}

	// The three reads can overlap, so remove duplicates before ranking.
	slices.SortStableFunc(found, func(a, b job.Child) int { return a.Index - b.Index })
	found = slices.CompactFunc(found, func(a, b job.Child) bool { return a.Index == b.Index })
	slices.SortStableFunc(found, func(a, b job.Child) int { return childRank(&a, counts) - childRank(&b, counts) })
	return sliceutil.First(found, limit)
}

// childRank orders the child that decided the step first, then failed, pending, cancelled and completed children.
func childRank(child *job.Child, counts *job.Children) int {
	if child.ID == counts.Child {
		return -2
	}
	return slices.Index([]job.State{job.Pending, job.Cancelled, job.Completed}, child.State) // -1 for a failure
}

func (r *treeReader) children(ctx context.Context, parent job.ID, step string, offset, limit int) []job.Child {
	children, err := r.machine.Query().JobChildren(ctx, parent, step, offset, limit)
	r.check(err)
	for i := range children {
		r.bytes += (*jobcodec.Child)(&children[i]).Msgsize()
	}
	return children
}

// notableChildren returns children that have not completed. That query sees only flushed rows, so the first call flushes.
func (r *treeReader) notableChildren(ctx context.Context, parent job.ID, step string, limit int) []job.Child {
	if !r.flushed {
		r.flushed = r.check(r.machine.Flush(ctx))
	}
	children, err := r.machine.Query().NotableChildren(ctx, parent, step, limit)
	r.check(err)
	return children
}

// mayViewRecord reports whether the viewer may view a child, judging only by its parent's record of it. That
// record lacks the child's queue, so the viewer's permission must not be limited to particular queues.
func (r *treeReader) mayViewRecord(c *job.Child) bool {
	return r.viewer.Can(access.View, access.Target{Namespace: r.namespace, Type: c.Type, Workflow: c.Workflow})
}

// visibleJob returns nil if the child is a run, was deleted or may not be viewed.
func (r *treeReader) visibleJob(ctx context.Context, c *job.Child) *model.Job {
	if c.Workflow != "" {
		return nil
	}
	j, err := r.machine.Job(ctx, c.ID)
	if !r.check(err) {
		return nil
	}
	r.bytes += j.Msgsize()
	if !mayView(r.viewer, j) {
		return nil
	}
	return j
}

// recordNode builds the node of a run or a deleted job from its parent's record. A run that still exists shows its current state.
func (r *treeReader) recordNode(ctx context.Context, child *job.Child) *api.TreeNode {
	node := &api.TreeNode{
		Kind:       api.TreeJob,
		Name:       child.Type,
		ID:         child.ID,
		Deleted:    true,
		State:      child.State.String(),
		Detail:     outcomeDetail(child.Result, child.Error),
		StartedAt:  child.CreatedAt,
		FinishedAt: child.FinishedAt,
	}

	if child.Workflow != "" {
		node.Kind = api.TreeRun
		node.Name = child.Workflow
		if run, err := r.machine.WorkflowRun(ctx, child.ID); r.check(err) {
			r.bytes += run.Msgsize()
			node.Deleted = false
			node.State = run.State.String()
			node.FinishedAt = run.FinishedAt
		}
	}
	return node
}
