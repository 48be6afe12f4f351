package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// maxDecisions bounds one proposal of the dispatch loop.
const maxDecisions = 1000

// dispatchLoop decides all that can be decided and proposes it at once, again as
// soon as the proposal before has returned. Two of them run: while one waits for its
// entry to be recorded, the other takes what can be decided since, for the entry
// that the proposer gathers meanwhile.
func (t *term) dispatchLoop(ctx context.Context) error {
	var (
		decisions []decision
		items     = make([]command.Item, 0, maxDecisions)
	)
	for {
		t.mu.Lock()
		clear(decisions)
		decisions = t.match(decisions[:0], maxDecisions, wallNow())
		items = items[:0]
		commands := make([]command.Dispatch, len(decisions))
		for i, d := range decisions {
			commands[i] = command.Dispatch{Job: d.entry.ID, Assign: d.agent.assignment(), Queue: d.group.key.dispatchQueueName()}
			commands[i].Assign.Rates = d.rateMarks
			items = append(items, command.Item{Command: &commands[i]})
		}
		t.mu.Unlock()
		if len(items) == 0 {
			select {
			case <-ctx.Done():
				return nil
			case <-t.dispatchKick:
				continue
			}
		}
		results, err := t.s.cfg.Propose(ctx, items...)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		t.settleDispatches(ctx, decisions, results, err)
		if err != nil {
			t.log.WarnContext(ctx, "dispatches not recorded", obs.Count(len(items)), obs.Err(err))
			if !leader.Sleep(ctx, retryDelay) {
				return nil
			}
		}
	}
}

// dispatchQueueName names the queue in a dispatch; the one that most jobs are in has no name there.
func (d groupKey) dispatchQueueName() string {
	if _, name := d.queue.Split(); name != job.DefaultQueue {
		return name
	}
	return ""
}

// assignment names the agent in a dispatch.
func (a *agent) assignment() command.Assign {
	return command.Assign{Agent: a.id, Session: a.session, Node: a.node}
}

// settleDispatches gives back the credit of the decisions that were not carried
// out. Those that were hold theirs until the feed tells of them.
func (t *term) settleDispatches(ctx context.Context, decisions []decision, results []command.Result, err error) {
	t.withLock(ctx, func(*effects) {
		for i, d := range decisions {
			recorded := uint64(0)
			if err == nil && results[i].Err == nil {
				recorded = results[i].Index
			}
			t.limiters.settle(d.reservation, recorded)
			switch {
			case err != nil:
				t.settleReservation(d.agent, 0)
				t.enqueue(d.group, d.entry)
			case results[i].Err == nil:
				t.settleReservation(d.agent, results[i].Index)
			case results[i].Err.Code == fsm.CodeHeld:
				t.settleReservation(d.agent, 0)
				t.enqueue(d.group, d.entry)
			default:
				// It is no longer pending, or not there: the window was behind.
				t.s.metrics.refusedDispatches.Inc()
				t.settleReservation(d.agent, 0)
			}
		}
	})
}

// reserveCredit takes one of the agent's credits for a decision that is to be recorded, about
// a job of a size. decided must be called for it, once.
func (t *term) reserveCredit(a *agent, kib int) {
	a.reserved++
	a.proposing++
	a.reservedKiB += kib
	t.dispatchKiB += kib
	t.dispatchCount++
	a.lastDispatch = t.dispatchCount
	t.updateCredit(a)
}

// settleReservation ends a decision: index is the entry that has recorded the dispatch, and then
// the reservation is held until the feed tells of it; 0 is none.
func (t *term) settleReservation(a *agent, index uint64) {
	a.proposing--
	if index == 0 {
		t.releaseReservation(a)
		return
	}
	a.lastDispatchIndex = max(a.lastDispatchIndex, index)
}

// releaseReservation gives back a reservation.
func (t *term) releaseReservation(a *agent) {
	if a.reserved > 0 {
		t.unreserve(a)
		t.updateCredit(a)
	}
}

// wallNow is the wall clock in the words of the log.
func wallNow() job.Time { return job.TimeOf(wallclock.Now()) }
