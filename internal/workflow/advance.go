package workflow

import (
	"cmp"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// StateVersion is the version of the state that the engine stores in a run. Increase it if the
// engine would misinterpret state that an earlier build stored. Advance records the version in each
// run. Callers must not pass Advance a run that has a different version recorded.
const StateVersion = 1

// Advance computes the next transition of a run. Call it when the run starts, receives a message or
// reaches its WakeAt time. Call [Terminate] first, because Advance does not handle terminations.
//
// Advance consumes the messages in the run's inbox, even messages that have no effect. If Advance
// reaches its work limit, it leaves the remaining messages for the next transition.
//
// An expired timer may be unable to fire yet, because the leader is still searching the event feed for an
// event that precedes the deadline. The run then remains due even if the transition changes nothing, and the
// caller must call Advance again later.
func Advance(d *Definition, r *model.Run, env Env) *Transition {
	return AdvanceUpTo(d, r, env, MaxStartsPerTransition)
}

// AdvanceUpTo is like Advance, but takes the maximum number of jobs and child runs to start. The
// remaining steps and loop items wait for the next transition. If the maximum is zero, nothing
// starts.
func AdvanceUpTo(d *Definition, r *model.Run, env Env, maxStarts int) *Transition {
	ev := newEvaluator(d, r, env, env.Now(), maxStarts)
	defer ev.largeWork.close()
	ev.status.StateVersion = StateVersion

	if r.Phase == model.RunPhaseNew && r.State == job.RunRunning {
		ev.startRun()
	}
	ev.consumeInbox()

	// A new phase or a delivered signal can let more steps advance in the same transition.
	for again := true; again; {
		phase := ev.status.Phase
		ev.advanceSteps()
		ev.startRequestedRollback()
		again = phase != ev.status.Phase || ev.offerSignals()
	}

	ev.finishSignalExchange()
	ev.forwardPause()
	ev.setWakeTime()
	return ev.finishTransition()
}

// consumeInbox handles the messages in the run's inbox. It never starts a step.
//
// If a timer is ready to fire, it handles only the messages that precede the timer. Once none of those are
// left, it fires the timer instead. The other messages wait for the next transition; see timers.go.
func (ev *evaluator) consumeInbox() {
	count := len(ev.run.Inbox)
	if deadline := ev.expiredDeadline(); deadline != 0 {
		var mayFire bool
		count, mayFire = ev.messagesBefore(deadline)
		if count == 0 && mayFire {
			ev.fireTimers(deadline)
		}
	}

	count = ev.handleMessages(ev.run.Inbox[:count])
	if count < len(ev.run.Inbox) {
		ev.transition.ConsumedMessageCount = count
		ev.needsNextTransition = true
	}
}

// startRun moves the run to the running state and sets its deadline.
func (ev *evaluator) startRun() {
	ev.openRun(model.OnRunStarted)
	ev.status.StartedAt = cmp.Or(ev.status.StartedAt, ev.now)
	if ev.def.Timeout > 0 {
		ev.status.Deadline = ev.timerAfter(ev.def.Timeout)
	}
}

// advanceSteps performs the work of the run's current phase, and may move the run to the next one.
func (ev *evaluator) advanceSteps() {
	ev.recordStartCursor()
	// Propagate the results of finished steps before starting any step. Otherwise, a step could
	// start in one part of the run although a failure in another part should prevent it.
	ev.advanceWithoutStarting()

	ev.startsEnabled = !ev.isPaused()
	switch ev.status.Phase {
	case model.RunPhaseRunning, model.RunPhaseStopping:
		ev.advanceMainSteps()
	case model.RunPhaseRecovering:
		ev.advanceRecovery()
	case model.RunPhaseCompensating:
		ev.advanceRollback()
	case model.RunPhaseFinishing:
		ev.advanceFinallySteps()
	default:
	}
	ev.startsEnabled = false
}

// isFinishDeferred reports whether the run must stay open although its steps have finished. A paused run
// finishes only after it is resumed. A loop iteration behaves like a group of steps, so it can finish during a
// pause, but it must first return its unused signals to the run that holds them.
func (ev *evaluator) isFinishDeferred() bool {
	if ev.def.isLoopBody() {
		return ev.signalsUnsettled()
	}
	return ev.isPaused()
}

// advanceWithoutStarting advances the steps of the current phase as far as possible without starting anything.
func (ev *evaluator) advanceWithoutStarting() {
	switch ev.status.Phase {
	case model.RunPhaseRunning, model.RunPhaseStopping:
		ev.advanceLists(ev.def.mainSteps, ev.runStopRequest())
	case model.RunPhaseFinishing:
		ev.advanceLists(ev.def.finallySteps, stopRequest{})
	default:
	}
}

func (ev *evaluator) runStopRequest() stopRequest {
	return stopRequest{level: ev.status.StopLevel, reason: ev.status.StopReason}
}

// advanceMainSteps advances the workflow's "steps" list, and decides the run's outcome.
func (ev *evaluator) advanceMainSteps() {
	status := ev.status
	list := ev.advanceLists(ev.def.mainSteps, ev.runStopRequest())
	failureIsFinal := !list.open || ev.def.root.onFailure != continueOnFailure
	// With "on_failure: continue", a failure decides the outcome only after the other steps have finished.
	if list.failure != nil && status.Outcome == 0 && failureIsFinal {
		status.AdvancePhase(model.OnRunStopped)
		status.Outcome = job.RunFailed
		status.Error = list.failure.Error
	}
	if list.open || ev.isFinishDeferred() {
		return
	}

	switch {
	case status.Outcome == job.RunFailed && list.hasFailedRollback():
		// A failed rollback needs an operator's attention, so it replaces the error of an earlier failure.
		status.Error = list.failure.Error
	case status.Outcome != 0: // a failure or a stop request has already decided it
	case list.stopped && list.exit == nil: // only a loop iteration gets here; other stopped runs have an outcome
		status.Outcome = job.RunCancelled
	case ev.mustYield(): // computing the output can take most of a transition's budget
		ev.needsNextTransition = true
		return
	default:
		ev.completeMainSteps(list.exit)
	}

	status.Deadline = 0
	if ev.def.isLoopBody() {
		status.EventCursor = ev.latestEventCursor(ev.def.mainSteps)
	} else if status.Outcome != job.RunCompleted && ev.rollsBackOnFailure() {
		status.RollbackRule = model.RollbackByPolicy // if a user requested this rollback, the request is now served
		status.AdvancePhase(model.OnRollbackDue)
		return
	}
	ev.endWork()
}

// rollsBackOnFailure reports whether the run compensates its steps if it does not complete, either because a
// user has requested that or because the workflow has "on_failure: compensate".
func (v *runView) rollsBackOnFailure() bool {
	rule := v.status.RollbackRule
	return rule == model.RollbackAlways || rule == model.RollbackByPolicy && v.def.onFailure == compensateOnFailure
}

// endWork moves the run on to the workflow's finally steps.
func (ev *evaluator) endWork() {
	ev.status.AdvancePhase(model.OnWorkEnded)
	ev.reportIncompleteRollback()
}

// completeMainSteps computes the output of a run whose main steps have succeeded. exit is the step
// that ended the run early, or nil.
func (ev *evaluator) completeMainSteps(exit *step) {
	status := ev.status
	var output job.JSON
	var evalErr *evalError
	switch {
	case exit != nil:
		output, evalErr = ev.outputOf(exit)
		if ev.def.isLoopBody() {
			status.Flags |= model.SucceededEarly
		}
	case ev.def.outputTemplate != nil:
		output, evalErr = ev.def.outputTemplate.renderLarge(ev.scopeFor(nil))
		if evalErr != nil {
			status.Outcome = job.RunFailed
			status.Error = evalErr.runError(nil, "cannot compute the run's output: ")
			return
		}
	default:
		output, evalErr = ev.listOutput(&ev.def.mainSteps[0])
	}

	if full := ev.checkOutputStorage(output); full != nil {
		status.Outcome = job.RunFailed
		status.Error = full.runError(nil, "cannot store the run's output: ")
		return
	}

	status.Outcome = job.RunCompleted
	status.OutputOmitted = evalErr != nil || !outputWithinLimits(output)
	// A null output is normally not stored. A loop iteration must store it, because the enclosing
	// step list distinguishes a null output from a missing output.
	if !status.OutputOmitted && (ev.def.isLoopBody() || string(output) != "null") {
		status.Output = output
	}

	// Move a large output to a separate row while the "finally" steps run. The run's status is
	// written to the log in every transition, so it should stay small. advanceFinallySteps moves
	// the output back.
	hasFinallySteps := len(ev.def.finallySteps[0].steps) > 0
	if hasFinallySteps && (status.OutputOmitted || len(status.Output) > largeValueBytes) {
		ev.putItem(runOutputRowStep, 0, model.RunItem{
			State:         job.StepCompleted,
			Output:        status.Output,
			OutputOmitted: status.OutputOmitted,
		})
		status.Output = nil
		status.OutputOmitted = true
	}
}

// advanceFinallySteps advances the workflow's "finally" list, and ends the run after it.
func (ev *evaluator) advanceFinallySteps() {
	list := ev.advanceLists(ev.def.finallySteps, stopRequest{})
	if list.open || ev.isFinishDeferred() {
		return
	}

	status := ev.status
	if list.failure != nil && status.Outcome == job.RunCompleted {
		status.Outcome = job.RunFailed
		status.Error = list.failure.Error
		status.Output = nil
		status.OutputOmitted = false
	}

	// Restore the output that completeMainSteps moved to a separate row.
	if status.OutputOmitted && len(ev.def.finallySteps[0].steps) > 0 && status.Outcome == job.RunCompleted {
		if row := ev.item(runOutputRowStep, 0); row != nil {
			status.Output = row.Output
			status.OutputOmitted = row.OutputOmitted
		}
	}

	ev.reportIncompleteRollback()
	ev.endRun(status.Outcome)
}

// endRun moves the run to a terminal state.
func (ev *evaluator) endRun(state job.RunState) {
	status := ev.status
	status.End(state, ev.now)
	// The flags summarize the run for its parent and for a retry. A run that was reopened still has those from the
	// last time that it ended, so compute them again.
	status.Flags &^= model.HasUncompensatedWork | model.RolledBack | model.RollbackIncomplete
	status.Flags |= ev.rollbackFlags()
	status.Flags &^= workFlags
	status.Flags |= ev.unreversedWork()
	if status.OutcomeBeforeRollback != 0 || ev.latestIncompleteRollback(math.MaxInt) != nil {
		status.Flags |= model.RollbackIncomplete
	}
	ev.noteLostAgent()

	// An unsuccessful run keeps its signals for a retry, and a loop iteration returns them.
	if state == job.RunCompleted && !ev.def.isLoopBody() {
		status.Signals = nil
	}
	ev.transition.RunEnded = true
}

// setWakeTime sets WakeAt to the time at which the run must advance even if it receives no message.
// Zero means that no timer is set.
func (ev *evaluator) setWakeTime() {
	status := ev.status
	status.WakeAt = 0
	switch {
	case status.State.Ended() || status.State == job.RunPending:
	case ev.needsNextTransition:
		status.WakeAt = model.WakeImmediately
	case !ev.timersAreStopped():
		status.WakeAt = status.Deadline
		for _, st := range ev.stepStates {
			if st != nil {
				status.WakeAt = model.EarlierDeadline(status.WakeAt, st.Until)
			}
		}
	}
}

// handleMessages handles some or all of the messages, and returns how many.
func (ev *evaluator) handleMessages(messages []model.RunMessage) int {
	// A pending or finished run handles all of them, because the last may be the one that starts or reopens it.
	mayYield := ev.run.State != job.RunPending && !ev.run.State.Ended()
	stopsPropagated, raceHasEvent := false, false
	for i := range messages {
		m := &messages[i]

		// The waits of a race receive one event per transition. The steps that follow a wait can
		// then finish its branch before a newer event finishes another branch.
		isRaceEvent := ev.isEventForRace(m)
		mustWait := ev.transitionBudget.Used() >= yieldAfterCost || isRaceEvent && raceHasEvent
		if i > 0 && mayYield && mustWait { // handling at least one message guarantees progress
			return i
		}
		raceHasEvent = raceHasEvent || isRaceEvent

		// An earlier leader may have cancelled jobs because of the preceding messages, and then failed to commit that
		// transition. This message may report such a job. Work out first which steps must stop, so that the job counts
		// as stopped by the run. Otherwise a user would appear to have cancelled it.
		if !stopsPropagated && m.State == job.StepCancelled {
			ev.advanceWithoutStarting()
			stopsPropagated = true
		}
		ev.handleMessage(m)
	}
	return len(messages)
}
