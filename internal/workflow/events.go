package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A step that waits for an event must also see the events that earlier steps caused, even if they
// occurred before the wait started. Each step therefore passes a cursor, a position in the event
// feed, to the steps that follow it. A wait step searches the feed from the cursor that it
// receives.
//   - A step that does work, such as a job, passes the position at which it started.
//   - A step that waits passes the position at which it finished.
//   - Any other step passes on the cursor that it received.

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

// causesEvents reports whether s does work that can cause events. If so, a following wait step
// searches the feed from the position at which s started.
func (s *step) causesEvents() bool {
	if body := s.body(); body != nil {
		return s.loop != nil && !body.waitsForEvents
	}
	return s.kind == "job" || s.kind == "workflow" || s.kind == "emit" || s.runsOnLeader()
}

// currentEventCursor returns the end of the feed, or nil if the workflow waits for no events.
func (ev *evaluator) currentEventCursor() *model.EventCursor {
	if !ev.def.root.waitsForEvents {
		return nil
	}
	return new(model.EventCursor(ev.env.LastEvent()))
}

// cursorLess reports whether both cursors are set and a comes before b.
func cursorLess(a, b *model.EventCursor) bool {
	return a != nil && b != nil && job.EventID(*a).Less(job.EventID(*b))
}

// earlierCursor returns the earlier of two cursors. It ignores one that is nil.
func earlierCursor(a, b *model.EventCursor) *model.EventCursor {
	if a == nil || cursorLess(b, a) {
		return b
	}
	return a
}

// eventCursorBefore returns the event cursor that s receives when it starts. This is the earliest
// cursor among its dependencies. A step without dependencies gets the cursor of its enclosing group
// or iteration, or else the current end of the feed.
func (ev *evaluator) eventCursorBefore(s *step) (cursor *model.EventCursor) {
	for _, need := range s.needs {
		cursor = earlierCursor(cursor, ev.state(need).EventCursor)
	}
	switch {
	case cursor != nil:
		return cursor
	case s.parentGroup != nil:
		return ev.state(s.parentGroup).EventCursor
	case ev.def.isLoopBody():
		return ev.run.RunSpec.EventCursor
	}
	return ev.currentEventCursor()
}

// eventCursorAfter returns the event cursor to pass on after the lists have finished. This is the
// earliest cursor among their last steps, which are the started steps that no other started step
// depends on. If no step has started, it returns the "received" argument.
func (ev *evaluator) eventCursorAfter(lists []branch, received *model.EventCursor) (cursor *model.EventCursor) {
	if !ev.def.root.waitsForEvents {
		return nil
	}
	hasSuccessor := make(map[*step]bool)
	for i := range lists {
		for _, s := range slices.Backward(lists[i].stepsInNeedsOrder) {
			st := ev.state(s)
			if st == nil || st.EventCursor == nil {
				continue
			}
			if !hasSuccessor[s] {
				cursor = earlierCursor(cursor, st.EventCursor)
			}
			for _, need := range s.needs {
				hasSuccessor[need] = true
			}
		}
	}
	if cursor == nil {
		return received
	}
	return cursor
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
