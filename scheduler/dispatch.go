package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
)

// maxDispatchesPerProposal bounds one proposal of the dispatch loop.
const maxDispatchesPerProposal = 1000

// dispatchLoop decides all that can be decided and proposes it at once, again as
// soon as the proposal before has returned. Two of them run: while one waits for its
// entry to be recorded, the other takes what can be decided since, for the entry
// that the proposer gathers meanwhile.
func (t *leaderTerm) dispatchLoop(ctx context.Context) error {
	var (
		decisions []dispatchDecision
		items     = make([]command.Item, 0, maxDispatchesPerProposal)
	)
	for {
		t.mu.Lock()
		clear(decisions)
		decisions = t.matcher.matchJobsToAgents(decisions[:0], maxDispatchesPerProposal, wallNow())
		items = items[:0]
		commands := make([]command.Dispatch, len(decisions))
		for i, d := range decisions {
			commands[i] = command.Dispatch{Job: d.job.ID, Assign: d.agent.toAssignCommand(), ExpectedQueue: d.group.key.queueNameUnlessDefault()}
			commands[i].Assign.RateCharges = d.rateCharges
			items = append(items, command.Item{Command: &commands[i]})
		}
		t.mu.Unlock()
		if len(items) == 0 {
			select {
			case <-ctx.Done():
				return nil
			case <-t.matcher.dispatchWakeup:
				continue
			}
		}
		results, err := t.scheduler.cfg.Propose(ctx, items...)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		t.settleDispatches(ctx, decisions, results, err)
		if err != nil {
			t.log.WarnContext(ctx, "dispatches not recorded", obs.Count(len(items)), obs.Err(err))
			if !ctxutil.Sleep(ctx, transientErrorRetryDelay) {
				return nil
			}
		}
	}
}

// queueNameUnlessDefault names the queue in a dispatch; the one that most jobs are in has no name there.
func (k groupKey) queueNameUnlessDefault() string {
	if _, name := k.queue.Split(); name != job.DefaultQueue {
		return name
	}
	return ""
}

// toAssignCommand names the agent in a dispatch.
func (a *agent) toAssignCommand() command.Assign {
	return command.Assign{Agent: a.id, Session: a.sessionID, Node: a.nodeID}
}

// settleDispatches gives back the credit of the decisions that were not carried
// out. Those that were hold theirs until the feed tells of them.
func (t *leaderTerm) settleDispatches(ctx context.Context, decisions []dispatchDecision, results []command.Result, err error) {
	t.withLockThenRunEffects(ctx, func(*deferredEffects) {
		for i, d := range decisions {
			recorded := uint64(0)
			if err == nil && results[i].Err == nil {
				recorded = results[i].Index
			}
			t.limiters.settleReservation(d.reservation, recorded)
			switch {
			case err != nil:
				t.credits.settleReservation(d.agent, 0)
				t.readyGroups.addToWindow(d.group, d.job)
			case results[i].Err == nil:
				t.credits.settleReservation(d.agent, results[i].Index)
			case results[i].Err.Code == fsm.CodeDispatchPaused:
				t.credits.settleReservation(d.agent, 0)
				t.readyGroups.addToWindow(d.group, d.job)
			default:
				// It is no longer pending, or not there: the window was behind.
				t.scheduler.metrics.rejectedDispatches.Inc()
				t.credits.settleReservation(d.agent, 0)
			}
		}
	})
}

// wallNow is the wall clock in the words of the log.
func wallNow() job.Time { return job.TimeOf(wallclock.Now()) }
