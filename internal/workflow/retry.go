package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// compensatedErrorKind is the kind of error of a run that can't go on, because nothing is left of what it did.
const compensatedErrorKind = "undone"

// CheckRetry returns why a run can't go on where it failed, nil when it can.
func (d *Definition) CheckRetry(r *job.Run) *job.Error {
	if !r.State.Ended() || r.State == job.RunCompleted {
		return job.Errorf(job.Conflict, "not_failed", "the run is %s; only one that has failed, was cancelled or timed out can go on", r.State)
	}
	if undone, left := newRunView(d, r, nil).compensations(); undone && !left {
		return job.Errorf(job.Conflict, "undone", "what the run did was undone, so there is nothing from where it could go on").WithHint("begin a new run with the same input")
	}
	return nil
}

// compensations reports whether steps were undone, and whether some could not be.
func (v *runView) compensations() (undone, left bool) {
	for _, s := range v.d.steps {
		if st := v.stepStates[s.index]; s.compensates != nil && st != nil {
			undone = undone || st.State == job.StepCompleted || st.Loop != nil && st.Loop.Completed > 0
			left = left || st.State.Unsuccessful()
		}
	}
	return undone, left
}

// retry has a run go on where it failed: what has completed keeps its result. One that was undone only undoes what
// is left.
func (t *evaluator) retry(m *job.RunMessage) {
	h := t.head
	if h.State == job.RunCompleted && t.r.Parent != nil {
		t.out.Ended = true // it was retried by itself, and now its parent waits for the result
	}
	if !h.State.Ended() || h.State == job.RunCompleted || model.RetryCancelled(t.r) {
		return
	}
	undone, left := t.compensations()
	if undone && !left {
		if t.r.Parent != nil { // the run that waits for it begins another one
			h.Error = &job.RunError{Kind: compensatedErrorKind, Message: "what it had done was undone"}
			t.setFinalState(job.RunFailed)
		}
		return
	}
	h.Retries++
	h.EndedAt = 0
	if left {
		t.retryCompensation()
		h.State = job.RunCompensating
		return
	}
	if m.Payload != nil {
		h.Input = m.Payload
	}
	h.State, h.Outcome, h.Error, h.Reason, h.Output = job.RunRunning, 0, nil, "", nil
	if t.d.owner == nil && t.d.Timeout > 0 {
		h.Deadline = t.clock.Add(t.d.Timeout)
	}
	for _, v := range t.d.order {
		if !v.end {
			t.retryStep(v.step)
		}
	}
	t.cause, t.finallyCause = nil, nil
	clear(t.closedGroups)
	for _, s := range t.d.steps {
		if st := t.stepStates[s.index]; st != nil && st.State.Unsuccessful() {
			t.propagateFailure(s, st)
		}
	}
}

// retryCompensation has what could not be undone tried again.
func (t *evaluator) retryCompensation() {
	for _, s := range t.d.steps {
		if st := t.stepStates[s.index]; s.compensates != nil && st != nil && st.State.Unsuccessful() {
			t.retryStep(s)
		}
	}
}

// retryStep has one step done again, if it is to be.
func (t *evaluator) retryStep(s *step) {
	st := t.stepStates[s.index]
	if st == nil {
		return
	}
	if in := s.within; in != nil && t.stepStates[in.index] != nil && t.stepStates[in.index].State.Ended() {
		return // its group keeps what it has come to
	}
	if !s.isFinally && (st.State == job.StepCompleted || st.State.Unsuccessful() && s.continueOnError) {
		return
	}
	st = t.mutableStep(s)
	st.EndOrder, st.EndedAt, st.Error, st.ConsecutiveFailures, st.Stopping = 0, 0, nil, 0, 0
	_, runs := s.handler.(*workflowStep)
	_, body := s.handler.(*bodyStep)
	switch {
	case s.isFinally, st.State == job.StepSkipped:
		t.resetStep(s)
	case len(s.branches) > 0 && st.StartedAt > 0 && (st.Branch > 0 || s.kind == "parallel"):
		st.State = job.StepRunning // in the branch that was chosen
	case s.loop != nil && st.Loop != nil && st.Loop.Total > 0:
		st.State = job.StepRunning
		st.Loop.Failed, st.Loop.RetryFrom = 0, 1
	case (runs || body) && st.Run != 0:
		st.State = job.StepRunning
		st.StartCount++
		t.out.Reopen = append(t.out.Reopen, Reopen{Step: s.id, Run: st.Run, Word: job.RunRetry})
	default:
		t.resetStep(s)
		return
	}
	if s.timeout > 0 && t.stepStates[s.index] != nil {
		st.Until = t.clock.Add(s.timeout)
	}
}

// resetStep takes a step out of the run, as if it had never begun.
func (t *evaluator) resetStep(s *step) {
	t.mutableStep(s)
	t.stepStates[s.index] = nil
}
