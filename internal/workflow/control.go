package workflow

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// handleMessage applies one inbox message to the run.
func (ev *evaluator) handleMessage(m *model.RunMessage) {
	switch m.Kind {
	case model.RunStepEnded:
		ev.handleStepEnded(m)
	case model.RunSignal:
		ev.handleSignal(m)
	case model.RunAwaitSignal:
		ev.handleAwaitSignal(m)
	case model.RunAbandonSignal:
		ev.pruneSignalQueue(m.Name)
	case model.RunSignalSync:
		ev.handleSignalSync(m)
	case model.RunVote:
		ev.handleVote(m)
	case model.RunEvent:
		ev.handleEvent(m)
	case model.RunPause:
		ev.pause(m)
	case model.RunResume:
		ev.handleResume(m)
	case model.RunCancel:
		ev.cancel(m)
	case model.RunDrain:
		if ev.status.State == job.RunPending { // the iteration is waiting for a lock
			ev.cancel(m)
		}
		ev.requestStop(model.StopDrain, m.Text)
	case model.RunTargetOnline:
		ev.handleTargetOnline(m)
	case model.RunRetry:
		ev.handleRetry(m)
	case model.RunCompensate, model.RunRecover:
		if ev.run.Parent == nil {
			ev.requestRollback(m)
		} else {
			ev.handleCompensate(m.Kind)
		}
	case model.RunAdmit:
		if m.Error != nil {
			ev.failPendingRun(m.Error)
		} else {
			ev.startPendingRun()
		}
	}
}

// failPendingRun ends a pending run without its start, retry or rollback. Each can be requested again.
func (ev *evaluator) failPendingRun(cause *job.RunError) {
	status := ev.status
	if status.State != job.RunPending {
		return
	}

	// The error is about to replace the result of a run that was to be rolled back. Save that result, so that a
	// later rollback can restore it.
	if status.Phase == model.RunPhaseRollbackQueued && status.OutcomeBeforeRollback == 0 {
		status.OutcomeBeforeRollback = status.Outcome
		status.ErrorBeforeRollback = status.Error
	}
	status.Error = cause
	ev.endRun(job.RunFailed)
}

func (v *runView) isPaused() bool { return v.status.PausedAt != 0 }

// timerAfter returns the expiry time for a timer of length d. If the run is paused, the timer is
// measured from the start of the pause, because the resume method later postpones every timer by
// the full length of the pause.
func (ev *evaluator) timerAfter(d job.Duration) job.Time {
	return cmp.Or(ev.status.PausedAt, ev.now).Add(d)
}

// pause pauses an unfinished run. It records whether the parent run or a user sent m, because a user's pause
// must outlast the parent's; see handleResume.
func (ev *evaluator) pause(m *model.RunMessage) {
	status := ev.status
	if status.State.Ended() {
		return
	}

	if m.Run != 0 {
		status.PausedByParent = true
	} else {
		status.PausedByUser = true
	}
	if !ev.isPaused() {
		status.SetPause(ev.now, m.By)
		status.Reason = cmp.Or(status.Reason, m.Text)
	}
}

// handleResume resumes the run. If the parent sent m, a pause that a user requested for this run
// stays in effect.
func (ev *evaluator) handleResume(m *model.RunMessage) {
	if m.Run != 0 && ev.status.PausedByUser {
		ev.status.PausedByParent = false
		return
	}
	ev.resume()
}

// resume ends a pause. It postpones the run's deadline and its steps' timers by the length of the
// pause.
func (ev *evaluator) resume() {
	if !ev.isPaused() {
		return
	}

	status := ev.status
	length := ev.now.Sub(status.PausedAt)
	status.Deadline = status.Deadline.Add(length)
	status.SetPause(0, "")
	if status.StopLevel == 0 && status.Outcome != job.RunCancelled { // keep Reason if it describes a cancellation
		status.Reason = ""
	}

	for s, st := range ev.startedSteps {
		if st.Until > 0 && s.kind != "until" { // a fixed timestamp does not move
			ev.mutableStep(s).Until = st.Until.Add(length)
		}
	}
}

// forwardPause pauses or resumes the run's child runs if this transition has paused or resumed the
// run.
func (ev *evaluator) forwardPause() {
	if ev.isPaused() == (ev.run.PausedAt != 0) {
		return
	}

	hasChildren := slices.ContainsFunc(ev.def.steps, func(s *step) bool {
		mayHaveChildren := s.startsRuns() || s.compensatedStep != nil || s == ev.def.recoveryStep
		return mayHaveChildren && ev.isWorking(s)
	})

	switch {
	case !hasChildren:
	case ev.isPaused():
		ev.transition.MessageForChildRuns = model.RunPause
	default:
		ev.transition.MessageForChildRuns = model.RunResume
	}
}

// cancel cancels a run. Compensation and "finally" steps still run, and cannot be cancelled. A
// termination never gets here; see [Terminate].
func (ev *evaluator) cancel(m *model.RunMessage) {
	status := ev.status
	// A paused run could not start its cleanup, so end a user's pause. The parent's pause stays in effect.
	status.PausedByUser = false
	if !status.PausedByParent {
		ev.resume()
	}

	switch {
	case status.CompensationRequested: // a rollback cannot be cancelled, even while it waits for a concurrency slot
	case status.State == job.RunPending:
		ev.cancelQueuedRetry(m)
		status.Reason = m.Text
		ev.endRun(job.RunCancelled)
	case ev.def.isLoopBody():
		// Stop the iteration's steps, but don't mark the iteration as cancelled. As with a group,
		// its outcome depends on how its steps end.
		reason := m.Text
		if m.Run == 0 { // a user sent this request, and stopRequest.reason must not contain user-supplied text
			reason = fmt.Sprintf("run %d was cancelled", ev.run.ID)
		}
		if ev.requestStop(model.StopCancel, reason) {
			status.Reason = m.Text
		}
	default:
		reason := fmt.Sprintf("run %d was cancelled%s", ev.run.ID, describeActor(m.By, ""))
		if ev.requestStop(model.StopCancel, reason) && status.Outcome == 0 {
			status.Outcome = job.RunCancelled
			status.Reason = m.Text
		}
	}
}

// requestStop asks the run's main steps to stop. It returns false if they are not running.
func (ev *evaluator) requestStop(level model.StopLevel, reason string) bool {
	status := ev.status
	if !status.AdvancePhase(model.OnRunStopped) {
		return false
	}

	stop := ev.runStopRequest().atLeast(level, reason)
	status.StopLevel = stop.level
	status.StopReason = stop.reason
	status.Deadline = 0
	return true
}

func describeActor(name, reason string) (text string) {
	if name != "" {
		text = " by " + name
	}
	if reason != "" {
		text += ": " + truncateStepMessage(reason)
	}
	return text
}
