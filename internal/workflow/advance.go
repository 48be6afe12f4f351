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
		runView: newRunView(d, r, w), clock: w.Now(), copied: make([]bool, len(d.steps)), closedGroups: make([]bool, len(d.steps)),
		bytesLeft: maxStartBytes, startsLeft: starts,
		out: &Transition{RunTransition: model.RunTransition{Consumed: len(r.Inbox), Status: r.RunStatus}},
	}
	if t.total == nil {
		t.total = budget.WithLimit(maxTransitionSteps)
	}
	t.head = &t.out.Status
	before := r.RunStatus.State
	if before == job.RunRunning && t.head.StartedAt == 0 {
		t.startRun()
	}
	t.collectFailures()
	timersChecked := false
	for i := range r.Inbox {
		// A run that waits for admission takes all messages, because the last one may admit it.
		if i > 0 && t.total.Used() >= yieldSteps && before != job.RunPending && !before.Ended() {
			t.out.Consumed, t.hasMore = i, true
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
	for state := job.RunState(0); state != t.head.State; {
		state = t.head.State
		t.runPhase()
	}
	t.setWakeTime()
	t.truncateSteps()
	t.out.Steps = make([]job.RunStep, 0, len(t.changed))
	for _, s := range t.changed {
		if st := t.stepStates[s.index]; st != nil {
			t.out.Steps = append(t.out.Steps, *st)
		} else {
			t.out.Steps = append(t.out.Steps, job.RunStep{ID: s.id}) // forgotten
		}
	}
	return t.out
}

// startRun has the time of the run begin.
func (t *evaluator) startRun() {
	t.head.State, t.head.StartedAt = job.RunRunning, t.clock
	if t.d.owner == nil && t.d.Timeout > 0 {
		t.head.Deadline = t.clock.Add(t.d.Timeout)
	}
}

// collectFailures finds out what has failed in earlier turns.
func (t *evaluator) collectFailures() {
	for i := range t.r.Steps {
		if st := &t.r.Steps[i]; st.State.Unsuccessful() {
			if s := t.d.ownStep(st.ID); s != nil {
				t.propagateFailure(s, st)
			}
		}
	}
}

// runPhase does what a run in its state does.
func (t *evaluator) runPhase() {
	switch t.head.State {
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
	case t.cause != nil && (t.d.onFailure != continueOnFailure || open == 0):
		t.stopRun(job.RunFailed, t.cause.Error)
	case open > 0 || t.hasMore:
	default:
		out, wrong := t.runOutput()
		if wrong != nil {
			t.stopRun(job.RunFailed, wrong)
			return
		}
		t.head.Outcome, t.head.Output = job.RunCompleted, out
		t.head.State = job.RunFinishing
	}
}

// runOutput computes what the run hands on.
func (t *evaluator) runOutput() (job.JSON, *job.RunError) {
	if t.d.output == nil {
		out := t.lastOutput(t.d.main.steps, 0)
		if len(out) > job.MaxOutput {
			return nil, nil // nobody has asked for it
		}
		return out, nil
	}
	out, wrong := t.d.output.render(&scope{runView: t.runView})
	switch {
	case wrong != nil:
		return nil, &job.RunError{Kind: expressionErrorKind, Message: "the output of the run: " + wrong.text}
	case len(out) > job.MaxOutput:
		return nil, OutputTooLargeError("")
	}
	return out, nil
}

// stopRun has a run end without completing, once what has begun has ended. What waits doesn't any more.
func (t *evaluator) stopRun(outcome job.RunState, why *job.RunError) {
	t.head.State, t.head.Outcome, t.head.Error = job.RunStopping, outcome, why
	t.head.PausedAt, t.head.PausedBy = 0, ""
	for _, s := range t.d.steps {
		if st := t.stepStates[s.index]; st != nil && st.State == job.StepWaiting {
			st = t.mutableStep(s)
			t.endStep(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "the run stopped while it waited"})
		}
	}
}

// stopOpenSteps stops all open steps and records message as their error. Child runs receive reason, which must
// not contain user text, because every descendant stores it.
func (t *evaluator) stopOpenSteps(message, reason string) {
	for _, s := range t.d.steps {
		if st := t.stepStates[s.index]; st != nil && !st.State.Ended() && s.within == nil && s.compensates == nil {
			t.stopStep(s, t.mutableStep(s), job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: message}, reason)
		}
	}
}

// finishRun ends a run.
func (t *evaluator) finishRun() {
	if t.finallyCause != nil && t.head.Outcome == job.RunCompleted {
		t.head.Outcome, t.head.Error, t.head.Output = job.RunFailed, t.finallyCause.Error, nil
	}
	t.setFinalState(t.head.Outcome)
}

func (t *evaluator) setFinalState(state job.RunState) {
	t.head.State, t.head.Outcome, t.head.EndedAt, t.head.Deadline = state, state, t.clock, 0
	t.head.Signals = nil
	t.out.Ended = true
}

// setWakeTime says when the run has to be looked at if nothing happens before.
func (t *evaluator) setWakeTime() {
	h := t.head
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
