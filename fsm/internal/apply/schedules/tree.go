package schedules

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Limits of one search for stragglers, which are the unfinished descendants of a finished job or run.
const (
	maxStragglers     = 20     // the search is repeated when one of them finishes
	maxSearchedNodes  = 10_000 // no other log entry is applied during the search
	maxCompletedGroup = 100    // a larger map or loop is skipped if all of it has completed
)

// treeReader follows the links between jobs and runs and their children. Detached work has no such link.
type treeReader struct {
	jobs  *store.Jobs
	runs  *store.Runs
	steps *jobs.StepHistory
	items *tables.RunItemTable
}

// treeNode is a job or a run. It is zero if the row does not exist.
type treeNode struct {
	id, parent job.ID
	schedule   model.Key // set if a schedule created the node itself
	inProgress bool
	job        *model.Job
	run        *model.Run
}

func jobNode(j *model.Job) treeNode {
	n := treeNode{id: j.ID, schedule: j.ScheduleKey(), inProgress: !j.State.Terminal() && !j.AwaitsTurn, job: j}
	switch {
	case j.RunStep != nil:
		n.parent = j.RunStep.Run
	case j.Parent != nil:
		n.parent = j.Parent.Job
	}
	return n
}

func runNode(r *model.Run) treeNode {
	n := treeNode{id: r.ID, inProgress: !r.State.Ended() && !r.AwaitsTurn, run: r}
	switch {
	case r.Cause.Kind == record.RunCauseSchedule:
		n.schedule = model.KeyOf(r.Namespace, r.Cause.Name)
	case r.Parent != nil:
		n.parent = r.Parent.Run
	case r.ParentJob != nil:
		n.parent = r.ParentJob.Job
	}
	return n
}

// mayHoldTurn reports whether n can belong to the tree of a schedule's work in progress.
func (n treeNode) mayHoldTurn() bool { return n.inProgress && (n.parent != 0 || n.schedule != "") }

func (t *treeReader) node(id job.ID) treeNode {
	if id == 0 {
		return treeNode{}
	}
	if r := t.runs.Cached(id); r != nil { // saves a disk read in the table of jobs
		return runNode(r)
	}
	if j := t.jobs.Find(id); j != nil {
		return jobNode(j)
	}
	if r := t.runs.Find(id); r != nil {
		return runNode(r)
	}
	return treeNode{}
}

// root returns the highest ancestor of id that can still be reached, or the node itself.
func (t *treeReader) root(id job.ID) treeNode {
	n := t.node(id)
	for parent := t.node(n.parent); parent.id != 0; parent = t.node(n.parent) {
		n = parent
	}
	return n
}

// stragglers returns unfinished descendants of root. It starts with the newest, which are cancelled last.
func (t *treeReader) stragglers(root treeNode) []job.ID {
	s := stragglerSearch{treeReader: t, limit: maxStragglers}
	s.visitChildren(root)
	return s.found
}

// FirstStraggler returns an unfinished descendant of j, or zero.
func (t *treeReader) FirstStraggler(j *model.Job) job.ID {
	s := stragglerSearch{treeReader: t, limit: 1}
	s.visitChildren(jobNode(j))
	return cmp.Or(s.found...)
}

// Lineage iterates over the jobs among the given job or run and its ancestors, from the bottom up.
func (t *treeReader) Lineage(id job.ID) iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		for n := t.node(id); n.id != 0; n = t.node(n.parent) {
			if n.job != nil && !yield(n.job) {
				return
			}
		}
	}
}

type stragglerSearch struct {
	*treeReader
	limit   int
	found   []job.ID
	visited int
}

func (s *stragglerSearch) done() bool {
	return len(s.found) >= s.limit || s.visited >= maxSearchedNodes
}

// visit records id as a straggler if it is in progress, and otherwise searches its descendants. It ignores a node
// that does not exist or now has another parent.
func (s *stragglerSearch) visit(parent, id job.ID) {
	if s.done() {
		return
	}
	s.visited++

	n := s.node(id)
	if n.parent != parent {
		return
	}
	if n.inProgress {
		s.found = append(s.found, id)
	} else {
		s.visitChildren(n)
	}
}

func (s *stragglerSearch) visitChildren(n treeNode) {
	if n.run != nil {
		s.visitRunSteps(n.run)
		return
	}

	j := n.job
	hasChildren := j.Steps != nil && j.Ledger != nil && j.Ledger.Children > 0
	if hasChildren && !j.Trimmed {
		s.visitJobSteps(j)
	}
}

func (s *stragglerSearch) visitRunSteps(run *model.Run) {
	for _, step := range slices.Backward(run.Steps) {
		s.visit(run.ID, max(step.Job, step.Run)) // at most one of them is set

		loop := step.Loop
		if loop == nil || isLargeAndComplete(loop.Completed, loop.Total) {
			continue
		}
		for i := lastStartedItem(run, step.ID); i > 0 && !s.done(); i-- {
			item := entry.CopyOrZero(entry.Load(s.items.Get, job.StepRef{Run: run.ID, Step: step.ID, Item: i}))
			s.visit(run.ID, max(item.Job, item.Child))
		}
	}
}

// visitJobSteps visits the steps of j from newest to oldest: the unfinished steps, then the finished steps that have
// rows of their own, each of which names its predecessor, and then the finished steps in the job's row.
func (s *stragglerSearch) visitJobSteps(j *model.Job) {
	for _, step := range j.Steps.ChildSteps {
		s.visitJobStep(j.ID, new(step.AsStep()))
	}

	name := j.Ledger.LastStep
	for i := 0; i < j.Steps.More && !s.done(); i++ {
		s.visited++
		step := entry.CopyOrZero(s.steps.Finished(j, name))
		s.visitJobStep(j.ID, step)
		name = step.Previous
	}

	for _, step := range slices.Backward(j.Steps.Done) {
		s.visitJobStep(j.ID, &step)
	}
}

func (s *stragglerSearch) visitJobStep(parent job.ID, step *job.Step) {
	children := step.Children
	if children == nil || isLargeAndComplete(children.Completed, children.Stored) {
		return
	}
	for i := children.Stored - 1; i >= 0 && !s.done(); i-- {
		child := entry.CopyOrZero(s.steps.FindChild(parent, step.Name, i))
		s.visit(parent, child.ID)
	}
}

func isLargeAndComplete[N int | int64](completed, total N) bool {
	return completed == total && total > maxCompletedGroup
}

// lastStartedItem returns the highest item number of a step. A compensation uses the numbers of the step
// that it rolls back.
func lastStartedItem(r *model.Run, stepID string) int64 {
	step := entry.CopyOrZero(r.Step(strings.TrimPrefix(stepID, job.CompensationPrefix)))
	if step.Loop == nil {
		return step.LastExecution
	}
	return step.Loop.NextItem - 1
}
