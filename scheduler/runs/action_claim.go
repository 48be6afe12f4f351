package runs

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// A new leader must know which requests its predecessor may have sent. Each attempt of a call or notify step
// therefore starts with model.RunStep.Unsent set. The leader claims the request, by clearing that flag in the log,
// before it sends the request.
//
// A call or notify step is running from the moment that it is queued, long before its request may be
// sent. A cancellation or pause travels down a tree of runs one level per transition, so the step's
// own run may not have received it yet when the action gets a slot. The leader therefore checks
// all enclosing runs before it sends a request. The state machine makes the same check before it
// dispatches a job.
//
// The check only parks the action. The step ends when the cancellation reaches its run.

// findBlockingRun returns the innermost run whose committed state prevents sending the action's request,
// or nil if the request may be sent.
func (t *leaderTerm) findBlockingRun(ctx context.Context, action *leaderAction) (*model.Run, error) {
	load := func(id job.ID) (*model.Run, error) {
		run, err := t.Machine.WorkflowRun(ctx, id)
		if err == nil && run.Deadline > 0 && run.Deadline <= t.wallNow() {
			// The timeout may not have fired yet, for example after an outage. It stops the same steps
			// as a cancellation.
			run = new(*run)
			run.CancelInInbox = true
		}
		return run, ignoreNotFound(err) // an aborted run can be deleted while its children clean up
	}

	run, err := load(action.run)
	if err != nil {
		return nil, err
	}
	const includePauses = true
	return model.FindBlockingRun(run, action.step, includePauses, load)
}

// claimRequest records in the log that an action's request is about to be sent. If it returns false, the request must
// not be sent, and the action has lost its slots.
func (t *leaderTerm) claimRequest(ctx context.Context, action *leaderAction) bool {
	for !t.parkForHandover(action) && !t.parkIfBlocked(ctx, action, false) {
		results, err := t.Propose(ctx, action.claimCommand(false))
		if err == nil {
			err = results[0].Error()
		}

		switch {
		case err == nil:
			return !t.parkIfBlocked(ctx, action, true) // a pause or cancellation may have been committed before the claim
		case job.KindOf(err) == job.Overloaded: // the claim was not recorded, for example because the disk is full
			ctxutil.Sleep(ctx, time.Second)
		default:
			// The claim may or may not have been recorded. Claiming again would not tell, because this
			// leader's claim looks the same as another leader's. The step's outcome is therefore unknown.
			if ctx.Err() == nil {
				t.proposeActionResults(ctx, action.unknownOutcomeCommand())
			}
			t.actions.release(action)
			return false
		}
	}
	return false
}

func (a *leaderAction) claimCommand(release bool) command.Item {
	return command.Item{
		Namespace: a.namespace,
		Command:   &command.ClaimRequest{Run: a.run, Step: a.step, AttemptID: a.attempt, Release: release},
	}
}

// parkIfBlocked frees an action's slots and returns true if its request must not be sent now. The action is queued
// again after the next transition that leaves the blocking run unpaused. If the request has already been
// claimed, parkIfBlocked also releases the claim.
func (t *leaderTerm) parkIfBlocked(ctx context.Context, action *leaderAction, claimed bool) bool {
	blocker, err := t.findBlockingRun(ctx, action)
	err = cmp.Or(err, ctx.Err())
	if blocker == nil && err == nil {
		return false
	}

	if claimed { // if the release fails, so does the next claim, which handles the error
		_, _ = t.Propose(ctx, action.claimCommand(true))
	}
	if err != nil {
		t.retryAction(ctx, action, err)
		return true
	}

	t.actions.park(action, blocker.ID)
	// The transition that unblocks the action may have been committed after blocker was read, but before
	// the action was parked. Nothing would then queue the action again, so read the run once more. Parking
	// has cancelled ctx, so the read must not depend on it.
	current, err := t.Machine.WorkflowRun(context.WithoutCancel(ctx), blocker.ID)
	mayBeUnblocked := err != nil || current.TransitionCount != blocker.TransitionCount && current.PausedAt == 0
	if mayBeUnblocked {
		t.actions.requeueParked(blocker.ID)
	}
	return true
}
