package workflow

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A run handles its messages and its timers in commit order: a timer fires after the messages that were
// committed by its deadline, and before the others. One transition either handles messages or fires the
// timers of one deadline, so the steps advance in between.
//
// Different runs are not ordered. The result of a loop iteration or child run is a message like any other.

// expiredDeadline returns the earliest deadline of a timeout or delay that has passed, or zero. The interval
// before a retry or repetition is not such a timer; advanceAttempt handles it.
func (ev *evaluator) expiredDeadline() job.Time {
	if ev.timersAreStopped() {
		return 0
	}

	deadline := ev.status.Deadline
	for _, s := range ev.def.steps {
		deadline = model.EarlierDeadline(deadline, ev.deadlineOf(s))
	}
	if deadline > ev.now {
		return 0
	}
	return deadline
}

// timersAreStopped reports whether the run is paused, or is an iteration that waits for its owner's reply.
func (v *runView) timersAreStopped() bool { return v.isPaused() || v.status.SignalSync != 0 }

// deadlineOf returns the time at which the timeout or delay of s expires, or zero.
func (v *runView) deadlineOf(s *step) job.Time {
	if st := v.stepState(s); st != nil && (st.State == job.StepRunning || s.isWaitStep()) {
		return st.Until
	}
	return 0
}

// messagesBefore returns how many of the inbox's messages precede the timers with the given deadline. mayFire
// is false if an earlier event may still be on its way to the run, in which case all messages precede them.
func (ev *evaluator) messagesBefore(deadline job.Time) (n int, mayFire bool) {
	mayFire = ev.hasAllEventsUpTo(deadline)
	for i := range ev.run.Inbox {
		m := &ev.run.Inbox[i]
		switch {
		case m.Kind == model.RunEvent:
			if ev.eventTime(m) > deadline { // events arrive in order, so no earlier one is missing
				return i, true
			}
		case m.State == job.StepCancelled && m.At >= deadline:
			// An earlier leader may have fired the timer and cancelled this work, without committing the
			// transition. Unless the timer fires first, a user appears to have cancelled the work.
			return i, true
		case m.At > deadline && mayFire:
			return i, true
		}
	}
	return len(ev.run.Inbox), mayFire
}

// hasAllEventsUpTo reports whether no waiting step can still receive an event from before the deadline.
func (ev *evaluator) hasAllEventsUpTo(deadline job.Time) bool {
	if ev.cluster == nil {
		return true
	}
	hasAll := true
	for _, s := range ev.def.steps {
		if s.waitsForEvent() && ev.isWaiting(s) && !ev.cluster.MayTimeOut(ev.stepState(s), deadline) {
			hasAll = false // continue, so that all waits are checked concurrently
		}
	}
	return hasAll
}

// fireTimers fires the timeouts and delays that have the given deadline.
func (ev *evaluator) fireTimers(deadline job.Time) {
	if status := ev.status; status.Deadline == deadline {
		text := fmt.Sprintf("the run exceeded its timeout of %s", ev.def.Timeout)
		if ev.requestStop(model.StopCancel, text) && status.Outcome == 0 {
			status.Outcome = job.RunTimedOut
			status.Error = &job.RunError{Kind: timeoutErrorKind, Message: text}
		}
	}

	for _, s := range ev.def.steps {
		if ev.deadlineOf(s) != deadline {
			continue
		}
		st := ev.mutableStep(s)
		if st.State == job.StepRunning {
			st.Stopping = job.StepTimedOut
			st.Until = 0
		} else if waiter, ok := s.handler.(waitingHandler); ok {
			waiter.expire(ev, s)
		}
	}
}
