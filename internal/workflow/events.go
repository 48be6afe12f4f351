package workflow

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A run reads the event feed in order, using a cursor (a position in the feed). The cursor starts
// at the position where the run started. Each step passes the cursor on to the steps that follow
// it.
//
// Only a step that waits for an event moves the cursor. The step searches the feed from the cursor
// onward, and moves the cursor to the event that it receives. If the step times out or fails, it
// moves the cursor to the position where the step started.
//
// Where branches or loop items join, the run continues with the latest of their cursors. Later
// steps therefore do not receive the same events again.

// AsyncEventEnv is an Env in which events reach waiting steps asynchronously, and runs can lag behind
// each other.
type AsyncEventEnv interface {
	Env
	// MayTimeOut reports whether a timer that can stop the waiting step st is allowed to fire. It is
	// called after the timer's deadline has passed. It returns true only if it is certain that no
	// event matched up to the deadline.
	MayTimeOut(st *model.RunStep, deadline job.Time) bool
	// MayHold reports whether work in other runs may still hold a timer with the given deadline, or
	// an event with the given time. It must return false eventually.
	MayHold(at job.Time) bool
	// RunWithDefinition is like Run, but also returns the definition that the run executes. It
	// returns nil if the run or its definition no longer exists.
	RunWithDefinition(id job.ID) (*Definition, *model.Run, Env)
}

func (s *step) waitsForEvent() bool {
	a, ok := s.handler.(*waitStep)
	return ok && a.event != nil
}

// recordStartCursor sets the event cursor of a newly started run to the current end of the event
// feed. It skips loop iterations, which get their cursor from the parent run.
func (ev *evaluator) recordStartCursor() {
	status := ev.status
	isActive := status.State != job.RunPending && !status.State.Ended()
	if isActive && status.EventCursor == nil && ev.def.waitsForEvents && !ev.def.isLoopBody() {
		status.EventCursor = new(model.EventCursor(ev.env.LastEvent()))
	}
}

// laterCursor returns the later of two cursors. It ignores one that is nil.
func laterCursor(a, b *model.EventCursor) *model.EventCursor {
	if a == nil || b != nil && job.EventID(*a).Less(job.EventID(*b)) {
		return b
	}
	return a
}

// eventCursorBefore returns the position in the event feed at which step s starts. It returns nil
// if no step of the run waits for an event.
func (ev *evaluator) eventCursorBefore(s *step) (cursor *model.EventCursor) {
	if !ev.def.waitsForEvents {
		return nil
	}
	for _, need := range s.needs {
		cursor = laterCursor(cursor, ev.eventCursorAfter(need))
	}
	switch group := s.parentGroup; {
	case cursor != nil:
		return cursor
	case group != nil && s.stage() == workStage:
		return ev.stepState(group).EventCursor
	case group != nil && s.stage() == catchStage:
		return laterCursor(ev.stepState(group).EventCursor, ev.latestEventCursor(group.selectedBranches(ev.stepState(group))))
	case group != nil:
		return ev.eventCursorAfter(group)
	case ev.def.isLoopBody():
		return ev.run.RunSpec.EventCursor
	case s.inFinally:
		return laterCursor(ev.status.EventCursor, ev.latestEventCursor(ev.def.mainSteps))
	}
	return ev.status.EventCursor
}

// eventCursorAfter returns the position in the event feed that s passes on to later steps. It
// returns nil if s has not started.
//
// For a group, the position is computed from the nested steps and is not stored. The group's stored
// cursor must keep its initial value, which is needed to retry the group.
func (ev *evaluator) eventCursorAfter(s *step) *model.EventCursor {
	st := ev.stepState(s)
	if st == nil {
		return nil
	}
	nested := laterCursor(ev.latestEventCursor(s.selectedBranches(st)), ev.latestEventCursor(s.catches))
	return laterCursor(st.EventCursor, nested)
}

// latestEventCursor calls eventCursorAfter for each step in the lists, and returns the cursor that
// is furthest ahead in the event feed. It returns nil if there is no cursor.
func (ev *evaluator) latestEventCursor(lists []branch) (cursor *model.EventCursor) {
	if !ev.def.waitsForEvents {
		return nil
	}
	for i := range lists {
		for _, s := range lists[i].steps {
			cursor = laterCursor(cursor, ev.eventCursorAfter(s))
		}
	}
	return cursor
}

// skipEventsBeforeWait is called when a wait step ends without receiving an event. It advances the
// step's event cursor to the feed position at which the wait started. Otherwise, a loop around the
// wait would search an ever longer part of the feed.
//
// The cursor passes the whole log entry that started the wait, because that entry can hold the
// events of earlier emit steps. It must not advance to the current end of the feed. That would
// skip events that arrived after the wait's deadline.
func (ev *evaluator) skipEventsBeforeWait(s *step) {
	if st := ev.mutableStep(s); s.waitsForEvent() && st.WaitStartLogIndex > 0 {
		st.EventCursor = laterCursor(st.EventCursor, &model.EventCursor{Index: st.WaitStartLogIndex, N: math.MaxUint32})
	}
}

// isEventForRace reports whether m carries an event for a step that is waiting inside a race.
func (ev *evaluator) isEventForRace(m *model.RunMessage) bool {
	if m.Kind != model.RunEvent {
		return false
	}
	s := ev.def.ownStep(m.Step)
	return s != nil && ev.isWaiting(s) && s.isInRace()
}

