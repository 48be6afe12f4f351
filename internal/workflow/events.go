package workflow

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A run reads the event feed in order, from the position at which the run started. Each step passes
// a cursor, a position in the feed, to the steps that follow it, and a step that waits for an event
// searches from the cursor that it receives. Only such a step moves the cursor: to the event that
// it received, or, if it timed out or failed, to the position at which it started. Where branches
// or loop items join, the latest cursor continues, so that no later step receives their events.

// EventEnv is an Env in which events reach waiting steps asynchronously.
type EventEnv interface {
	Env
	// MayTimeOut reports whether a waiting step is allowed to time out. It is called after the
	// step's deadline, st.Until, has passed. It returns true only if it is certain that no event
	// matched before the deadline.
	//
	// If MayTimeOut returns false, the step keeps waiting. The Env must then either deliver the
	// event later or advance the run again.
	MayTimeOut(st *model.RunStep) bool
}

func (s *step) waitsForEvent() bool {
	a, ok := s.handler.(*waitStep)
	return ok && a.event != nil
}

// recordStartCursor stores the end of the feed as the position at which the run started. A loop
// iteration receives its cursor from the parent run instead.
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

// eventCursorBefore returns the cursor that s receives when it starts. It returns nil if no step of
// the run waits for an event.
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
		return ev.state(group).EventCursor
	case group != nil && s.stage() == catchStage:
		return laterCursor(ev.state(group).EventCursor, ev.latestEventCursor(group.selectedBranches(ev.state(group))))
	case group != nil:
		return ev.eventCursorAfter(group)
	case ev.def.isLoopBody():
		return ev.run.RunSpec.EventCursor
	case s.inFinally:
		return laterCursor(ev.status.EventCursor, ev.latestEventCursor(ev.def.mainSteps))
	}
	return ev.status.EventCursor
}

// eventCursorAfter returns the cursor that s passes on, or nil if s has not started. The result for
// a group is not stored, because a retry needs the cursor that the group received.
func (ev *evaluator) eventCursorAfter(s *step) *model.EventCursor {
	st := ev.state(s)
	if st == nil {
		return nil
	}
	nested := laterCursor(ev.latestEventCursor(s.selectedBranches(st)), ev.latestEventCursor(s.catches))
	return laterCursor(st.EventCursor, nested)
}

// latestEventCursor returns the latest cursor that a step in the lists passes on, or nil.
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

// skipEventsBeforeWait moves the cursor of a wait that ends without an event to the position at
// which the wait started. Without this, a loop around the wait would search an ever longer part of
// the feed. The current end of the feed would be too late, because events can follow the deadline.
func (ev *evaluator) skipEventsBeforeWait(s *step) {
	if st := ev.mutableStep(s); s.waitsForEvent() && st.WaitStartLogIndex > 0 {
		st.EventCursor = laterCursor(st.EventCursor, &model.EventCursor{Index: st.WaitStartLogIndex - 1, N: math.MaxUint32})
	}
}

// handleEvent ends a step that is waiting for an event. m carries either the first matching event
// or an error from evaluating the step's event filter.
func (ev *evaluator) handleEvent(m *model.RunMessage) {
	s := ev.def.ownStep(m.Step)
	if s == nil || !s.waitsForEvent() || !ev.isWaiting(s) {
		return
	}
	switch st := ev.state(s); {
	case m.AttemptID != 0 && m.AttemptID != st.AttemptID:
	case m.Error != nil:
		ev.skipEventsBeforeWait(s)
		ev.failWait(s, job.StepFailed, m.Error.Kind, m.Error.Message)
	case !ev.isPaused() && st.Until > 0 && st.Until <= ev.now && eventTime(m.Payload) > st.Until:
		s.handler.(*waitStep).timeOut(ev, s) //nolint:forcetypeassert // checked by waitsForEvent
	default:
		ev.completeWait(s, m.Payload)
		if id, err := job.ParseEventID(stringField(m.Payload, "id")); err == nil {
			ev.mutableStep(s).EventCursor = new(model.EventCursor(id))
		}
	}
}

// eventTime returns the timestamp of an event, or zero if it has none.
func eventTime(event job.JSON) (at job.Time) {
	if at.UnmarshalText([]byte(stringField(event, "time"))) != nil {
		return 0
	}
	return at
}

// stringField returns a field of a JSON object, or "" if the field is missing or not a string.
func stringField(object job.JSON, name string) string {
	raw, _ := fieldOf(object, name)
	text, _ := decodeJSONString(raw)
	return text
}
