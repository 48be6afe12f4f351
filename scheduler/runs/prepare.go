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

	// Two limits apply. One bounds the time spent on planning, and the other bounds the growth of the entry.
	work := budget.WithLimit(prepareBaseCost + prepareCostPerItem*len(items))
	maxAddedBytes := maxPreparedTransitionBytes + preparedBytesPerItem*len(items)
	addedBytes := 0
	for i := range items {
		item := &items[i]
		run := t.runAfterCommand(item)
		setTransition(item, nil)

		// A log entry holds at most one transition per run.
		if run == nil || preparedRuns[run.ID] || addedBytes >= maxAddedBytes {
			continue
		}
		x := t.planInline(run, work)
		if x.outcome != ready {
			continue
		}

		// A transition is applied in its item's namespace, which the scheduler leaves empty.
		item.Namespace = run.Namespace
		setTransition(item, x.command)
		prepared = append(prepared, preparedTransition{i, x})
		addedBytes += x.command.Msgsize()
		if run.ID != 0 { // new runs are all distinct, but have no ID yet
			preparedRuns[run.ID] = true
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

// setTransition replaces the transition that is attached to item's command, if the command can carry one.
func setTransition(item *command.Item, advance *command.AdvanceRun) {
	switch cmd := item.Command.(type) {
	case *command.StartRun:
		cmd.FirstTransition = advance
	case *command.FinishAttempt:
		cmd.NextTransition = advance
	}
}

// runAfterCommand predicts the run that item's command starts or advances. It returns nil if there is no prediction.
func (t *leaderTerm) runAfterCommand(item *command.Item) *model.Run {
	switch cmd := item.Command.(type) {
	case *command.StartRun:
		return t.runAfterStart(item, cmd)
	case *command.FinishAttempt:
		return t.runAfterJob(cmd)
	}
	return nil
}

// runAfterStart predicts the run that c creates, which has no ID yet. It returns nil if the run cannot start
// immediately, or if it is traced, because the IDs of its spans depend on its own.
func (t *leaderTerm) runAfterStart(item *command.Item, c *command.StartRun) *model.Run {
	if c.Failure != nil || c.Spec.ConcurrencyKey != "" || t.Tracer.Records(c.Spec.Traceparent) {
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
		return nil // the job will run again, or a hold may postpone its end, so the run gets no result yet
	}
	j := t.Machine.JobInMemory(c.Job)
	if j == nil || j.RunStep == nil {
		return nil
	}
	if j.RunStep.Item > 0 {
		return nil // the job belongs to an iteration of a loop, whose state is not kept in memory
	}
	if j.Fence != c.Fence || j.Stopping() {
		return nil // the state machine rejects a stale attempt, and may override the outcome of a cancelled job
	}

	// The prediction has only this job's result in its inbox. The state machine would skip a transition that
	// leaves other messages unconsumed.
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
