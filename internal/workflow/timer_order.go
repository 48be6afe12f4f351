package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// An event, signal or vote can reach its step long after it was committed, and the step's result
// reaches the enclosing runs later still. One rule keeps that lag from changing the outcome: a timer
// fires, and an event takes effect, only when no competing step has anything earlier in progress.
// The competing steps can be in the same run, in its ancestors or in their descendants.
//
// The rule cannot deadlock, because a timer or event waits only for strictly earlier timers, and for
// work that depends on no timer. The wait for work in other runs ends when AsyncEventEnv.MayHold
// returns false. Two waits have no time limit: for the event matcher to check the run's own waits,
// and for an ancestor's earlier timer.
//
// In this file, a timer is identified by its step, and nil means the run's timeout.

// One transition reads at most maxOrderedRuns other runs in order to apply the rule, and stops once
// it has read maxOrderedBytes. It ignores any further runs. Each run may have to be loaded from disk,
// and is read a few times, so both limits must stay small.
const (
	maxOrderedRuns  = 100
	maxOrderedBytes = 4 << 20
)

// maxOrderedMessages limits the search for signals in an owner's inbox. Each iteration of a loop
// repeats that search, and may also have a message in the inbox.
const maxOrderedMessages = 1000

// orderProgress is the part of an evaluator's state that orders timers and events.
type orderProgress struct {
	// committed is a view of the run before this transition, or nil until it is needed.
	committed           *runView
	runsRead, bytesRead int
	// inputs caches the inputs of runs by run ID, and ownerInputs those of their owners. An owner's
	// inbox can hold a message from each of its iterations, so it must not be read for each of them.
	inputs, ownerInputs map[job.ID]*runInputs
	// cancelledStep is a step whose work was cancelled although the run has no record of requesting
	// that. An earlier leader may have fired a timer that stops the step, so such a timer is not held.
	cancelledStep *step
	// ancestorTimedOut caches the result of hasTimedOutAncestor, or is nil.
	ancestorTimedOut *bool
}

// runsLeft returns how many more runs the transition may read.
func (o *orderProgress) runsLeft() int64 {
	if o.bytesRead >= maxOrderedBytes {
		return 0
	}
	return int64(maxOrderedRuns - o.runsRead)
}

// timerCanStop reports whether a timer can stop step s. That is true of the run's timeout, the
// timeouts of s and its enclosing steps, and every timer in a rival branch of an enclosing race.
// Nothing outside a "finally" list can stop the steps in it.
func timerCanStop(timer, s *step) bool {
	if timer == nil {
		return !s.inFinally
	}
	for ; s != timer; s = s.parentGroup {
		if s.parentGroup == nil || s.stage() == finallyStage {
			return false
		}
		if s.parentGroup.isRace && s.stage() == workStage && timer.isInRivalBranchOf(s) {
			return true
		}
	}
	return true
}

// isInRivalBranchOf reports whether s is, at any depth, in another branch of other's parent.
func (s *step) isInRivalBranchOf(other *step) bool {
	for s != nil && s.parentGroup != other.parentGroup {
		s = s.parentGroup
	}
	return s != nil && s.stage() == workStage && s.branchIndex != other.branchIndex
}

// competes reports whether one of two steps of a run can stop the other. A nil a means the whole
// run.
func competes(a, b *step) bool {
	return timerCanStop(a, b) || a != nil && timerCanStop(b, a)
}

// isTimerHeld reports whether an expired timer must not fire yet. The run then remains due.
func (ev *evaluator) isTimerHeld(timer *step, deadline job.Time) bool {
	cancelled := ev.order.cancelledStep
	if cancelled != nil && timerCanStop(timer, cancelled) && (timer == nil || !timer.waitsForEvent()) {
		return false
	}
	// An "until" time can pass during a pause. The steps that the pause held back must run first.
	return ev.run.PausedAt != 0 || (&orderCheck{ev: ev, at: deadline, forTimer: true}).isHeld(timer)
}

// isEventHeld reports whether the step s must not receive an event with the given time yet.
func (ev *evaluator) isEventHeld(s *step, at job.Time) bool {
	return (&orderCheck{ev: ev, at: at}).isHeld(s)
}

