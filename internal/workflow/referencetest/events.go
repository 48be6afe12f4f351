package referencetest

import (
	"slices"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// feedEvent is a custom event in the feed, which all runs of a program share.
type feedEvent struct {
	eventType, subject string
	data               any
}

// output returns the event as the output of a wait step, in the form that [CanonicalJSON] gives it.
func (e feedEvent) output() any {
	return map[string]any{"type": e.eventType, "data": e.data}
}

func (ec execContext) emit(s *Step) {
	e := feedEvent{eventType: s.EventTypes[0], data: s.Value.eval(ec)}
	if s.Subject != nil {
		e.subject = s.Subject.eval(ec).(string)
	}
	ec.feed = append(ec.feed, e)
	ec.recordEvent(EmitEvent(e.eventType, encode(e.data)))
}

// eventWait is a step that is waiting for an event.
type eventWait struct {
	ec   execContext
	step *Step
	task *task
	// startedAt is the time at which the step started.
	startedAt int64
	// late is set if a slow step of the same race finished in the millisecond in which this step started.
	// An event may then already be in flight to another wait, so this step does not hold that wait back
	// until time has advanced.
	late bool
}

// match returns the feed position after the first event that the step accepts, or zero.
func (w *eventWait) match() int {
	ec, s := w.ec, w.step
	i := slices.IndexFunc(ec.feed[ec.cursor:], func(e feedEvent) bool {
		return slices.Contains(s.EventTypes, e.eventType) && (s.Subject == nil || s.Subject.eval(ec) == e.subject)
	})
	if i < 0 {
		return 0
	}
	return ec.cursor + i + 1
}

// waitForEvent executes a wait step for an event, and sets the cursor of x.
func (ec execContext) waitForEvent(s *Step, x *execution) result {
	w := &eventWait{ec: ec, step: s, task: ec.current, startedAt: ec.now}
	feedAtStart := len(ec.feed)
	race := ec.current.race
	if race != nil {
		w.late = race.slowStepEndedAt == ec.now
		race.waits = append(race.waits, w)
		defer func() {
			race.waits = sliceutil.Remove(race.waits, w)
		}()
	}

	due := ec.timeout(s.Timeout)
	ec.moveToBack()
	hasEvent := func() bool { return w.match() > 0 && !race.holdsBack(w) }
	ec.await(func() bool { return due() || ec.scope.stopped() || hasEvent() })
	defer ec.endSlowStep()

	// A stopped step normally ends without its event. In a loop's iteration, however, the cancellation
	// arrives as a message, which an event can overtake. Both outcomes are then legal.
	mayOvertake := ec.frame.parent != nil && race == nil && w.match() > 0
	overtakesStop := ec.scope.stopped() && mayOvertake && ec.inSomeOrders()
	if ec.scope.stopped() && !overtakesStop {
		return stoppedResult
	}

	if position := w.match(); position > 0 {
		x.cursor = position
		return success(ec.feed[position-1].output())
	}
	x.cursor = feedAtStart
	if s.OnTimeout == "continue" {
		return success(nil)
	}
	return failure(timedOut, "timeout", s)
}

// raceEvents orders the events of a race, including those of the races nested in it. The scheduler
// would otherwise allow every order, including those in which a newer event wins.
type raceEvents struct {
	waits []*eventWait
	// slowStepEndedAt is the last time at which a wait or another slow step of the race finished.
	slowStepEndedAt int64
}

// holdsBack reports whether w has to let another step of the race go first. That is a step that
// takes no time, or a wait with an older event. r is nil outside a race.
func (r *raceEvents) holdsBack(w *eventWait) bool {
	if r == nil {
		return false
	}
	return slices.ContainsFunc(w.ec.tasks, func(t *task) bool {
		if t.race != r {
			return false
		}
		i := slices.IndexFunc(r.waits, func(other *eventWait) bool { return other.task == t })
		isWaitingForEvent := i >= 0
		if !isWaitingForEvent {
			return t.ready()
		}

		other := r.waits[i]
		position := other.match()
		hasOlderEvent := position > 0 && position < w.match()
		startedInTime := !other.late || other.startedAt < w.ec.now
		return other.ec.scope.stopped() || (hasOlderEvent && startedInTime)
	})
}

// isSlow reports whether the events of a race can overtake s, even if s finishes in the millisecond
// in which it starts.
func (s *Step) isSlow() bool {
	return s.copiesNestedSteps() ||
		slices.Contains([]string{"job", "call", "notify", "workflow", "wait", "approval", "delay", "until"}, s.Kind)
}

// beginSlowStep takes the current task out of its race until the returned function is called.
func (ec execContext) beginSlowStep() (end func()) {
	t := ec.current
	race := t.race
	t.race = nil
	return func() {
		t.race = race
		ec.endSlowStep()
	}
}

func (ec execContext) endSlowStep() {
	if race := ec.current.race; race != nil {
		race.slowStepEndedAt = ec.now
	}
}

// maxStepFeedPosition returns the furthest feed position of the steps in the lists.
func (ec execContext) maxStepFeedPosition(lists ...[]*Step) int {
	cursor := ec.cursor
	for _, s := range slices.Concat(lists...) {
		if rec := ec.frame.find(s.ID); rec != nil {
			cursor = max(cursor, rec.cursor)
		}
	}
	return cursor
}

// maxExecutionFeedPosition returns the furthest feed position of the given items, repetitions or attempts.
func (ec execContext) maxExecutionFeedPosition(executions []*execution) int {
	cursor := ec.cursor
	for _, x := range executions {
		cursor = max(cursor, x.cursor)
	}
	return cursor
}
