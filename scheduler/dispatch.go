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
		decisions = t.match(decisions[:0], maxDecisions, wall())
		items = items[:0]
		commands := make([]command.Dispatch, len(decisions))
		for i, d := range decisions {
			commands[i] = command.Dispatch{Job: d.entry.id, Assign: d.agent.assign(), Queue: d.group.key.chosenFor()}
			commands[i].Assign.Rates = d.marks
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
		t.dispatchesSettled(ctx, decisions, results, err)
		if err != nil {
			t.log.WarnContext(ctx, "dispatches not recorded", obs.Count(len(items)), obs.Err(err))
			if !leader.Sleep(ctx, pause) {
				return nil
			}
		}
	}
}

// chosenFor names the queue in a dispatch; the one that most jobs are in has no name there.
func (d demand) chosenFor() string {
	if _, name := d.queue.Split(); name != job.DefaultQueue {
		return name
	}
	return ""
}

// assign names the agent in a dispatch.
func (a *agent) assign() command.Assign {
	return command.Assign{Agent: a.id, Session: a.session, Node: a.node}
}

// dispatchesSettled gives back the credit of the decisions that were not carried
// out. Those that were hold theirs until the feed tells of them.
func (t *term) dispatchesSettled(ctx context.Context, decisions []decision, results []command.Result, err error) {
	t.do(ctx, func(*effects) {
		for i, d := range decisions {
			recorded := uint64(0)
			if err == nil && results[i].Err == nil {
				recorded = results[i].Index
			}
			t.shared.settled(d.stake, recorded)
			switch {
			case err != nil:
				t.decided(d.agent, 0)
				t.restore(d.group, d.entry)
			case results[i].Err == nil:
				t.decided(d.agent, results[i].Index)
			case results[i].Err.Code == fsm.Held:
				t.decided(d.agent, 0)
				t.restore(d.group, d.entry)
			default:
				// It is no longer pending, or not there: the window was behind.
				t.s.metrics.refusedDispatches.Inc()
				t.decided(d.agent, 0)
			}
		}
	})
}

// reserve takes one of the agent's credits for a decision that is to be recorded, about
// a job of a size. decided must be called for it, once.
func (t *term) reserve(a *agent, kib int) {
	a.reserved++
	a.open++
	a.reservedKiB += kib
	t.outKiB += kib
	t.turns++
	a.turn = t.turns
	t.update(a)
}

// decided ends a decision: index is the entry that has recorded the dispatch, and then
// the reservation is held until the feed tells of it; 0 is none.
func (t *term) decided(a *agent, index uint64) {
	a.open--
	if index == 0 {
		t.release(a)
		return
	}
	a.promised = max(a.promised, index)
}

// release gives back a reservation.
func (t *term) release(a *agent) {
	if a.reserved > 0 {
		t.unreserve(a)
		t.update(a)
	}
}

// wall is the wall clock in the words of the log.
func wall() job.Time { return job.TimeOf(wallclock.Now()) }