// isAttemptHeld reports whether a due retry or repetition of s must not start, because an enclosing
// run is about to stop s. The run then remains due.
func (ev *evaluator) isAttemptHeld(s *step) bool {
	st := ev.stepState(s)
	if isOnTimeRepetition := st.ConsecutiveFailures == 0 && st.Until == ev.now; isOnTimeRepetition || s.isCleanup() {
		return false // a repeat without a delay would otherwise read all ancestors for each repetition
	}
	if ev.order.ancestorTimedOut == nil {
		ev.order.ancestorTimedOut = new(ev.hasTimedOutAncestor())
	}
	return *ev.order.ancestorTimedOut
}

// hasTimedOutAncestor reports whether an enclosing run has an expired timeout that can stop this
// run. After an outage, this run may advance before that timeout has fired.
func (ev *evaluator) hasTimedOutAncestor() bool {
	c := orderCheck{ev: ev}
	isExpired := func(deadline job.Time) bool { return deadline > 0 && deadline <= ev.now }
	for v := ev.runView; v.run.Parent != nil; {
		ref := v.run.Parent
		if v = c.otherRun(v, ref.Run); v == nil || v.status.State.Ended() || v.isPaused() {
			return false
		}
		s := v.def.ownStep(ref.Step)
		if s == nil {
			return false
		}
		if isExpired(v.status.Deadline) && !s.isCleanup() {
			return true
		}
		for outer := s; outer != nil; outer = outer.parentGroup {
			if v.hasTimer(outer) && isExpired(v.stepState(outer).Until) && timerCanStop(outer, s) {
				return true
			}
		}
		if s.isCleanup() {
			return false
		}
	}
	return false
}

// orderCheck searches for work that must precede one timer or event.
type orderCheck struct {
	ev *evaluator
	// at is the deadline of the timer or the time of the event.
	at job.Time
	// forTimer is set for a timer. An event does not wait for other events, signals or votes.
	forTimer bool
	// waitsForOtherRuns is set if work in other runs can still hold the timer or event. An earlier timer
	// of an ancestor holds it regardless.
	waitsForOtherRuns bool
}

// isHeld reports whether anything must precede the timer or event of step s.
func (c *orderCheck) isHeld(s *step) bool {
	ev := c.ev
	if c.hasEarlierTimer(ev.runView, s) {
		return true
	}
	// The rest is checked in the committed state. An input, result or earlier timer that this
	// transition handles therefore still holds the timer, and the steps that follow it start first.
	if ev.order.committed == nil {
		ev.order.committed = newRunView(ev.def, ev.run, ev.env)
		ev.order.inputs, ev.order.ownerInputs = make(map[job.ID]*runInputs), make(map[job.ID]*runInputs)
	}
	env, isAsync := ev.env.(AsyncEventEnv) // without lag, different runs need no ordering
	c.waitsForOtherRuns = isAsync && env.MayHold(max(c.at, ev.status.ResumedAt))
	v := ev.order.committed
	if c.forTimer && c.hasEarlierTimer(v, s) {
		return true
	}
	held, _ := c.searchChildren(v, s, nil, 1)
	return c.hasPendingInput(v, s) || held || c.isHeldByAncestor(v, s)
}

// isHeldByAncestor continues the search for step s of v in the enclosing runs. It stops at a
// loop with many iterations, because each of them would repeat the same search.
func (c *orderCheck) isHeldByAncestor(v *runView, s *step) bool {
	iterations := int64(1)
	for v.run.Parent != nil && (s == nil || !s.isCleanup()) {
		ref := v.run.Parent
		if v = c.otherRun(v, ref.Run); v == nil || v.status.State.Ended() {
			return false
		}
		if s = v.def.ownStep(ref.Step); s == nil {
			return false
		}
		if st := v.stepState(s); st != nil && st.Loop != nil {
			if iterations *= max(1, st.Loop.Running); iterations > maxOrderedRuns {
				return false
			}
		}
		if c.hasEarlierTimer(v, s) { // without a time limit, because that timer waits only for earlier work
			return true
		}
		if !c.waitsForOtherRuns {
			continue
		}
		var held bool
		held, v = c.searchChildren(v, s, s, 1) // the other items of a loop are not rivals
		isCancelling := v.stepState(s) != nil && v.stepState(s).StopSent == model.StopCancel
		if c.hasPendingInput(v, s) || held || isCancelling || v.status.SignalSync != 0 {
			return true
		}
	}
	return false
}

