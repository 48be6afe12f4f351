package runs

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/workflow"
)

// A new leader must know which requests its predecessor may have sent. Each attempt of a call or
// notify step therefore starts with model.RunStep.Unsent set. The leader clears that flag in the log
// before it sends the request, in one of two ways:
//
//   - If a slot is likely to be free, the leader clears the flag in the transition that starts the
//     step. This needs no additional commit.
//   - Otherwise, the leader commits a command.ClaimRequest when the step leaves its queue.
//
// Send permits decide between the two. A queue has as many permits as slots, and shares them by the
// same rules. Unlike a slot, a permit is taken before the step is committed. A wrong prediction
// never causes a request to be sent twice. It costs a commit, or one more unknown outcome.

// permitReservation holds send permits for the steps that a transition starts, until those steps
// are queued. Each element is a placeholder that is charged one permit.
type permitReservation []*leaderAction

// reservePermits clears the Unsent flag of each step that x starts and that gets a send permit. The
// caller must pass the result to settlePermits once x has been proposed.
func (s *leaderActionSet) reservePermits(x *transition) (reserved permitReservation) {
	if len(x.leaderActions) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handovers.Load() > 0 {
		return nil
	}
	s.lastPlaceholderID--
	permitted := make(map[int]bool)
	for i := range x.leaderActions {
		spec := &x.leaderActions[i]
		if !spec.Unsent || spec.Attempt <= x.runBefore.LastSequence {
			continue
		}
		a, q := newLeaderAction(x.runBefore, spec), s.queues[spec.Kind]
		if a.chainRoot == 0 {
			a.chainRoot = s.lastPlaceholderID
		}
		if q.hasRoom(a, sendPermits) && !q.hasBacklog(a.chainRoot) {
			q.charge(a, sendPermits, 1)
			spec.Unsent, permitted[spec.Attempt], reserved = false, true, append(reserved, a)
		}
	}
	for i := range x.command.Transition.ChangedSteps {
		if st := &x.command.Transition.ChangedSteps[i]; permitted[st.AttemptID] {
			st.Unsent = false
		}
	}
	return reserved
}

// settlePermits keeps a reservation until the given run is reconciled next. If run is zero, because
// the transition was not committed, it releases the reservation immediately.
func (s *leaderActionSet) settlePermits(reserved permitReservation, run job.ID) {
	if len(reserved) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if run == 0 {
		s.releasePermits(reserved)
	} else {
		s.reserved[run] = slices.Concat(s.reserved[run], reserved)
	}
}

// releasePermits releases a reservation. The caller must hold s.mu.
func (s *leaderActionSet) releasePermits(reserved permitReservation) {
	for _, a := range reserved {
		s.queues[a.kind].charge(a, sendPermits, -1)
	}
}

// hasBacklog reports whether a chain has waiting actions without a send permit. A new action would
// have to wait behind them.
func (q *actionQueue) hasBacklog(chainRoot job.ID) bool {
	s := q.chains[chainRoot]
	return s != nil && s.used[queueEntries]+s.used[actionSlots] > s.used[sendPermits]
}

// claimAndExecuteAction executes an action that has a slot, and frees the slot. If the log records
// the request as unsent, it first claims the request.
func (t *leaderTerm) claimAndExecuteAction(ctx context.Context, a *leaderAction, rendered *workflow.RenderedAction) {
	if a.needsClaim && rendered.Error == nil {
		results, err := t.Propose(ctx, command.Item{Namespace: a.namespace, Command: &command.ClaimRequest{Run: a.run, Step: a.step, AttemptID: a.attempt}})
		if err != nil || results[0].Err != nil {
			// A second claim could not distinguish this claim from that of another leader.
			if ctx.Err() == nil {
				t.proposeActionResults(ctx, a.unknownOutcomeCommand())
			}
			t.actions.release(a)
			return
		}
		a.needsClaim = false
		// A pause or cancellation may have been committed before the claim.
		if blocker, err := t.findBlockingRun(ctx, a); blocker != nil || err != nil || ctx.Err() != nil {
			t.actions.requeue(a, 0) // startAction checks the action again
			return
		}
	}
	defer t.actions.release(a)
	t.executeAction(ctx, a, rendered)
}
