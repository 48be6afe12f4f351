package runs

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/workflow"
)

// runEnv implements workflow.Env, which gives a transition access to data outside the run's row.
// Its methods do not return errors. They record them and return nothing, so the caller must check
// the outcome before it uses the engine's result.
type runEnv struct {
	term         *leaderTerm
	ctx          context.Context //nolint:containedctx // a runEnv lasts for one transition
	loopCache    *workflow.LoopCache
	run          *model.Run
	now          job.Time
	firstErr     error
	storeFlushed bool
	// diskLevel is the disk space level that the transition is computed for.
	diskLevel disk.SpaceLevel
	// inlineBudget is set if the transition is planned for Service.PrepareEntry, which must not block.
	inlineBudget *budget.Budget
	// obstacle is set if the engine has asked for something that is not available now.
	obstacle outcome
	// forwardErrorsTo, if set, is another runEnv to which this runEnv copies its errors. For
	// example, the transition of a child run uses a second runEnv to read the parent run. A failed
	// read of the parent must also discard the child's transition, so the second runEnv forwards
	// its errors to the child's runEnv.
	forwardErrorsTo *runEnv
}

var _ workflow.ClusterEnv = (*runEnv)(nil)

func (t *leaderTerm) newEnv(ctx context.Context, r *model.Run) *runEnv {
	return &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow(), diskLevel: t.DiskLevel()}
}

// outcome returns ready if the engine has received everything that it asked for.
func (e *runEnv) outcome() outcome {
	switch {
	case e.firstErr != nil:
		return readFailed
	case e.inlineBudget.Err() != nil:
		return leftToShard
	}
	return e.obstacle
}

// isInline reports whether the transition is planned for PrepareEntry rather than for a shard.
func (e *runEnv) isInline() bool { return e.inlineBudget != nil }

// mayBlock reports whether slow work, such as a database read, is allowed. If not, it leaves the transition to the shard.
func (e *runEnv) mayBlock() bool {
	if e.isInline() {
		e.obstacle = leftToShard
	}
	return !e.isInline()
}

// MayTimeOut implements workflow.ClusterEnv.
func (e *runEnv) MayTimeOut(st *model.RunStep, deadline job.Time) bool {
	return e.mayBlock() && e.term.eventWaits.mayTimeOut(e.run.ID, st, deadline)
}

// RunWithDefinition implements workflow.ClusterEnv.
func (e *runEnv) RunWithDefinition(id job.ID) (*workflow.Definition, *model.Run, workflow.ClusterEnv) {
	r, d, err := e.term.loadRun(e.ctx, id)
	if err == nil {
		return d, r, e.envFor(r)
	}
	if !isPermanentTransitionError(err) {
		e.recordFirstErr(err)
	}
	return nil, nil, nil
}

// IsOfDeletedWorkflow implements workflow.ClusterEnv.
func (e *runEnv) IsOfDeletedWorkflow(id job.ID) bool {
	r, _ := e.Run(id)
	if r == nil {
		return false
	}
	w := e.term.Machine.Workflow(model.KeyOf(r.Namespace, r.Workflow))
	return w == nil || !w.OwnsRun(r)
}

// PendingJobsQuota implements workflow.ClusterEnv.
func (e *runEnv) PendingJobsQuota() int64 {
	return e.term.Machine.Quotas(e.run.Namespace).PendingJobs
}

// CheckStorage implements workflow.ClusterEnv.
func (e *runEnv) CheckStorage() *job.Error {
	return e.term.Machine.CheckStorageCeiling(e.run.Namespace)
}

// Now implements workflow.Env.
func (e *runEnv) Now() job.Time { return e.now }

// InlineBudget implements workflow.ClusterEnv.
func (e *runEnv) InlineBudget() *budget.Budget { return e.inlineBudget }

// LoopCache implements workflow.Env.
func (e *runEnv) LoopCache() *workflow.LoopCache { return e.loopCache }

// LastEvent implements workflow.Env.
func (e *runEnv) LastEvent() job.EventID { return e.term.Machine.Feed().LastEvent() }

// NewSeed implements workflow.Env.
func (e *runEnv) NewSeed() []byte { return []byte(rand.Text()) }