// searchChildren reports whether a step of v that competes with s has a child run in which
// something must happen first. It ignores the step "except", which may be nil.
//
// iterations is the number of active iterations of the loops that the search has entered, multiplied
// together. The search skips the runs that isHeldByAncestor would not hold. They keep starting new
// work after the deadline, so waiting for them might never end.
//
// Runs advance concurrently, so a result can move from a child to v during the search. The second
// result is a view of v from after the search.
func (c *orderCheck) searchChildren(v *runView, s, except *step, iterations int64) (found bool, current *runView) {
	if !c.waitsForOtherRuns {
		return false, v
	}
	searched, order := false, &c.ev.order
	for _, other := range v.def.steps {
		st := v.stepState(other)
		mayHaveChildren := st != nil && st.State == job.StepRunning && (other.startsRuns() || other.compensatedStep != nil)
		if !mayHaveChildren || other == except || !competes(s, other) || order.runsLeft() == 0 {
			continue
		}
		children := int64(1)
		if st.Loop != nil {
			children = max(1, st.Loop.Running)
		}
		if children > order.runsLeft() || iterations*children > maxOrderedRuns { // even listing the items is costly
			continue
		}
		searched = true
		v.eachChildID(other, func(id job.ID) bool {
			child := c.otherRun(v, id)
			awaitsResume := child != nil && child.status.PausedByParent && !v.isPaused()
			found = c.isUnsettled(child, iterations*children) || awaitsResume || found
			return order.runsLeft() > 0 // continue after a match, so that all waits are checked concurrently
		})
	}
	if searched {
		if r, w := v.env.Run(v.run.ID); r != nil && r.TransitionCount != v.run.TransitionCount {
			v = newRunView(v.def, r, w)
		}
	}
	return found, v
}

// isUnsettled reports whether something must happen first in a child run or its descendants. The
// parent has not received the child's result. child may be nil.
func (c *orderCheck) isUnsettled(child *runView, iterations int64) bool {
	if child == nil || child.run.CreatedAt > c.at {
		return false
	}
	if child.run.TransitionCount == 0 { // its first steps may be waits whose input is already committed
		return c.forTimer && child.status.State == job.RunRunning
	}
	held, child := c.searchChildren(child, nil, nil, iterations)
	return child.status.State.Ended() || c.hasPendingInput(child, nil) || held || child.status.SignalSync != 0 || c.hasEarlierTimer(child, nil)
}

// hasEarlierTimer reports whether v has an earlier timer that competes with s and has yet to fire.
func (c *orderCheck) hasEarlierTimer(v *runView, s *step) bool {
	isEarlier := func(deadline job.Time) bool { return deadline > 0 && deadline < c.at && deadline <= c.ev.now }
	if v.isPaused() {
		return false
	}
	return isEarlier(v.status.Deadline) && (s == nil || timerCanStop(nil, s)) || slices.ContainsFunc(v.def.steps, func(other *step) bool {
		return v.hasTimer(other) && isEarlier(v.stepState(other).Until) && competes(s, other)
	})
}

// hasPendingInput reports whether a waiting step of v may yet receive an event, signal or vote that
// was committed in time for the timer. Event matching can lag for long, so an event wait counts only
// if it competes with s.
func (c *orderCheck) hasPendingInput(v *runView, s *step) (found bool) {
	if !c.forTimer {
		return false
	}
	env, isAsync := v.env.(AsyncEventEnv)
	for _, wait := range v.def.steps {
		switch st := v.stepState(wait); {
		case !v.isWaiting(wait):
		case wait.waitsForUser():
			found = found || c.hasPendingMessage(v, st)
		case !wait.waitsForEvent() || !competes(s, wait):
		case st.PostponedEventAt != 0:
			found = found || st.PostponedEventAt <= c.at
		case isAsync && !env.MayTimeOut(st, c.at):
			found = true
		}
	}
	return found
}

