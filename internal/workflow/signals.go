package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A run holds the signals for all of its steps, including the steps in loop iterations. This file
// calls that run the owner. When a step in an iteration starts to wait, the iteration joins the
// owner's queue for that signal name. The owner passes each signal to the step that has waited
// longest. If that step has stopped waiting by the time the signal arrives, the iteration sends the
// signal back to the owner. A signal is therefore always in exactly one place, and is consumed at
// most once.

// awaitSignal starts the wait of step s for the named signal. In a loop iteration, it requests the
// signal from the owner. In the owner, it completes s immediately if the signal is already stored.
func (ev *evaluator) awaitSignal(s *step, name string) {
	if ev.def.isLoopBody() {
		ev.send(ev.rootView().run.ID, model.RunMessage{Kind: model.RunAwaitSignal, Run: ev.run.ID, Name: name, AttemptID: ev.state(s).AttemptID})
	} else if signal, ok := ev.takeSignal(name); ok {
		ev.completeWait(s, signal.Payload)
	}
}

// takeSignal removes and returns the oldest stored signal with the given name.
func (ev *evaluator) takeSignal(name string) (job.Signal, bool) {
	stored := ev.status.Signals
	i := slices.IndexFunc(stored, func(s job.Signal) bool { return s.Name == name })
	if i < 0 {
		return job.Signal{}, false
	}
	ev.status.Signals = slices.Concat(stored[:i], stored[i+1:])
	return stored[i], true
}

func (ev *evaluator) sendSignal(to job.ID, s job.Signal) {
	ev.send(to, model.RunMessage{Kind: model.RunSignal, Name: s.Name, Payload: s.Payload, At: s.At, By: s.By})
}

// handleAwaitSignal gives a stored signal to a waiting iteration, or adds the iteration to the
// signal's queue.
func (ev *evaluator) handleAwaitSignal(m *model.RunMessage) {
	if signal, ok := ev.takeSignal(m.Name); ok {
		ev.sendSignal(m.Run, signal)
		return
	}
	signalQueue{ev, m.Name}.push(model.RunItem{Child: m.Run, AttemptID: m.AttemptID})
}

// abandonSignal must be called just before s stops waiting without a signal. If s is a signal wait
// in a loop iteration, it notifies the owner, which then prunes its queue.
func (ev *evaluator) abandonSignal(s *step) {
	if name := ev.state(s).Signal; name != "" && ev.def.isLoopBody() {
		ev.send(ev.rootView().run.ID, model.RunMessage{Kind: model.RunAbandonSignal, Run: ev.run.ID, Name: name})
	}
}

// handleSignal delivers a signal to the step that has waited longest for it, or stores the signal.
//
// The signal is stored even if the run already holds job.MaxRunSignals signals, because the client
// has already received an acknowledgment. That limit is enforced only by the API.
func (ev *evaluator) handleSignal(signal job.Signal) {
	own := ev.longestWaiter(signal.Name)
	switch {
	case ev.def.hasSignalWaitsInLoops && ev.passToIteration(signal, own):
	case own != nil:
		ev.completeWait(own, signal.Payload)
	case ev.def.isLoopBody():
		ev.sendSignal(ev.rootView().run.ID, signal)
	case ev.status.State != job.RunCompleted:
		stored := ev.status.Signals
		i := len(stored)
		for i > 0 && stored[i-1].At > signal.At { // sort by time, so that a returned signal keeps its place
			i--
		}
		ev.status.Signals = slices.Concat(stored[:i], []job.Signal{signal}, stored[i:])
	}
}

// longestWaiter returns the step that has waited longest for the named signal, or nil. It ignores
// the steps in the run's loop iterations.
func (v *runView) longestWaiter(name string) (first *step) {
	for _, s := range v.def.steps {
		if v.isWaiting(s) && v.state(s).Signal == name && (first == nil || v.state(s).AttemptID < v.state(first).AttemptID) {
			first = s
		}
	}
	return first
}

// passToIteration sends a signal to the iteration that has waited longest for it. The "own"
// argument is the owner's longest-waiting step for that signal, or nil. passToIteration returns
// false if that step has waited longer, or if no iteration is waiting.
func (ev *evaluator) passToIteration(signal job.Signal, own *step) bool {
	q := signalQueue{ev, signal.Name}
	for range maxStaleWaiters {
		entry := q.after(0)
		if entry == nil {
			return false
		}
		since := ev.waitingSince(entry)
		if since > 0 && own != nil && ev.state(own).StartedAt <= since {
			return false
		}
		if q.removeAfter(0); since > 0 {
			ev.sendSignal(entry.Child, signal)
			return true
		}
	}
	ev.sendSignal(ev.run.ID, signal) // too many outdated entries; requeue the signal for a later transition
	return true
}

// handleSignalTimeout handles the timeout of a signal wait in a loop iteration. The iteration sends
// the message to the owner, which sends it back. When the message returns, the iteration times the
// step out if it is still waiting. The round trip lets a signal that is already in flight arrive
// first.
func (ev *evaluator) handleSignalTimeout(m *model.RunMessage) {
	if !ev.def.isLoopBody() {
		ev.send(m.Run, *m)
	} else if s := ev.def.ownStep(m.Step); s != nil && ev.isWaiting(s) && ev.state(s).AttemptID == m.AttemptID {
		s.handler.(*waitStep).timeOut(ev, s) //nolint:forcetypeassert // only a wait step sends the message
	}
}

// AwaitsSignal reports whether a step of the run, at any depth, may be waiting for the named
// signal.
func (d *Definition) AwaitsSignal(r *model.Run, w Env, name string) bool {
	v := newRunView(d, r, w)
	return v.longestWaiter(name) != nil || v.item(signalQueueStep(name), 0) != nil
}
