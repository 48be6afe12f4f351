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

// claimRequest records in the log that the request of a is about to be sent. If it returns false, the request must
// not be sent, and the action has lost its slots.
func (t *leaderTerm) claimRequest(ctx context.Context, a *leaderAction) bool {
	for !t.parkForHandover(a) && !t.parkIfBlocked(ctx, a, false) {
		results, err := t.Propose(ctx, a.claimCommand(false))
		if err == nil {
			err = results[0].Error()
		}

		switch {
		case err == nil:
			return !t.parkIfBlocked(ctx, a, true) // a pause or cancellation may have been committed before the claim
		case job.KindOf(err) == job.Overloaded: // the claim was not recorded, for example because the disk is full
			ctxutil.Sleep(ctx, time.Second)
		default:
			if ctx.Err() == nil { // a second claim could not distinguish this claim from that of another leader
				t.proposeActionResults(ctx, a.unknownOutcomeCommand())
			}
			t.actions.release(a)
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

// parkIfBlocked frees the slots of a and returns true if its request must not be sent now. The action is queued
// again after the next transition that leaves the blocking run unpaused.
func (t *leaderTerm) parkIfBlocked(ctx context.Context, a *leaderAction, claimed bool) bool {
	blocker, err := t.findBlockingRun(ctx, a)
	err = cmp.Or(err, ctx.Err())
	if blocker == nil && err == nil {
		return false
	}

	if claimed { // if the release fails, so does the next claim, which handles the error
		_, _ = t.Propose(ctx, a.claimCommand(true))
	}
	if err != nil {
		t.retryAction(ctx, a, err)
		return true
	}

	t.actions.park(a, blocker.ID)
	// That transition may have been committed since blocker was read. Parking the action has ended ctx.
	r, err := t.Machine.WorkflowRun(context.WithoutCancel(ctx), blocker.ID)
	mayBeUnblocked := err != nil || r.TransitionCount != blocker.TransitionCount && r.PausedAt == 0
	if mayBeUnblocked {
		t.actions.requeueParked(blocker.ID)
	}
	return true
}
