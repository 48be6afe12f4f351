package runs

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// These constants set the work budget of one call to Service.PrepareEntry: about 1 ms, plus 20 µs per
// command. The budget is small because PrepareEntry blocks all other proposals.
//
// All workflow transitions in the log entry share the budget. A transition that does not fit is
// computed later, by its run's shard.
const (
	prepareBaseCost    = 10_000
	prepareCostPerItem = 200
)

// preparedTransition is a transition that PrepareEntry attached to the command that causes it.
type preparedTransition struct {
	itemIndex  int
	transition *transition
}

// PrepareEntry is called by the proposer just before the proposer encodes a log entry. The proposer must
// call the returned function once, with the outcome of the entry.
//
// It looks for commands that start a workflow run or finish the job of a step. It computes the
// run's next transition and attaches the transition to the command. The transition then needs no
// log entry of its own, which saves one fsync round per step.
//
// This is only an optimization. The run's shard computes the transition later in these cases:
//
//   - The transition needs data that is not in memory.
//   - The attached transition is stale by the time the entry is applied.
func (s *Service) PrepareEntry(items []command.Item) func([]command.Result, error) {
	t := s.activeTerm.Load()
	if t == nil {
		return func([]command.Result, error) {}
	}

	var prepared []preparedTransition
	preparedRuns := make(map[job.ID]bool)
	work := budget.WithLimit(prepareBaseCost + prepareCostPerItem*len(items))
	size, maxSize := 0, maxPreparedTransitionBytes+preparedBytesPerItem*len(items)
	for i := range items {
		var run *model.Run
		var attached **command.AdvanceRun // the field of the command that receives the transition
		switch cmd := items[i].Command.(type) {
		case *command.StartRun:
			run, attached = t.runAfterStart(&items[i], cmd), &cmd.FirstTransition
		case *command.FinishAttempt:
			run, attached = t.runAfterJob(cmd), &cmd.NextTransition
		default:
			continue
		}
		*attached = nil

		// A log entry holds at most one transition per run.
		if run == nil || preparedRuns[run.ID] || size >= maxSize {
			continue
		}
		if x := t.planInline(run, work); x.outcome == ready {
			// A transition is applied in its item's namespace, which the scheduler leaves empty.
			items[i].Namespace = run.Namespace
			*attached = x.command
			preparedRuns[run.ID] = run.ID != 0 // new runs have no ID yet
			prepared = append(prepared, preparedTransition{i, x})
			size += x.command.Msgsize()
		}
	}

	return func(results []command.Result, err error) {
		for _, p := range prepared {
			applied := err == nil && p.itemIndex < len(results) && results[p.itemIndex].Transitioned
			if !applied {
				continue
			}

			x, id := p.transition, results[p.itemIndex].Run
			t.Tracer.RecordTransition(x.runBefore, x.runAfter, t.wallNow())
			if x.runAfter.WakeAt != 0 || x.runAfter.NeedsLeader || x.runBefore.NeedsLeader {
				t.enqueue(id) // the shard must update the run's wake-up, actions and event waits; see watchRun
			}
		}
	}
}

// runAfterStart predicts the run that c creates, which has no ID yet. It returns nil if the run cannot start
// immediately, or if it is traced, because the IDs of its spans depend on its own.
func (t *leaderTerm) runAfterStart(item *command.Item, c *command.StartRun) *model.Run {
	if c.Spec.ConcurrencyKey != "" || t.Tracer.Records(c.Spec.Traceparent) {
		return nil
	}
	return &model.Run{
		Namespace: item.Namespace,
		CreatedBy: cmp.Or(c.CreatedBy, item.Actor),
		RunSpec:   c.Spec,
		RunStatus: model.RunStatus{State: job.RunRunning},
	}
}

// runAfterJob predicts the run whose job c finishes, with the result in its inbox. It returns nil if there is no
// such run, or if memory does not suffice for the prediction.
func (t *leaderTerm) runAfterJob(c *command.FinishAttempt) *model.Run {
	if !c.NextState.Terminal() || c.HeldUntil != 0 {
		return nil
	}
	j := t.Machine.JobInMemory(c.Job)
	if j == nil || j.RunStep == nil || j.RunStep.Item > 0 { // items are not in memory
		return nil
	}
	if j.Fence != c.Fence || j.Stopping() {
		return nil
	}

	row := t.Machine.RunInMemory(j.RunStep.Run)
	if row == nil || len(row.Inbox) > 0 {
		return nil
	}
	if row.Parent != nil && !t.stops.isEmpty() {
		return nil // the shard checks whether an ancestor is being paused or cancelled
	}

	ended := new(*j)
	ended.State = c.NextState
	ended.HandlerResult = c.HandlerResult
	ended.Error = c.Error

	run := new(*row)
	message := fsm.StepEndedMessage(ended)
	message.At = t.wallNow()
	run.Inbox = []model.RunMessage{*message}
	return run
}

// planInline calls plan without database reads, and within the given budget.
func (t *leaderTerm) planInline(run *model.Run, work *budget.Budget) *transition {
	cached := t.Definitions.peekCached(model.KeyOf(run.Namespace, run.Workflow), run.Version)
	usable := cached != nil && (run.ID != 0 || !cached.usesRunID) // a new run gets its ID only when the entry is applied
	if !usable || work.Err() != nil {
		return &transition{outcome: leftToShard}
	}

	env := t.newEnv(context.Background(), run)
	env.inlineBudget = work
	x := t.plan(env)
	if x.outcome == ready && (x.stopCount() > maxCancelsPerEntry || x.command.Msgsize() > maxPreparedTransitionBytes) {
		x.outcome = leftToShard
	}
	return x
}
