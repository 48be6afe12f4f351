package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// The functions in this file walk the tree of steps. The same code advances a whole run, a group
// and one iteration of a loop, so a step behaves the same at any depth.
//
// A stop request is not stored with the steps that it affects. Instead, each transition derives it
// again from the stored results and passes it down the tree.

// stopRequest tells a list or step to stop. The zero value means that it should continue.
type stopRequest struct {
	level model.StopLevel
	// reason is stored in the stopped steps and sent to their jobs and child runs. It must not
	// contain user-supplied text, because every descendant stores a copy.
	reason string
}

// atLeast returns r raised to the given stop level, with the given reason. If r's level is already
// that high, it returns r unchanged.
func (r stopRequest) atLeast(level model.StopLevel, reason string) stopRequest {
	if level > r.level {
		return stopRequest{level: level, reason: reason}
	}
	return r
}

// escalateAfter returns the stop request for the list that contains step s, taking into account the step's
// state st. The result is normally r. It is raised to a stronger request in two cases:
//   - If a succeed step in s ended the run, the list is cancelled.
//   - If s failed and s.failureDrains is true, the list is drained.
func (r stopRequest) escalateAfter(s *step, st *model.RunStep) stopRequest {
	switch {
	case st == nil:
	case succeededEarly(st):
		return r.atLeast(model.StopCancel, "a succeed step ended the run")
	case s.hasFailed(st) && s.failureDrains(st.Error):
		return r.atLeast(model.StopDrain, "step "+s.id+" failed")
	}
	return r
}

// hasFailed reports whether s has failed in a way that also fails the list of steps that contains
// s. A step that was stopped does not count. Nor does a step that has continueOnError set, unless a
// child's rollback failed.
func (s *step) hasFailed(st *model.RunStep) bool {
	ignored := wasStopped(st.State, st.Error) || s.continueOnError && !isFailedRollback(st.Error)
	return st.State.Unsuccessful() && !ignored
}

// failureDrains reports whether the failure e of s drains the list that contains s. Draining
// starts no new steps and cancels waiting steps, but lets running work finish. If s is a loop, the
// result also decides whether its running iterations are drained when it fails.
func (s *step) failureDrains(e *job.RunError) bool {
	return !s.inFinally && (s.definition.root.onFailure != continueOnFailure || isFailedRollback(e))
}

func succeededEarly(st *model.RunStep) bool {
	return st.State == job.StepCompleted && st.Flags.Has(model.SucceededEarly)
}

// stepListSummary summarizes the steps of one or more lists.
type stepListSummary struct {
	// open is set if a step is in progress or can still start.
	open bool
	// stopped is set if a step was stopped or has not started.
	stopped bool
	// The failure field is the step whose error the lists report; see takesPrecedence. The exit field
	// is the first step that ended the run early. Such a step is a succeed step, or contains one.
	failure *model.RunStep
	exit    *step
	// lastEndOrder is the EndOrder of the step that finished last.
	lastEndOrder int
}

func (l stepListSummary) hasFailedRollback() bool {
	return l.failure != nil && isFailedRollback(l.failure.Error)
}

// takesPrecedence reports whether the error of the failed step st is reported instead of the error of
// other, which may be nil. A failed rollback comes first, and otherwise the earlier failure does.
func takesPrecedence(st, other *model.RunStep) bool {
	switch {
	case other == nil:
		return true
	case isFailedRollback(st.Error) != isFailedRollback(other.Error):
		return isFailedRollback(st.Error)
	}
	return st.EndOrder < other.EndOrder
}

// advanceLists advances one list of steps, or all the branches of a parallel step. If a step stops
// one of the lists, the other lists stop too.
func (ev *evaluator) advanceLists(lists []branch, stop stopRequest) stepListSummary {
	for i := range lists {
		for _, s := range lists[i].steps {
			stop = stop.escalateAfter(s, ev.stepState(s))
		}
	}

	// A step's result, such as a failure, can require the other steps to stop. Some of those steps
	// were already visited in this pass, so make another pass to stop them too.
	for again := true; again; {
		level := stop.level
		for i := range lists {
			for _, s := range lists[i].stepsInNeedsOrder {
				ev.advanceStep(s, stop)
				stop = stop.escalateAfter(s, ev.stepState(s))
			}
		}
		again = stop.level > level
	}
	return ev.summarizeLists(lists, stop)
}

func (v *runView) summarizeLists(lists []branch, stop stopRequest) (status stepListSummary) {
	for i := range lists {
		for _, s := range lists[i].steps {
			st := v.stepState(s)
			switch {
			case st == nil: // the step can still start, unless the list is stopping
				status.open = status.open || stop.level == 0
				status.stopped = true
				continue
			case !st.State.Ended():
				status.open = true
			case wasStopped(st.State, st.Error):
				status.stopped = true
			case s.hasFailed(st) && takesPrecedence(st, status.failure):
				status.failure = st
			case succeededEarly(st) && (status.exit == nil || st.EndOrder < v.stepState(status.exit).EndOrder):
				status.exit = s
			}
			status.lastEndOrder = max(status.lastEndOrder, st.EndOrder)
		}
	}
	return status
}

