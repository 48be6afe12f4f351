package runs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// A call or notify step is running from the moment that it is queued, long before its request may be
// sent. A cancellation or pause travels down a tree of runs one level per transition, so the step's
// own run may not have received it yet when the action gets a slot. The leader therefore checks
// all enclosing runs before it sends a request. The state machine makes the same check before it
// dispatches a job.
//
// The check only holds the action back. The step ends when the cancellation reaches its run.

// findBlockingRun returns the innermost run whose committed state prevents sending the request of
// a, or nil if the request may be sent.
func (t *leaderTerm) findBlockingRun(ctx context.Context, a *leaderAction) (*model.Run, error) {
	load := func(id job.ID) (*model.Run, error) {
		r, err := t.Machine.WorkflowRun(ctx, id)
		if err == nil && r.Deadline > 0 && r.Deadline <= t.wallNow() {
			// The timeout may not have fired yet, for example after an outage. It stops the same steps
			// as a cancellation.
			r = new(*r)
			r.CancelInInbox = true
		}
		return r, ignoreNotFound(err) // an aborted run can be deleted while its children clean up
	}
	r, err := load(a.run)
	if err != nil {
		return nil, err
	}
	return model.FindBlockingRun(r, a.step, true, load)
}

// holdAction frees the slot of a. The action is queued again after the next transition of blocker
// that leaves blocker unpaused.
func (t *leaderTerm) holdAction(ctx context.Context, a *leaderAction, blocker *model.Run) {
	if !a.needsClaim { // the hold can outlast this term, so let the next leader send the request
		// If the release fails, so does the next claim, which handles the error.
		_, _ = t.Propose(ctx, command.Item{Namespace: a.namespace, Command: &command.ClaimRequest{Run: a.run, Step: a.step, AttemptID: a.attempt, Release: true}})
		a.needsClaim = true
	}
	t.actions.requeue(a, blocker.ID)
	// That transition may have been committed since blocker was read.
	if r, err := t.Machine.WorkflowRun(ctx, blocker.ID); err != nil || r.TransitionCount != blocker.TransitionCount && r.PausedAt == 0 {
		t.actions.requeueHeld(blocker.ID)
	}
}
