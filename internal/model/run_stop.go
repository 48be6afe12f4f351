package model

import "github.com/orrery-io/orrery/api/job"

// NoteInboxMessage updates CancelInInbox and TerminateInInbox for m, a message in r's inbox.
func (r *Run) NoteInboxMessage(m *RunMessage) {
	if m.Kind == RunCancel {
		r.CancelInInbox = true
		r.TerminateInInbox = r.TerminateInInbox || m.Terminate
	}
}

// FindBlockingRun returns the innermost run whose recorded state prevents a step of r from starting
// a job or sending a request. It returns nil if there is none. The result is r or one of its
// ancestors.
//
// A cancellation travels down a tree of runs one level per transition. A run blocks the step if its
// cancellation, termination or timeout applies to the step, even if it has not reached the step
// yet. If includePauses is set, a run also blocks the step while it is paused or has a pause in its
// inbox.
//
// The load function returns a run, or nil if the run was deleted. It is called once per ancestor,
// so at most job.MaxChainDepth times.
func FindBlockingRun(
	r *Run, stepID string, includePauses bool, load func(job.ID) (*Run, error),
) (blocker *Run, err error) {
	// insideCleanup is set once the search has passed a cleanup step. Only a termination can stop
	// such a step from outside.
	insideCleanup := false
	for r != nil {
		wasTerminated := r.State.Ended() && r.Error != nil && r.Error.Kind == TerminatedErrorKind
		if r.TerminateInInbox || wasTerminated {
			return r, nil
		}
		if includePauses && (r.PausedAt != 0 || r.HasMessage(RunPause)) {
			return r, nil
		}

		if !insideCleanup {
			step := r.Step(stepID)
			if isCancelling(step) || (r.CancelInInbox && !step.IsCleanup) {
				return r, nil
			}
			insideCleanup = step.IsCleanup
		}

		// The children of an aborted run can still be cleaning up. A finished run forwards nothing to
		// them, so its ancestors cannot stop them.
		if r.Parent == nil || r.State.Ended() {
			break
		}
		stepID = r.Parent.Step
		r, err = load(r.Parent.Run)
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// isCancelling reports whether a step that had started work is cancelling that work, or has already
// ended without waiting for it.
func isCancelling(step *RunStep) bool {
	if step == nil || step.State.Ended() {
		return true
	}
	return step.InHandler() || step.Stopping != 0 || step.StopSent == StopCancel
}