// Run implements workflow.Env.
func (e *runEnv) Run(id job.ID) (*model.Run, workflow.Env) {
	if !e.mayBlock() {
		return nil, nil
	}
	r, err := e.term.Machine.WorkflowRun(e.ctx, id)
	if err != nil {
		// A missing run is normally not an error, because a loop's superseded iterations can be
		// deleted before the run that owns them. A missing parent is an error, because this run
		// cannot continue without it.
		isParent := e.run.Parent != nil && e.run.Parent.Run == id
		if job.KindOf(err) != job.NotFound || isParent {
			e.recordFirstErr(err)
		}
		return nil, nil
	}
	return r, e.envFor(r)
}

// ownerJob returns the job that waits for the run or for one of its ancestors, or nil. It returns false if the
// transition cannot read that job.
func (e *runEnv) ownerJob() (_ *model.Job, ok bool) {
	id := e.run.OwnerJob()
	if id == 0 {
		return nil, true
	}
	if !e.mayBlock() {
		return nil, false
	}
	j, err := e.term.Machine.Job(e.ctx, id)
	e.recordFirstErr(ignoreNotFound(err))
	return j, ignoreNotFound(err) == nil
}

// envFor returns the runEnv through which e's transition reads another run.
func (e *runEnv) envFor(r *model.Run) *runEnv {
	return &runEnv{term: e.term, ctx: e.ctx, run: r, now: e.now, storeFlushed: e.storeFlushed, forwardErrorsTo: e}
}

func (e *runEnv) recordFirstErr(err error) {
	if e.firstErr == nil {
		e.firstErr = err
	}
	if e.forwardErrorsTo != nil {
		e.forwardErrorsTo.recordFirstErr(err)
	}
}

// itemPageSize is the number of loop items read per query.
const itemPageSize = 1000

// EachItem implements workflow.Env.
func (e *runEnv) EachItem(step string, state job.RunStepState, yield func(*model.RunItem) bool) {
	if !e.mayBlock() {
		return
	}

	if !e.storeFlushed {
		e.recordFirstErr(e.term.Machine.Flush(e.ctx))
		e.storeFlushed = true
	}

	var states []job.RunStepState
	if state != 0 {
		states = append(states, state)
	}
	for from := int64(0); e.firstErr == nil; {
		page, more, err := e.term.Machine.Query().RunItems(e.ctx, e.run.ID, step, states, from, itemPageSize)
		e.recordFirstErr(err)
		for _, item := range page {
			from = item.Item
			if !yield(item) {
				return
			}
		}
		if !more {
			return
		}
	}
}

func (e *runEnv) runningItems(step string) (items []*model.RunItem) {
	e.EachItem(step, job.StepRunning, func(item *model.RunItem) bool {
		items = append(items, item)
		return true
	})
	return items
}

// Item implements workflow.Env.
func (e *runEnv) Item(step string, item int64) *model.RunItem {
	if !e.mayBlock() {
		return nil
	}
	i, err := e.term.Machine.RunItem(e.ctx, job.StepRef{Run: e.run.ID, Step: step, Item: item})
	e.recordFirstErr(err)
	return i
}

// Agent implements workflow.Env.
func (e *runEnv) Agent(id string) *model.Agent {
	a, err := e.term.Machine.Agent(model.KeyOf(e.run.Namespace, id))
	if err != nil {
		e.recordFirstErr(ignoreNotFound(err))
		return nil
	}
	return a
}

// MatchingAgentIDs implements workflow.Env.
func (e *runEnv) MatchingAgentIDs(selector string) (ids, undecided []string) {
	if !e.mayBlock() || e.term.SelectAgents == nil { // evaluating the selector for every agent is too slow for PrepareEntry
		return nil, nil
	}
	ids, undecided = e.term.SelectAgents(e.run.Namespace, selector)
	if len(undecided) > 0 && !slices.ContainsFunc(undecided, e.isAgentGone) {
		e.obstacle = awaitsAgents // an agent that does not report is lost when its lease expires
	}
	return ids, undecided
}

func (e *runEnv) isAgentGone(id string) bool {
	a := e.Agent(id)
	return a == nil || !a.Available()
}

// runningWork iterates over the job and the child run of each running step and loop item. Either ID may be zero.
func (e *runEnv) runningWork(yield func(id, child job.ID) bool) {
	for i := range e.run.Steps {
		step := &e.run.Steps[i]
		if step.State != job.StepRunning || step.InHandler() {
			continue
		}

		items := []*model.RunItem{{Job: step.Job, Child: step.Run}}
		if step.Loop != nil && step.Loop.Running > 0 {
			items = e.runningItems(step.ID)
		}
		for _, item := range items {
			if !yield(item.Job, item.Child) {
				return
			}
		}
	}
}
