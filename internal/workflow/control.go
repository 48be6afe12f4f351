package workflow

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// pause keeps a run from beginning anything.
func (t *evaluator) pause(m *job.RunMessage) {
	if t.status.State != job.RunRunning {
		return
	}
	t.status.State, t.status.PausedAt, t.status.PausedBy, t.status.Reason = job.RunPaused, t.now, m.By, m.Text
	t.propagateToChildRuns(job.RunPause)
}

// resume has a paused run go on. What would have happened in the pause happens so much later.
func (t *evaluator) resume(*job.RunMessage) {
	if t.status.State != job.RunPaused {
		return
	}
	length := t.now.Sub(t.status.PausedAt)
	t.status.Deadline = t.status.Deadline.Add(length)
	for _, s := range t.def.steps {
		if a, ok := s.handler.(*delayStep); ok && a.until != nil {
			continue // a point in time stays where it is
		}
		if st := t.stepStates[s.index]; st != nil && !st.State.Ended() && st.Until > 0 {
			t.mutableStep(s).Until = st.Until.Add(length)
		}
	}
	t.status.State, t.status.PausedAt, t.status.PausedBy, t.status.Reason = job.RunRunning, 0, "", ""
	t.propagateToChildRuns(job.RunResume)
}

// propagateToChildRuns has the runs told for whose end this one waits.
func (t *evaluator) propagateToChildRuns(kind job.RunMessageKind) {
	for _, s := range t.def.steps {
		st := t.stepStates[s.index]
		if st == nil || st.State != job.StepRunning || s.compensates != nil {
			continue
		}
		switch s.handler.(type) {
		case *workflowStep, *bodyStep:
			t.transition.Propagate = kind
			return
		}
	}
}

// cancel stops a run. What is done last is done all the same, and not stopped.
func (t *evaluator) cancel(m *job.RunMessage) {
	message := "the run was cancelled" + describeActor(m.By, m.Text)
	reason := fmt.Sprintf("run %d was cancelled", t.run.ID)
	switch t.status.State {
	case job.RunPending:
		t.status.Reason = m.Text
		t.setFinalState(job.RunCancelled)
	case job.RunRunning, job.RunPaused:
		t.stopRun(job.RunCancelled, nil)
		t.status.Reason = m.Text
		t.stopOpenSteps(message, reason)
	case job.RunStopping:
		t.stopOpenSteps(message, reason)
	case job.RunFailed, job.RunCancelled, job.RunTimedOut:
		if model.RetryCancelled(t.run) {
			t.status.Reason = m.Text
			t.setFinalState(job.RunCancelled)
		}
	case job.RunCompensating, job.RunFinishing, job.RunCompleted:
	}
}

// fireTimers does what its time has come for.
func (t *evaluator) fireTimers() {
	if t.status.State == job.RunPaused || t.status.State.Ended() {
		return
	}
	if d := t.status.Deadline; d > 0 && d <= t.now && t.status.State == job.RunRunning {
		text := fmt.Sprintf("the run took longer than %s", t.def.Timeout)
		t.stopRun(job.RunTimedOut, &job.RunError{Kind: "timeout", Message: text})
		t.stopOpenSteps(text, text)
	}
	for i := range t.def.steps {
		s := t.def.steps[i]
		if st := t.stepStates[s.index]; st != nil && !st.State.Ended() && st.Until > 0 && st.Until <= t.now && !t.eventMayBePending(s, st) {
			t.fireStepTimer(s, st)
		}
	}
}

// fireStepTimer does what the time of a step has come for.
func (t *evaluator) fireStepTimer(s *step, st *job.RunStep) {
	timeoutError := func(message string) *job.RunError {
		return &job.RunError{Step: s.id, Kind: "timeout", Message: message}
	}
	if st.State == job.StepRunning {
		text := fmt.Sprintf("it took longer than %s", s.timeout)
		t.stopStep(s, t.mutableStep(s), job.StepTimedOut, timeoutError(text), text)
		return
	}
	st = t.mutableStep(s)
	switch a := s.handler.(type) {
	case *delayStep:
		t.endStep(s, st, job.StepCompleted, nil)
	case *waitStep:
		if a.continueOnTimeout {
			t.completeStep(s, st, job.JSON("null"))
			st.Reason = "nothing came in time"
			return
		}
		t.endStep(s, st, job.StepTimedOut, timeoutError(fmt.Sprintf("nothing came within %s", a.timeout)))
	case *approvalStep:
		switch a.onTimeout {
		case "approve":
			t.completeStep(s, st, approvalOutput(st.Votes))
		case "reject":
			t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "rejected", Message: fmt.Sprintf("nobody answered within %s, which counts as a rejection", a.timeout)})
		default:
			t.endStep(s, st, job.StepTimedOut, timeoutError(fmt.Sprintf("nobody answered within %s", a.timeout)))
		}
	default: // it is repeated, or tried again
		if t.mayStart(s) {
			t.startStep(s)
		} else {
			t.endStep(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "something else has failed before it was done again"})
		}
	}
}
