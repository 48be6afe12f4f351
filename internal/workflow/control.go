package workflow

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// pause keeps a run from beginning anything.
func (t *turn) pause(m *job.RunMessage) {
	if t.head.State != job.RunRunning {
		return
	}
	t.head.State, t.head.PausedAt, t.head.PausedBy, t.head.Reason = job.RunPaused, t.clock, m.By, m.Text
	t.passOn(job.RunPause)
}

// resume has a paused run go on. What would have happened in the pause happens so much later.
func (t *turn) resume(*job.RunMessage) {
	if t.head.State != job.RunPaused {
		return
	}
	length := t.clock.Sub(t.head.PausedAt)
	t.head.Deadline = t.head.Deadline.Add(length)
	for _, s := range t.d.steps {
		if a, ok := s.do.(*pauses); ok && a.until != nil {
			continue // a point in time stays where it is
		}
		if st := t.stands[s.index]; st != nil && !st.State.Ended() && st.Until > 0 {
			t.edit(s).Until = st.Until.Add(length)
		}
	}
	t.head.State, t.head.PausedAt, t.head.PausedBy, t.head.Reason = job.RunRunning, 0, "", ""
	t.passOn(job.RunResume)
}

// passOn has the runs told for whose end this one waits.
func (t *turn) passOn(word job.RunMessageKind) {
	for _, s := range t.d.steps {
		st := t.stands[s.index]
		if st == nil || st.State != job.StepRunning || s.undoes != nil {
			continue
		}
		switch s.do.(type) {
		case *begins, *steps:
			t.out.Pass = word
			return
		}
	}
}

// cancel stops a run. What is done last is done all the same, and not stopped.
func (t *turn) cancel(m *job.RunMessage) {
	message := "the run was cancelled" + by(m.By, m.Text)
	reason := fmt.Sprintf("run %d was cancelled", t.r.ID)
	switch t.head.State {
	case job.RunPending:
		t.head.Reason = m.Text
		t.conclude(job.RunCancelled)
	case job.RunRunning, job.RunPaused:
		t.stop(job.RunCancelled, nil)
		t.head.Reason = m.Text
		t.ask(message, reason)
	case job.RunStopping:
		t.ask(message, reason)
	case job.RunFailed, job.RunCancelled, job.RunTimedOut:
		if t.r.RetryCancelled() {
			t.head.Reason = m.Text
			t.conclude(job.RunCancelled)
		}
	case job.RunCompensating, job.RunFinishing, job.RunCompleted:
	}
}

// timers does what its time has come for.
func (t *turn) timers() {
	if t.head.State == job.RunPaused || t.head.State.Ended() {
		return
	}
	if d := t.head.Deadline; d > 0 && d <= t.clock && t.head.State == job.RunRunning {
		text := fmt.Sprintf("the run took longer than %s", t.d.Timeout)
		t.stop(job.RunTimedOut, &job.RunError{Kind: "timeout", Message: text})
		t.ask(text, text)
	}
	for i := range t.d.steps {
		s := t.d.steps[i]
		if st := t.stands[s.index]; st != nil && !st.State.Ended() && st.Until > 0 && st.Until <= t.clock && !t.eventMayBePending(s, st) {
			t.due(s, st)
		}
	}
}

// due does what the time of a step has come for.
func (t *turn) due(s *step, st *job.RunStep) {
	late := func(what string) *job.RunError { return &job.RunError{Step: s.id, Kind: "timeout", Message: what} }
	if st.State == job.StepRunning {
		text := fmt.Sprintf("it took longer than %s", s.timeout)
		t.halt(s, t.edit(s), job.StepTimedOut, late(text), text)
		return
	}
	st = t.edit(s)
	switch a := s.do.(type) {
	case *pauses:
		t.end(s, st, job.StepCompleted, nil)
	case *waits:
		if a.goOn {
			t.completed(s, st, job.JSON("null"))
			st.Reason = "nothing came in time"
			return
		}
		t.end(s, st, job.StepTimedOut, late(fmt.Sprintf("nothing came within %s", a.timeout)))
	case *approves:
		switch a.late {
		case "approve":
			t.completed(s, st, answers(st.Votes))
		case "reject":
			t.end(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "rejected", Message: fmt.Sprintf("nobody answered within %s, which counts as a rejection", a.timeout)})
		default:
			t.end(s, st, job.StepTimedOut, late(fmt.Sprintf("nobody answered within %s", a.timeout)))
		}
	default: // it is repeated, or tried again
		if t.begins(s) {
			t.start(s)
		} else {
			t.end(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "something else has failed before it was done again"})
		}
	}
}
