package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// In an EventEnv, an event can reach its wait long after it was committed. Two rules keep that lag
// from deciding between the event and a timer that can stop the wait:
//   - The timer is held until the wait has been checked against every event up to its deadline.
//   - An event that was committed after the deadline is postponed until the timer has fired.
//
// Both rules apply within one run or loop iteration. In this file, a timer is identified by its
// step, and nil means the run's timeout.

// eventProgress is the part of an evaluator's state that orders events and timers.
type eventProgress struct {
	// timerBlockers holds the waits that hold their timers for the rest of the transition. Such a
	// wait has either not been checked yet, or has just received its event. In the second case, the
	// steps that follow the wait get to start before the timer fires.
	timerBlockers []*step
	// cancelledStep is a step whose work was cancelled although the run has no record of requesting
	// that. An earlier leader may have fired a timer that stops the step, so such a timer is not held.
	cancelledStep *step
}

// timerCanStop reports whether a timer competes with step s. That is true of the run's timeout, the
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

// isHeldForEvents reports whether an expired timer must not fire yet. The run is advanced again
// when that may have changed.
func (ev *evaluator) isHeldForEvents(timer *step, deadline job.Time) (held bool) {
	if !ev.def.waitsForEvents {
		return false
	}
	env, isAsync := ev.env.(EventEnv)
	if !isAsync {
		return false
	}
	cancelled := ev.events.cancelledStep
	if cancelled != nil && timerCanStop(timer, cancelled) && (timer == nil || !timer.waitsForEvent()) {
		return false
	}
	for _, s := range ev.def.steps {
		switch {
		case !s.waitsForEvent() || !timerCanStop(timer, s):
		case slices.Contains(ev.events.timerBlockers, s):
			held = true
		case ev.isWaiting(s) && !env.MayTimeOut(ev.state(s), deadline):
			// Remember the answer, so that a later timer cannot fire before this one. The run's
			// timeout is checked first, but may be later than the timers of the steps.
			if held = true; timer != nil {
				ev.events.timerBlockers = append(ev.events.timerBlockers, s)
			}
		}
	}
	return held
}

// isLateEvent reports whether m carries an event that was committed after the deadline of a timer
// that can stop its wait and has yet to fire. handleEvent deals with the wait's own timeout.
func (ev *evaluator) isLateEvent(m *model.RunMessage) bool {
	if m.Kind != model.RunEvent || ev.isPaused() {
		return false
	}
	wait := ev.def.ownStep(m.Step)
	if _, isAsync := ev.env.(EventEnv); !isAsync || wait == nil || !ev.isWaiting(wait) {
		return false
	}
	limit := min(ev.now, eventTime(m.Payload, ev.state(wait))-1)
	precedes := func(timer *step, deadline job.Time) bool {
		return deadline > 0 && deadline <= limit && timerCanStop(timer, wait)
	}
	return precedes(nil, ev.status.Deadline) || slices.ContainsFunc(ev.def.steps, func(s *step) bool {
		return s != wait && ev.hasTimer(s) && precedes(s, ev.state(s).Until)
	})
}

// onlyLateEventsFrom reports whether the inbox holds nothing but late events from index i onward.
func (ev *evaluator) onlyLateEventsFrom(i int) bool {
	for ; i < len(ev.run.Inbox); i++ {
		if !ev.isLateEvent(&ev.run.Inbox[i]) {
			return false
		}
	}
	stored, _ := ev.env.Run(ev.run.ID) // ev.run may have only the first part of a large inbox
	return stored == nil || len(stored.Inbox) <= len(ev.run.Inbox)
}

// isRunningWithoutStopRequest reports whether s is running, and its work has not been asked to stop.
func (v *runView) isRunningWithoutStopRequest(s *step) bool {
	st := v.state(s)
	return st != nil && st.State == job.StepRunning && st.Stopping == 0 && st.StopSent == 0
}
