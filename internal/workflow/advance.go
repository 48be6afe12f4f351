package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// Advance returns what comes next for a run that was told something, that has begun, or whose Wake has
// come. It takes the messages that are there, up to its work limit. A turn that changes nothing is one, too: it takes them.
func Advance(d *Definition, r *job.Run, w Env) *Transition { return AdvanceUpTo(d, r, w, MaxStarts) }

// AdvanceUpTo is like Advance, but leaves further steps and items to the next transition once it has
// started the given number of jobs and runs. With zero, only steps that are already open can start again.
func AdvanceUpTo(d *Definition, r *job.Run, w Env, starts int) *Transition {
	t := &evaluator{
		runView: newRunView(d, r, w), now: w.Now(), stepCopied: make([]bool, len(d.steps)), failedGroups: make([]bool, len(d.steps)),
		bytesLeft: maxStartBytes, startsLeft: starts,
		transition: &Transition{RunTransition: model.RunTransition{ConsumedMessages: len(r.Inbox), Status: r.RunStatus}},
	}
	if t.totalBudget == nil {
		t.totalBudget = budget.WithLimit(maxTransitionSteps)
	}
	t.status = &t.transition.Status
	before := r.RunStatus.State
	if before == job.RunRunning && t.status.StartedAt == 0 {
		t.startRun()
	}
	t.collectFailures()
	timersChecked := false
	for i := range r.Inbox {
		// A run that waits for admission takes all messages, because the last one may admit it.
		if i > 0 && t.totalBudget.Used() >= yieldSteps && before != job.RunPending && !before.Ended() {
			t.transition.ConsumedMessages, t.hasMore = i, true
			break
		}
		// An earlier leader may have cancelled the jobs of a timeout without recording the timeout.
		if !timersChecked && r.Inbox[i].State == job.StepCancelled {
			t.fireTimers()
			timersChecked = true
		}
		t.handleMessage(&r.Inbox[i])
	}
	t.fireTimers()
	for state := job.RunState(0); state != t.status.State; {
		state = t.status.State
		t.advanceByState()
	}
	t.setWakeTime()
	t.truncateSteps()
	t.transition.Steps = make([]job.RunStep, 0, len(t.changedSteps))
	for _, s := range t.changedSteps {
		if st := t.stepStates[s.index]; st != nil {
			t.transition.Steps = append(t.transition.Steps, *st)
		} else {
			t.transition.Steps = append(t.transition.Steps, job.RunStep{ID: s.id}) // forgotten
		}
	}
	return t.transition
}

// startRun has the time of the run begin.
func (t *evaluator) startRun() {
	t.status.State, t.status.StartedAt = job.RunRunning, t.now
	if t.def.ownerStep == nil && t.def.Timeout > 0 {
		t.status.Deadline = t.now.Add(t.def.Timeout)
	}
}

// collectFailures finds out what has failed in earlier turns.
func (t *evaluator) collectFailures() {
	for i := range t.run.Steps {
		if st := &t.run.Steps[i]; st.State.Unsuccessful() {
			if s := t.def.ownStep(st.ID); s != nil {
				t.propagateFailure(s, st)
			}
		}
	}
}

// advanceByState does what a run in its state does.
func (t *evaluator) advanceByState() {
	switch t.status.State {
	case job.RunRunning:
		t.runSteps()
	case job.RunStopping:
		if t.scheduleSteps(false) == 0 {
			t.startCompensation()
		}
	case job.RunCompensating:
		t.runCompensation()
	case job.RunFinishing:
		if t.scheduleSteps(true) == 0 {
			t.finishRun()
		}
	case job.RunPaused:
		t.scheduleSteps(false)
	case job.RunPending, job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut:
	}
}

// runSteps does steps until nothing more can begin.
func (t *evaluator) runSteps() {
	open := t.scheduleSteps(false)
	switch {
	case t.failedStep != nil && (t.def.onFailure != continueOnFailure || open == 0):
		t.stopRun(job.RunFailed, t.failedStep.Error)
	case open > 0 || t.hasMore:
	default:
		out, runErr := t.computeRunOutput()
		if runErr != nil {
			t.stopRun(job.RunFailed, runErr)
			return
		}
		t.status.Outcome, t.status.Output = job.RunCompleted, out
		t.status.State = job.RunFinishing
	}
}

// computeRunOutput computes what the run hands on.
func (t *evaluator) computeRunOutput() (job.JSON, *job.RunError) {
	if t.def.output == nil {
		out := t.lastOutput(t.def.main.steps, 0)
		if len(out) > job.MaxStepOutputBytes {
			return nil, nil // nobody has asked for it
		}
		return out, nil
	}
	out, evalErr := t.def.output.render(&scope{runView: t.runView})
	switch {
	case evalErr != nil:
		return nil, &job.RunError{Kind: expressionErrorKind, Message: "the output of the run: " + evalErr.text}
	case len(out) > job.MaxStepOutputBytes:
		return nil, OutputTooLargeError("")
	}
	return out, nil
}

// stopRun has a run end without completing, once what has begun has ended. What waits doesn't any more.
func (t *evaluator) stopRun(outcome job.RunState, runErr *job.RunError) {
	t.status.State, t.status.Outcome, t.status.Error = job.RunStopping, outcome, runErr
	t.status.PausedAt, t.status.PausedBy = 0, ""
	for _, s := range t.def.steps {
		if st := t.stepStates[s.index]; st != nil && st.State == job.StepWaiting {
			st = t.mutableStep(s)
			t.endStep(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "the run stopped while it waited"})
		}
	}
}

// stopOpenSteps stops all open steps and records message as their error. Child runs receive reason, which must
// not contain user text, because every descendant stores it.
func (t *evaluator) stopOpenSteps(message, reason string) {
	for _, s := range t.def.steps {
		if st := t.stepStates[s.index]; st != nil && !st.State.Ended() && s.parentGroup == nil && s.compensates == nil {
			t.stopStep(s, t.mutableStep(s), job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: message}, reason)
		}
	}
}

// finishRun ends a run.
func (t *evaluator) finishRun() {
	if t.failedFinallyStep != nil && t.status.Outcome == job.RunCompleted {
		t.status.Outcome, t.status.Error, t.status.Output = job.RunFailed, t.failedFinallyStep.Error, nil
	}
	t.setFinalState(t.status.Outcome)
}

func (t *evaluator) setFinalState(state job.RunState) {
	t.status.State, t.status.Outcome, t.status.EndedAt, t.status.Deadline = state, state, t.now, 0
	t.status.Signals = nil
	t.transition.Ended = true
}

// setWakeTime says when the run has to be looked at if nothing happens before.
func (t *evaluator) setWakeTime() {
	h := t.status
	h.WakeAt = 0
	if h.State.Ended() || h.State == job.RunPending {
		return
	}
	if t.hasMore {
		h.WakeAt = model.WakeImmediately
		return
	}
	if h.State == job.RunPaused {
		return
	}
	if h.State == job.RunRunning {
		h.WakeAt = h.Deadline
	}
	for _, st := range t.stepStates {
		if st != nil && !st.State.Ended() && st.Until > 0 && (h.WakeAt == 0 || st.Until < h.WakeAt) {
			h.WakeAt = st.Until
		}
	}
}