// hasPendingMessage reports whether a signal or vote that was committed in time has yet to reach
// the waiting step st of v.
func (c *orderCheck) hasPendingMessage(v *runView, st *model.RunStep) bool {
	order := &c.ev.order
	if _, isAsync := v.env.(AsyncEventEnv); v.def.isLoopBody() && (c.waitsForOtherRuns || !isAsync) {
		if owner := order.inputsOfOwner(v.env, v.run.Parent.Run); owner != nil && owner.has(inputKey{signal: st.Signal}, c.at) {
			return true
		}
	}
	// Read the run after its owner, which may just have passed the signal on. v may also have only
	// the first part of a large inbox.
	own, ok := order.inputs[v.run.ID]
	if !ok {
		if r, _ := v.env.Run(v.run.ID); r != nil {
			own = newRunInputs(r, r.Inbox)
		}
		order.inputs[v.run.ID] = own
	}
	if own == nil {
		return false
	}
	current := own.run.Step(st.ID)
	return current == nil || current.State != job.StepWaiting || own.has(inputKey{signal: st.Signal}, c.at) || own.has(inputKey{votedStep: st.ID}, c.at)
}

// inputKey identifies either the signals with one name or the votes for one step.
type inputKey struct{ signal, votedStep string }

// runInputs indexes the signals and votes that a run has yet to use.
type runInputs struct {
	run      *model.Run
	earliest map[inputKey]job.Time
}

func newRunInputs(r *model.Run, inbox []model.RunMessage) *runInputs {
	in := &runInputs{run: r, earliest: make(map[inputKey]job.Time)}
	add := func(key inputKey, at job.Time) {
		if !in.has(key, at) {
			in.earliest[key] = at
		}
	}
	for i := range r.Signals {
		add(inputKey{signal: r.Signals[i].Name}, r.Signals[i].At)
	}
	for i := range inbox {
		if m := &inbox[i]; m.Kind == model.RunSignal {
			add(inputKey{signal: m.Name}, m.At)
		} else if m.Kind == model.RunVote {
			add(inputKey{votedStep: m.Step}, m.At)
		}
	}
	return in
}

// has reports whether an input was committed by the given time.
func (in *runInputs) has(key inputKey, by job.Time) bool {
	at, ok := in.earliest[key]
	return ok && at <= by
}

// inputsOfOwner returns the inputs of the run that owns the iterations of the given run. It returns
// nil if the owner has finished or was deleted.
func (o *orderProgress) inputsOfOwner(env Env, id job.ID) *runInputs {
	in, ok := o.ownerInputs[id]
	if !ok {
		switch r, w := env.Run(id); {
		case r == nil:
		case r.LoopStep != "":
			in = o.inputsOfOwner(w, r.Parent.Run)
		case !r.State.Ended():
			in = newRunInputs(r, r.Inbox[:min(len(r.Inbox), maxOrderedMessages)])
		}
		o.ownerInputs[id] = in
	}
	return in
}

// otherRun returns a view of a parent or child of v. It returns nil if the run is unavailable, or if
// the check may not read it.
func (c *orderCheck) otherRun(v *runView, id job.ID) *runView {
	order := &c.ev.order
	if env, isAsync := v.env.(AsyncEventEnv); isAsync && order.runsLeft() > 0 {
		order.runsRead++
		if d, r, w := env.RunWithDefinition(id); r != nil {
			order.bytesRead += r.Msgsize()
			return newRunView(d, r, w)
		}
	}
	return nil
}

// isRunningWithoutStopRequest reports whether s is running, and its work has not been asked to stop.
func (v *runView) isRunningWithoutStopRequest(s *step) bool {
	st := v.stepState(s)
	return st != nil && st.State == job.StepRunning && st.Stopping == 0 && st.StopSent == 0
}
