package workflow

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// pause keeps a run from beginning anything.
func (t *evaluator) pause(m *job.RunMessage) {
	if t.head.State != job.RunRunning {
		return
	}
	t.head.State, t.head.PausedAt, t.head.PausedBy, t.head.Reason = job.RunPaused, t.clock, m.By, m.Text
	t.propagate(job.RunPause)
}

// resume has a paused run go on. What would have happened in the pause happens so much later.
func (t *evaluator) resume(*job.RunMessage) {
	if t.head.State != job.RunPaused {
		return
	}
	length := t.clock.Sub(t.head.PausedAt)
	t.head.Deadline = t.head.Deadline.Add(length)
	for _, s := range t.d.steps {
		if a, ok := s.handler.(*delayStep); ok && a.until != nil {
			continue // a point in time stays where it is
		}
		if st := t.stepStates[s.index]; st != nil && !st.State.Ended() && st.Until > 0 {
			t.mutableStep(s).Until = st.Until.Add(length)
		}
	}
	t.head.State, t.head.PausedAt, t.head.PausedBy, t.head.Reason = job.RunRunning, 0, "", ""
	t.propagate(job.RunResume)
}

// propagate has the runs told for whose end this one waits.
func (t *evaluator) propagate(word job.RunMessageKind) {
	for _, s := range t.d.steps {
		st := t.stepStates[s.index]
		if st == nil || st.State != job.StepRunning || s.compensates != nil {
			continue
		}
		switch s.handler.(type) {
		case *workflowStep, *bodyStep:
			t.out.Propagate = word
			return
		}
	}
}

// cancel stops a run. What is done last is done all the same, and not stopped.
func (t *evaluator) cancel(m *job.RunMessage) {
	message := "the run was cancelled" + describeActor(m.By, m.Text)
	reason := fmt.Sprintf("run %d was cancelled", t.r.ID)
	switch t.head.State {
	case job.RunPending:
		t.head.Reason = m.Text
		t.setFinalState(job.RunCancelled)
	case job.RunRunning, job.RunPaused:
		t.stopRun(job.RunCancelled, nil)
		t.head.Reason = m.Text
		t.stopOpenSteps(message, reason)
	case job.RunStopping:
		t.stopOpenSteps(message, reason)
	case job.RunFailed, job.RunCancelled, job.RunTimedOut:
		if model.RetryCancelled(t.r) {
			t.head.Reason = m.Text
			t.setFinalState(job.RunCancelled)
		}
	case job.RunCompensating, job.RunFinishing, job.RunCompleted:
	}
}

// fireTimers does what its time has come for.
func (t *evaluator) fireTimers() {
	if t.head.State == job.RunPaused || t.head.State.Ended() {
		return
	}
	if d := t.head.Deadline; d > 0 && d <= t.clock && t.head.State == job.RunRunning {
		text := fmt.Sprintf("the run took longer than %s", t.d.Timeout)
		t.stopRun(job.RunTimedOut, &job.RunError{Kind: "timeout", Message: text})
		t.stopOpenSteps(text, text)
	}
	for i := range t.d.steps {
		s := t.d.steps[i]
		if st := t.stepStates[s.index]; st != nil && !st.State.Ended() && st.Until > 0 && st.Until <= t.clock && !t.eventMayBePending(s, st) {
			t.fireStepTimer(s, st)
		}
	}
}

// fireStepTimer does what the time of a step has come for.
func (t *evaluator) fireStepTimer(s *step, st *job.RunStep) {
	late := func(what string) *job.RunError { return &job.RunError{Step: s.id, Kind: "timeout", Message: what} }
	if st.State == job.StepRunning {
		text := fmt.Sprintf("it took longer than %s", s.timeout)
		t.stopStep(s, t.mutableStep(s), job.StepTimedOut, late(text), text)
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
		t.endStep(s, st, job.StepTimedOut, late(fmt.Sprintf("nothing came within %s", a.timeout)))
	case *approvalStep:
		switch a.onTimeout {
		case "approve":
			t.completeStep(s, st, approvalOutput(st.Votes))
		case "reject":
			t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "rejected", Message: fmt.Sprintf("nobody answered within %s, which counts as a rejection", a.timeout)})
		default:
			t.endStep(s, st, job.StepTimedOut, late(fmt.Sprintf("nobody answered within %s", a.timeout)))
		}
	default: // it is repeated, or tried again
		if t.mayStart(s) {
			t.startStep(s)
		} else {
			t.endStep(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "something else has failed before it was done again"})
		}
	}
}