// advanceStep starts, advances or stops one step.
func (ev *evaluator) advanceStep(s *step, stop stopRequest) {
	if ev.stepState(s) == nil && stop.level == 0 {
		ev.startIfReady(s)
	}
	if ev.stepState(s) == nil {
		return
	}

	// A step goes through up to three stages: its work, a catch handler and its finally steps. Each can end at
	// once and lead to the next, so read the state again before each.
	if st := ev.stepState(s); !st.State.Ended() && !st.InHandler() {
		ev.advanceAttempt(s, ev.noteStop(s, stop))
	}
	if st := ev.stepState(s); !st.State.Ended() && st.Catch > 0 && st.Outcome == 0 {
		ev.advanceGroup(s, s.catches[st.Catch-1:st.Catch], ev.noteStop(s, stop))
	}
	if st := ev.stepState(s); !st.State.Ended() && st.Outcome != 0 {
		ev.advanceStepFinally(s)
	}
}

// noteStop returns the stop request that applies to step s. This is normally the request that was
// passed in. If the step's own timeout has expired, noteStop returns a cancellation instead.
//
// If the request that was passed in cancels a running step, noteStop also marks the step as being
// cancelled and clears its timeout.
func (ev *evaluator) noteStop(s *step, stop stopRequest) stopRequest {
	st := ev.stepState(s)
	switch {
	case st.Stopping == job.StepTimedOut:
		return stopRequest{level: model.StopCancel, reason: s.timeoutMessage()}
	case stop.level == model.StopCancel && st.State == job.StepRunning && st.Stopping == 0:
		st = ev.mutableStep(s)
		st.Stopping = job.StepCancelled
		st.Until = 0
	}
	return stop
}

// startIfReady starts or skips a step that has not started, provided that its dependencies have
// finished.
func (ev *evaluator) startIfReady(s *step) {
	for _, need := range s.needs {
		if !ev.stateOf(need).Ended() {
			return
		}
	}
	for _, need := range s.needs {
		st := ev.stepState(need)
		// A skipped step has an error only if a failure caused the skip, which then spreads to its dependents.
		blocked := need.hasFailed(st) || st.State == job.StepSkipped && st.Error != nil
		if blocked && s.skipsAfterFailure() {
			outcome := describeState(st.State)
			ev.mutableStep(s).EventCursor = ev.eventCursorBefore(s)
			ev.skipStep(s, "the step depends on "+need.id+", which "+outcome, &job.RunError{
				Step:    st.Error.Step,
				Kind:    "needs",
				Message: "step \"" + need.id + "\" " + outcome,
			})
			return
		}
	}

	if !ev.mayStart() && !ev.joinsStartedWaits(s) {
		return
	}
	ev.mutableStep(s).EventCursor = ev.eventCursorBefore(s)
	holds, evalErr := s.condition.evalBool(ev.scopeFor(s))
	switch {
	case evalErr != nil:
		ev.failStep(s, job.StepFailed, evalErr.runError(s, "if: "))
	case holds:
		ev.startAttempt(s)
	default:
		ev.skipStep(s, "the step's condition is false: "+s.condition.shortText(), nil)
	}
}

func describeState(state job.RunStepState) string {
	switch state {
	case job.StepSkipped:
		return "was skipped"
	case job.StepCancelled:
		return "was cancelled"
	case job.StepTimedOut:
		return "timed out"
	default:
		return "failed"
	}
}

// advanceAttempt advances the main work of a step that has started. It is not used while the step
// runs a catch handler or its finally steps.
func (ev *evaluator) advanceAttempt(s *step, stop stopRequest) {
	st := ev.stepState(s)
	switch {
	case st.State == job.StepWaiting && stop.level > 0:
		ev.abandonSignal(s)
		ev.endStep(s, job.StepCancelled, stoppedError(s, stop.reason))
	case st.State == job.StepWaiting:
		if !s.isWaitStep() && st.Until <= ev.now && ev.mayStart() { // a retry or repetition is due
			ev.startAttempt(s)
		}
	case s.isRace:
		ev.advanceRace(s, stop)
	case len(s.branches) > 0:
		ev.advanceGroup(s, s.selectedBranches(st), stop)
	case s.runsPerAgent():
		ev.advanceRollout(s, stop)
	case s.loop != nil:
		ev.advanceLoop(s, stop)
	default:
		ev.stopWork(s, stop)
	}
}

// selectedBranches returns the one branch that s has selected, such as the case of a switch or the
// winner of a race. If s has not selected a branch, it returns all branches.
func (s *step) selectedBranches(st *model.RunStep) []branch {
	if st.Branch > 0 {
		return s.branches[st.Branch-1 : st.Branch]
	}
	return s.branches
}

