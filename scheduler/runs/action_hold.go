package runs

import (
	"context"

	"github.com/orrery-io/orrery/internal/model"
)

// A call or notify step is running from the moment that it is queued, long before its request may be
// sent. A cancellation or pause travels down a tree of runs one level per transition, so the step's
// own run may not have received it yet when the action gets a slot. The leader therefore checks
// all enclosing runs before it sends a request.
//
// The check only holds the action back. The step ends when the cancellation reaches its run.

// enclosingStep is an action's own step, or a step that started one of the runs that contain it.
type enclosingStep struct {
	run *model.Run
	id  string
}

// findBlockingRun returns the innermost run whose committed state prevents sending the request of
// a, or nil if the request may be sent.
func (t *leaderTerm) findBlockingRun(ctx context.Context, a *leaderAction) (*model.Run, error) {
	var inner []enclosingStep
	for id, step := a.run, a.step; ; {
		r, err := t.Machine.WorkflowRun(ctx, id)
		if err != nil {
			return nil, ignoreNotFound(err) // an aborted run can be deleted while its children clean up
		}
		if blocksAllRequests(r) {
			return r, nil
		}
		if isCancelling(r.Step(step)) {
			if isCleanup, err := t.containsCleanupStep(ctx, inner); err != nil || !isCleanup {
				return r, err
			}
		}
		if r.Parent == nil {
			return nil, nil //nolint:nilnil // no run blocks the request
		}
		inner = append(inner, enclosingStep{r, step})
		id, step = r.Parent.Run, r.Parent.Step
	}
}

// blocksAllRequests reports whether r is paused or terminated, or has yet to process a request to
// pause or stop. This applies to cleanup steps too.
func blocksAllRequests(r *model.Run) bool {
	terminated := r.State.Ended() && r.Error != nil && r.Error.Kind == model.TerminatedErrorKind
	return terminated || r.PausedAt != 0 || r.HasMessage(model.RunCancel) || r.HasMessage(model.RunPause)
}

// isCancelling reports whether a step that had started work is cancelling that work, or has already
// ended without waiting for it.
func isCancelling(st *model.RunStep) bool {
	return st == nil || st.State.Ended() || st.InHandler() || st.Stopping != 0 || st.StopSent == model.StopCancel
}

// containsCleanupStep reports whether a cancellation from outside stops at one of the given steps,
// because that step is a compensation or is in a "finally" list.
func (t *leaderTerm) containsCleanupStep(ctx context.Context, steps []enclosingStep) (bool, error) {
	for _, s := range steps {
		d, err := t.Definitions.ForRun(ctx, s.run)
		if err != nil {
			return false, err
		}
		if d.IsCleanupStep(s.id) {
			return true, nil
		}
	}
	return false, nil
}

// holdAction frees the slot of a. The action is queued again after the next transition of blocker
// that leaves blocker unpaused.
func (t *leaderTerm) holdAction(ctx context.Context, a *leaderAction, blocker *model.Run) {
	t.actions.postpone(a, blocker.ID)
	// That transition may have been committed since blocker was read.
	if r, err := t.Machine.WorkflowRun(ctx, blocker.ID); err != nil || r.TransitionCount != blocker.TransitionCount && r.PausedAt == 0 {
		t.actions.requeueHeld(blocker.ID)
	}
}
