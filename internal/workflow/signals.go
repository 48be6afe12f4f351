package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A run holds the signals for all of its steps, including the steps in loop iterations. This file
// calls that run the owner. When a step in an iteration starts to wait, the iteration joins the
// owner's queue for that signal name. The owner passes each signal to the step that has waited
// longest. If an iteration no longer needs a signal when it arrives, the iteration sends it back.
// A signal is therefore always in exactly one place, and is consumed at most once.

// awaitSignal completes the wait step s if its signal is available, and otherwise arranges for the
// signal's delivery.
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

// abandonSignal notifies the owner if s is in one of its queues and is about to stop waiting.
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
		for i > 0 && stored[i-1].At > signal.At { // a signal that comes back keeps its place
			i--
		}
		ev.status.Signals = slices.Concat(stored[:i], []job.Signal{signal}, stored[i:])
	}
}

// longestWaiter returns the run's own step that has waited longest for a signal, or nil.
func (v *runView) longestWaiter(name string) (first *step) {
	for _, s := range v.def.steps {
		if v.isWaiting(s) && v.state(s).Signal == name && (first == nil || v.state(s).AttemptID < v.state(first).AttemptID) {
			first = s
		}
	}
	return first
}

// passToIteration sends a signal to the first iteration in its queue. It returns false if the queue
// is empty, or if the owner's step own, which may be nil, has waited longer.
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
	ev.sendSignal(ev.run.ID, signal) // continue in a later transition
	return true
}

// handleSignalTimeout returns the message to the iteration if this run is the owner. In the
// iteration, it ends the wait.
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