// isInRace reports whether s is inside a race of its own run or iteration.
func (s *step) isInRace() bool {
	for s != nil && !s.isRace {
		s = s.parentGroup
	}
	return s != nil
}

// handleEvent ends a step that is waiting for an event. m carries either the first matching event
// or an error from evaluating the step's event filter.
func (ev *evaluator) handleEvent(m *model.RunMessage) {
	s := ev.def.ownStep(m.Step)
	if s == nil || !s.waitsForEvent() || !ev.isWaiting(s) || ev.stepState(s).PostponedEventAt != 0 || ev.isStoppedByRun(s) {
		return
	}
	switch st := ev.stepState(s); {
	case m.AttemptID != 0 && m.AttemptID != st.AttemptID:
	case m.Error != nil:
		ev.skipEventsBeforeWait(s)
		ev.failWait(s, job.StepFailed, m.Error.Kind, m.Error.Message)
	default:
		at := max(eventTime(m.Payload, st), 1)
		if s.isInRace() && ev.hasPostponedEvent() || ev.isEventHeld(s, at) {
			ev.mutableStep(s).PostponedEventAt = at
			ev.putItem(postponedEventStep(s), 0, model.RunItem{State: job.StepCompleted, Output: m.Payload})
		} else {
			ev.deliverEvent(s, m.Payload)
		}
	}
}

// deliverEvent completes a wait step, and moves its cursor to the event.
func (ev *evaluator) deliverEvent(s *step, event job.JSON) {
	ev.completeWait(s, event)
	if id, err := job.ParseEventID(stringField(event, "id")); err == nil {
		ev.mutableStep(s).EventCursor = new(model.EventCursor(id))
	}
}

// postponedEventStep names the row that holds the postponed event of s. The event does not stay in
// the inbox, where it would block the messages that its timer may be waiting for.
func postponedEventStep(s *step) string { return s.id + ".event" }

func (v *runView) hasPostponedEvent() bool {
	return v.def.waitsForEvents && slices.ContainsFunc(v.stepStates, func(st *model.RunStep) bool { return st != nil && st.PostponedEventAt != 0 })
}

// deliverPostponedEvent delivers the oldest postponed event that is no longer held, and reports
// whether there was one. The caller must advance the steps before it delivers the next event.
func (ev *evaluator) deliverPostponedEvent() bool {
	if !ev.hasPostponedEvent() || ev.signalsUnsettled() || ev.mustYield() {
		return false
	}
	var oldest *step
	var oldestEvent job.JSON
	var oldestID job.EventID
	for _, s := range ev.def.steps {
		st := ev.stepState(s)
		if st == nil || st.PostponedEventAt == 0 || oldest != nil && st.PostponedEventAt > ev.stepState(oldest).PostponedEventAt || ev.isEventHeld(s, st.PostponedEventAt) {
			continue
		}
		row := ev.scanItem(postponedEventStep(s), 0)
		if row == nil { // the read failed, so the transition will be discarded
			return false
		}
		id, _ := job.ParseEventID(stringField(row.Output, "id"))
		if oldest == nil || st.PostponedEventAt < ev.stepState(oldest).PostponedEventAt || id.Less(oldestID) {
			oldest, oldestEvent, oldestID = s, row.Output, id
		}
	}
	if oldest != nil {
		ev.deliverEvent(oldest, oldestEvent)
	}
	return oldest != nil
}

// discardPostponedEvent deletes the postponed event of a step that has ended, if it has one.
func (ev *evaluator) discardPostponedEvent(s *step) {
	if st := ev.mutableStep(s); st.PostponedEventAt != 0 {
		st.PostponedEventAt = 0
		ev.putItem(postponedEventStep(s), 0, model.RunItem{State: job.StepCompleted, Removed: true})
	}
}

// isStoppedByRun reports whether the run has a stop request that applies to s. The request takes
// effect only after the whole inbox has been handled, but a later event must not overtake it.
func (ev *evaluator) isStoppedByRun(s *step) bool {
	for ; s != nil; s = s.parentGroup {
		if s.stage() == finallyStage {
			return false
		}
	}
	return ev.status.State == job.RunStopping && ev.status.StopLevel > 0
}

// eventTime returns the time that orders an event against the timers of the waiting step st. That
// is normally the event's timestamp, or zero if it has none.
//
// An event that is already in the feed when the wait's start is committed never misses the wait's
// own timeout. Its timestamp can still be later than that deadline, because the deadline is
// computed before the transition is committed, and the same transition can emit the event.
func eventTime(event job.JSON, st *model.RunStep) (at job.Time) {
	if at.UnmarshalText([]byte(stringField(event, "time"))) != nil {
		return 0
	}
	if id, err := job.ParseEventID(stringField(event, "id")); err == nil && id.Index <= st.WaitStartLogIndex && st.Until > 0 {
		return min(at, st.Until)
	}
	return at
}

// stringField returns a field of a JSON object, or "" if the field is missing or not a string.
func stringField(object job.JSON, name string) string {
	raw, _ := jsonField(object, name)
	text, _ := decodeJSONString(raw)
	return text
}