// advanceGroup advances the given lists of steps, which are nested in s. When they have all
// finished, it ends s.
func (ev *evaluator) advanceGroup(s *step, lists []branch, stop stopRequest) {
	status := ev.advanceLists(lists, stop)
	if !status.open {
		ev.endGroup(s, status, stop)
	}
}

// advanceRace advances the branches of a race until one finishes, and then cancels the others.
func (ev *evaluator) advanceRace(s *step, stop stopRequest) {
	if ev.stepState(s).Branch == 0 {
		winner, open := ev.findWinner(s, stop)
		if winner == 0 {
			if !open {
				ev.endGroup(s, stepListSummary{stopped: true}, stop)
			}
			return
		}
		ev.mutableStep(s).Branch = winner
	}

	winner := s.selectedBranches(ev.stepState(s))
	lost := stop.atLeast(model.StopCancel, "branch "+winner[0].name+" of "+s.id+" finished first")
	result := ev.summarizeLists(winner, lost)
	open := false

	for i := range s.branches {
		status := ev.advanceLists(s.branches[i:i+1], lost)
		// The winner decides the result, but the race stays open until every branch has stopped.
		open = open || status.open
		result.lastEndOrder = max(result.lastEndOrder, status.lastEndOrder)
		// Even a loser's failed rollback fails the race.
		if status.hasFailedRollback() && takesPrecedence(status.failure, result.failure) {
			result.failure = status.failure
		}
	}

	if !open {
		ev.endGroup(s, result, stop)
	}
}

// findWinner advances each branch of a race separately. The first result is the 1-based number of
// the branch that finished first, or zero if no branch has finished. The second result is true if
// any branch is still in progress.
func (ev *evaluator) findWinner(s *step, stop stopRequest) (winner int, open bool) {
	winnerOrder := 0
	for i := range s.branches {
		status := ev.advanceLists(s.branches[i:i+1], stop)
		open = open || status.open
		hasResult := !status.stopped || status.failure != nil || status.exit != nil
		finished := !status.open && hasResult
		if finished && (winner == 0 || status.lastEndOrder < winnerOrder) {
			winner, winnerOrder = i+1, status.lastEndOrder
		}
		if finished && ev.startsEnabled {
			break // the race is over, so any branch that started now would be cancelled immediately
		}
	}
	return winner, open
}

// endGroup ends s, a step that contains lists of nested steps. The outcome of those lists
// determines the outcome of s.
func (ev *evaluator) endGroup(s *step, status stepListSummary, stop stopRequest) {
	st := ev.mutableStep(s)
	switch {
	case status.failure != nil:
		ev.failStep(s, job.StepFailed, status.failure.Error)
	case status.exit != nil:
		st.Flags |= model.SucceededEarly
		ev.endStep(s, job.StepCompleted, nil)
	case status.stopped:
		ev.failStep(s, job.StepCancelled, stoppedError(s, stop.reason))
	default:
		ev.endStep(s, job.StepCompleted, nil)
	}

	// A group of steps normally copies the EndOrder of the step in it that ended last. If an
	// outside cancellation interrupted the group, the group instead keeps the EndOrder that it has
	// just been assigned. The group does not count as interrupted if its own failure or "succeed"
	// step also stopped it.
	stoppedItself := status.exit != nil || status.failure != nil && s.failureDrains(status.failure.Error)
	interrupted := stop.level == model.StopCancel && status.stopped && !stoppedItself
	if st.State.Ended() && status.lastEndOrder > 0 && !interrupted {
		st.EndOrder = status.lastEndOrder
	}
}

// stopWork passes a stop request on to the jobs and child runs of a running step.
func (ev *evaluator) stopWork(s *step, stop stopRequest) {
	st := ev.stepState(s)
	switch {
	case stop.level <= st.StopSent, stop.level == model.StopDrain && s.loopBody() == nil: // already sent, or nothing to drain
	case s.runsOnLeader():
		// A call or HTTP request cannot be cancelled. If the step has no compensation, end the step
		// now. Otherwise, wait for the result, because the result determines whether the
		// compensation must run. The leader reports a result immediately if it has not sent the
		// request yet; see LeaderAction.Stopping.
		if s.compensation == nil {
			ev.failStep(s, job.StepCancelled, stoppedError(s, stop.reason))
		}
	case ev.stepChanges[s.indexInDefinition].startedWork:
		// The jobs and runs that this transition starts have no IDs yet, so stop them in the next transition.
		ev.needsNextTransition = true
	case s.loop == nil && st.Job == 0 && st.Run == 0: // nothing was started, and the step's result is in the inbox
	default:
		kind := model.RunCancel
		if stop.level == model.StopDrain {
			kind = model.RunDrain
		}

		st = ev.mutableStep(s)
		st.StopSent = stop.level
		st.Reason = stop.reason
		ev.transition.Cancellations = append(ev.transition.Cancellations, Cancellation{
			Step:        s.id,
			Job:         st.Job,
			Run:         st.Run,
			MessageKind: kind,
			Reason:      stop.reason,
		})
	}
}
