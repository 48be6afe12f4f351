package runs

import (
	"cmp"
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// errNeedsStorage means that a transition cannot be computed from in-memory state alone.
var errNeedsStorage = errors.New("transition needs data that is not in memory")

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
	permits    permitReservation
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
	b := budget.WithLimit(prepareBaseCost + prepareCostPerItem*len(items))
	size, maxSize := 0, maxPreparedTransitionBytes+preparedBytesPerItem*len(items)
	for i := range items {
		var x *transition
		switch c := items[i].Command.(type) {
		case *command.StartRun:
			if c.FirstTransition = nil; size < maxSize {
				x = t.firstTransition(items[i].Namespace, cmp.Or(c.CreatedBy, items[i].Actor), &c.Spec, b)
			}
			if x != nil {
				c.FirstTransition = x.command
			}
		case *command.FinishAttempt:
			if c.NextTransition = nil; size < maxSize {
				x = t.transitionAfterJob(c, preparedRuns, b)
			}
			if x != nil {
				c.NextTransition, preparedRuns[x.runBefore.ID] = x.command, true
				// A transition is applied in its item's namespace, which the scheduler leaves empty.
				items[i].Namespace = x.runBefore.Namespace
			}
		}
		if x != nil {
			prepared, size = append(prepared, preparedTransition{i, x, t.actions.reservePermits(x)}), size+x.command.Msgsize()
		}
	}
	return func(results []command.Result, err error) {
		for _, p := range prepared {
			if err != nil || p.itemIndex >= len(results) || !results[p.itemIndex].Transitioned {
				t.actions.settlePermits(p.permits, 0)
				continue
			}
			x, id := p.transition, results[p.itemIndex].Run
			t.actions.settlePermits(p.permits, id)
			t.Tracer.RecordTransition(x.runBefore, x.runAfter, t.wallNow())
			if x.runAfter.WakeAt != 0 || len(x.leaderActions) > 0 || x.runBefore.NeedsLeader {
				t.requestActionSync(x.runBefore.Namespace, id)
			}
		}
	}
}

// firstTransition computes the first transition of a new run in advance. It returns nil if that is
// not possible. The run's shard then computes the transition later.
func (t *leaderTerm) firstTransition(namespace, creator string, spec *model.RunSpec, b *budget.Budget) *transition {
	if spec.ConcurrencyKey != "" {
		return nil
	}
	if t.Tracer.Records(spec.Traceparent) {
		return nil // the IDs of the run's spans depend on its ID
	}
	r := &model.Run{Namespace: namespace, CreatedBy: creator, RunSpec: *spec, RunStatus: model.RunStatus{State: job.RunRunning}}
	if t.Definitions.usesRunID(model.KeyOf(namespace, spec.Workflow), spec.Version) {
		return nil // the definition may need the run's ID, which is not assigned until the entry is applied
	}
	return t.transitionFromMemory(r, b)
}

// transitionAfterJob computes in advance the transition that a workflow run makes when the command
// c finishes one of the run's jobs. It returns nil if c causes no transition. It also returns nil
// if the transition cannot be computed from memory now. The run's shard then computes it later.
func (t *leaderTerm) transitionAfterJob(c *command.FinishAttempt, preparedRuns map[job.ID]bool, b *budget.Budget) *transition {
	if !c.NextState.Terminal() {
		return nil
	}
	j := t.Machine.JobInMemory(c.Job)
	if j == nil || j.RunStep == nil || j.RunStep.Item > 0 /* items are not in memory */ || j.Fence != c.Fence || j.CancelRequested {
		return nil
	}
	if preparedRuns[j.RunStep.Run] {
		return nil // a log entry holds at most one transition per run
	}
	row := t.Machine.RunInMemory(j.RunStep.Run)
	if row == nil || len(row.Inbox) > 0 {
		return nil
	}
	if row.Parent != nil && !t.stops.isEmpty() {
		return nil // the shard checks whether an ancestor is being paused or cancelled
	}
	ended := new(*j)
	ended.State, ended.Result, ended.ResultBytes, ended.Error = c.NextState, c.Result, c.ResultBytes, c.Error
	r := new(*row)
	m := fsm.StepEndedMessage(ended)
	m.At = t.wallNow()
	r.Inbox = []model.RunMessage{*m}
	return t.transitionFromMemory(r, b)
}

// transitionFromMemory computes a transition without database reads and within the budget b. It
// returns nil if that is not possible.
func (t *leaderTerm) transitionFromMemory(r *model.Run, b *budget.Budget) *transition {
	if b.Err() != nil || !t.Definitions.isCached(model.KeyOf(r.Namespace, r.Workflow), r.Version) {
		return nil
	}
	ctx := context.Background()
	x, err := t.computeTransitionThatFits(ctx, r, &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow(), memoryOnly: true, inlineBudget: b})
	if err != nil || b.Err() != nil || x == nil || mustWaitForDisk(x, t.DiskLevel()) || len(x.command.JobsToCancel)+len(x.command.MessagesToRuns) > maxCancelsPerEntry {
		return nil
	}
	return x
}

var (
	_ workflow.InlineEnv     = (*runEnv)(nil)
	_ workflow.AsyncEventEnv = (*runEnv)(nil)
)
