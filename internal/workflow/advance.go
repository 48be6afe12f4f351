package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
)

// Advance returns what comes next for a run that was told something, that has begun, or whose Wake has
// come. It takes the messages that are there, up to its work limit. A turn that changes nothing is one, too: it takes them.
func Advance(d *Definition, r *job.Run, w World) *Turn { return AdvanceUpTo(d, r, w, MaxStarts) }

// AdvanceUpTo is like Advance, but leaves further steps and items to the next transition once it has
// started the given number of jobs and runs. With zero, only steps that are already open can start again.
func AdvanceUpTo(d *Definition, r *job.Run, w World, starts int) *Turn {
	t := &turn{
		view: viewOf(d, r, w), clock: w.Now(), own: make([]bool, len(d.steps)), closed: make([]bool, len(d.steps)),
		bytes: turnBytes, left: starts,
		out: &Turn{RunTransition: job.RunTransition{Consumed: len(r.Inbox), Status: r.RunStatus}},
	}
	if t.total == nil {
		t.total = budget.WithLimit(maxTransitionSteps)
	}
	t.head = &t.out.Status
	before := r.RunStatus.State
	if before == job.RunRunning && t.head.StartedAt == 0 {
		t.begin()
	}
	t.look()
	timersChecked := false
	for i := range r.Inbox {
		// A run that waits for admission takes all messages, because the last one may admit it.
		if i > 0 && t.total.Used() >= yieldSteps && before != job.RunPending && !before.Ended() {
			t.out.Consumed, t.again = i, true
			break
		}
		// An earlier leader may have cancelled the jobs of a timeout without recording the timeout.
		if !timersChecked && r.Inbox[i].State == job.StepCancelled {
			t.timers()
			timersChecked = true
		}
		t.told(&r.Inbox[i])
	}
	t.timers()
	for state := job.RunState(0); state != t.head.State; {
		state = t.head.State
		t.phase()
	}
	t.wake()
	t.clipSteps()
	t.out.Steps = make([]job.RunStep, 0, len(t.changed))
	for _, s := range t.changed {
		if st := t.stands[s.index]; st != nil {
			t.out.Steps = append(t.out.Steps, *st)
		} else {
			t.out.Steps = append(t.out.Steps, job.RunStep{ID: s.id}) // forgotten
		}
	}
	return t.out
}

// begin has the time of the run begin.
func (t *turn) begin() {
	t.head.State, t.head.StartedAt = job.RunRunning, t.clock
	if t.d.owner == nil && t.d.Timeout > 0 {
		t.head.Deadline = t.clock.Add(t.d.Timeout)
	}
}

// look finds out what has failed in earlier turns.
func (t *turn) look() {
	for i := range t.r.Steps {
		if st := &t.r.Steps[i]; st.State.Unsuccessful() {
			if s := t.d.own(st.ID); s != nil {
				t.broken(s, st)
			}
		}
	}
}

// phase does what a run in its state does.
func (t *turn) phase() {
	switch t.head.State {
	case job.RunRunning:
		t.running()
	case job.RunStopping:
		if t.pass(false) == 0 {
			t.undo()
		}
	case job.RunCompensating:
		t.compensating()
	case job.RunFinishing:
		if t.pass(true) == 0 {
			t.finished()
		}
	case job.RunPaused:
		t.pass(false)
	case job.RunPending, job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut:
	}
}

// running does steps until nothing more can begin.
func (t *turn) running() {
	open := t.pass(false)
	switch {
	case t.cause != nil && (t.d.fails != carryOn || open == 0):
		t.stop(job.RunFailed, t.cause.Error)
	case open > 0 || t.again:
	default:
		out, wrong := t.result()
		if wrong != nil {
			t.stop(job.RunFailed, wrong)
			return
		}
		t.head.Outcome, t.head.Output = job.RunCompleted, out
		t.head.State = job.RunFinishing
	}
}

// result computes what the run hands on.
func (t *turn) result() (job.JSON, *job.RunError) {
	if t.d.output == nil {
		out := t.lastOf(t.d.first.steps, 0)
		if len(out) > job.MaxOutput {
			return nil, nil // nobody has asked for it
		}
		return out, nil
	}
	out, wrong := t.d.output.render(&scope{view: t.view})
	switch {
	case wrong != nil:
		return nil, &job.RunError{Kind: expressionKind, Message: "the output of the run: " + wrong.text}
	case len(out) > job.MaxOutput:
		return nil, TooLarge("")
	}
	return out, nil
}

// stop has a run end without completing, once what has begun has ended. What waits doesn't any more.
func (t *turn) stop(outcome job.RunState, why *job.RunError) {
	t.head.State, t.head.Outcome, t.head.Error = job.RunStopping, outcome, why
	t.head.PausedAt, t.head.PausedBy = 0, ""
	for _, s := range t.d.steps {
		if st := t.stands[s.index]; st != nil && st.State == job.StepWaiting {
			st = t.edit(s)
			t.end(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "the run stopped while it waited"})
		}
	}
}

// ask stops all open steps and records message as their error. Child runs receive reason, which must
// not contain user text, because every descendant stores it.
func (t *turn) ask(message, reason string) {
	for _, s := range t.d.steps {
		if st := t.stands[s.index]; st != nil && !st.State.Ended() && s.within == nil && s.undoes == nil {
			t.halt(s, t.edit(s), job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: message}, reason)
		}
	}
}

// finished ends a run.
func (t *turn) finished() {
	if t.lastCause != nil && t.head.Outcome == job.RunCompleted {
		t.head.Outcome, t.head.Error, t.head.Output = job.RunFailed, t.lastCause.Error, nil
	}
	t.conclude(t.head.Outcome)
}

func (t *turn) conclude(state job.RunState) {
	t.head.State, t.head.Outcome, t.head.EndedAt, t.head.Deadline = state, state, t.clock, 0
	t.head.Signals = nil
	t.out.Ended = true
}

// wake says when the run has to be looked at if nothing happens before.
func (t *turn) wake() {
	h := t.head
	h.WakeAt = 0
	if h.State.Ended() || h.State == job.RunPending {
		return
	}
	if t.again {
		h.WakeAt = job.WakeImmediately
		return
	}
	if h.State == job.RunPaused {
		return
	}
	if h.State == job.RunRunning {
		h.WakeAt = h.Deadline
	}
	for _, st := range t.stands {
		if st != nil && !st.State.Ended() && st.Until > 0 && (h.WakeAt == 0 || st.Until < h.WakeAt) {
			h.WakeAt = st.Until
		}
	}
}
