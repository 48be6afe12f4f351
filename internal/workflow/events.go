package workflow

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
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

func (s *step) waitsForEvent() bool {
	wait, ok := s.handler.(*waitStep)
	return ok && wait.event != nil
}

// recordStartCursor sets the event cursor of a newly started run to the current end of the event
// feed. It skips loop iterations, which get their cursor from the parent run.
func (ev *evaluator) recordStartCursor() {
	status := ev.status
	isActive := status.State != job.RunPending && !status.State.Ended()
	needsCursor := ev.def.waitsForEvents && !ev.def.isLoopBody()
	if needsCursor && isActive && status.EventCursor == nil {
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

// eventCursorBefore returns the position in the event feed at which step s starts. It returns nil if no step
// of the run waits for an event.
//
// A step continues from the steps that it needs. The first step of a list has none, and continues from
// whatever ran before that list: the start of its group or run, the failed work for a catch handler, or all of
// the work for finally steps.
func (ev *evaluator) eventCursorBefore(s *step) (cursor *model.EventCursor) {
	if !ev.def.waitsForEvents {
		return nil
	}
	for _, need := range s.needs {
		cursor = laterCursor(cursor, ev.eventCursorAfter(need))
	}

	group := s.parentGroup
	switch {
	case cursor != nil:
		return cursor
	case group != nil && s.stage() == workStage:
		return ev.stepState(group).EventCursor
	case group != nil && s.stage() == catchStage:
		st := ev.stepState(group)
		return laterCursor(st.EventCursor, ev.latestEventCursor(group.selectedBranches(st)))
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
	st := ev.mutableStep(s)
	if s.waitsForEvent() && st.WaitStartLogIndex > 0 {
		st.EventCursor = laterCursor(st.EventCursor, &model.EventCursor{Index: st.WaitStartLogIndex, N: math.MaxUint32})
	}
}

// isEventForRace reports whether m carries an event for a step that is waiting inside a race.
func (ev *evaluator) isEventForRace(m *model.RunMessage) bool {
	return m.Kind == model.RunEvent && ev.waitingStepFor(m).isInRace()
}

// isInRace reports whether s, which may be nil, is inside a race of its own run or iteration.
func (s *step) isInRace() bool {
	for s != nil && !s.isRace {
		s = s.parentGroup
	}
	return s != nil
}

// handleEvent ends a step that is waiting for an event. m carries either the first matching event
// or an error from evaluating the step's event filter.
func (ev *evaluator) handleEvent(m *model.RunMessage) {
	s := ev.waitingStepFor(m)
	if s == nil || !s.waitsForEvent() || ev.isStoppedByRun(s) {
		return
	}
	if m.Error != nil {
		ev.skipEventsBeforeWait(s)
		ev.failWait(s, job.StepFailed, m.Error.Kind, m.Error.Message)
		return
	}

	ev.completeStep(s, m.Payload)
	if id, err := job.ParseEventID(stringField(m.Payload, "id")); err == nil {
		ev.mutableStep(s).EventCursor = new(model.EventCursor(id))
	}
}

// isStoppedByRun reports whether the run has a stop request that applies to s. The request takes
// effect only after the whole inbox has been handled, but a later event must not overtake it.
func (ev *evaluator) isStoppedByRun(s *step) bool {
	return !s.isInStepFinally() && ev.status.Phase == model.RunPhaseStopping && ev.status.StopLevel > 0
}

// eventTime returns the time that orders the event in m against the run's timers. That
// is normally the event's timestamp, or zero if it has none.
//
// An event that is already in the feed when the wait's start is committed never misses the wait's
// own timeout. Its timestamp can still be later than that deadline, because the deadline is
// computed before the transition is committed, and the same transition can emit the event.
func (v *runView) eventTime(m *model.RunMessage) (timestamp job.Time) {
	s := v.waitingStepFor(m)
	if s == nil || timestamp.UnmarshalText([]byte(stringField(m.Payload, "time"))) != nil {
		return 0
	}

	st := v.stepState(s)
	id, err := job.ParseEventID(stringField(m.Payload, "id"))
	precedesWait := err == nil && id.Index <= st.WaitStartLogIndex
	if precedesWait && st.Until > 0 {
		return min(timestamp, st.Until)
	}
	return timestamp
}

// stringField returns a field of a JSON object, or "" if the field is missing or not a string.
func stringField(object job.JSON, name string) string {
	raw, _ := jsonscan.Field(object, name)
	text, _ := decodeJSONString(raw)
	return text
}

// waitingStepFor returns the step to which an event or vote is addressed, or nil if that attempt no longer waits.
func (v *runView) waitingStepFor(m *model.RunMessage) *step {
	if s := v.def.ownStep(m.Step); s != nil && v.isWaiting(s) && isForAttempt(m, v.stepState(s)) {
		return s
	}
	return nil
}

// isForAttempt reports whether m names the current attempt of a step, or none.
func isForAttempt(m *model.RunMessage, st *model.RunStep) bool {
	return m.AttemptID == 0 || m.AttemptID == st.AttemptID
}
