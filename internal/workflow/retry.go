package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// CheckRetry returns an error if the run cannot be retried with the options in m, a model.RunRetry
// message.
func (d *Definition) CheckRetry(r *model.Run, m *model.RunMessage) *job.Error {
	if !r.State.Ended() {
		return job.Errorf(job.Conflict, "run_not_retryable", "the run's state is %s; only a run that failed, was cancelled or timed out can be retried", r.State)
	}
	return newEvaluator(d, r, nil, r.FinishedAt, 0).reopenForRetry(m)
}

// RetryMayRollBack reports whether the retry m of the top-level run r could lead to a first rollback
// of steps that have already completed. It returns false for a retry that only repeats failed
// compensations or the workflow's finally steps.
func (d *Definition) RetryMayRollBack(r *model.Run, m *model.RunMessage) bool {
	ev := newEvaluator(d, r, nil, r.FinishedAt, 0)
	repeatsRollback := ev.hasStartedRollback() || r.Flags.Has(model.RollbackIncomplete)
	if repeatsRollback || !ev.mayRollBack() || ev.rollbackFlags() != model.HasUncompensatedWork {
		return false
	}
	// A failed main step would have started the rollback. An error that names a step therefore
	// comes from the finally steps. Other errors, such as an abort, can leave main steps to resume.
	return m.Step != "" || r.Error == nil || r.Error.Step == ""
}

// handleRetry continues a finished run from the point where it stopped. A run with a concurrency
// key or a schedule becomes pending instead, and continues when it is admitted.
func (ev *evaluator) handleRetry(m *model.RunMessage) {
	if !ev.status.State.Ended() {
		return
	}

	// reopenForRetry can fail halfway, so try it on a copy first.
	isCompletedChild := ev.status.State == job.RunCompleted && ev.run.Parent != nil
	if !isCompletedChild && newEvaluator(ev.def, ev.run, nil, ev.now, 0).reopenForRetry(m) == nil {
		ev.status.CompensationRequested = false
		if ev.run.ReopensAsPending() {
			ev.queueRetry(m)
		} else {
			_ = ev.reopenForRetry(m)
		}
		return
	}

	// The retry was rejected, so report the end of the run again. A parent may be waiting for the
	// result.
	ev.transition.RunEnded = ev.transition.RunEnded || ev.run.Parent != nil
}

// queueRetry makes a finished run pending, and stores the retry m until the run is admitted.
func (ev *evaluator) queueRetry(m *model.RunMessage) {
	status := ev.status
	status.QueuedRetry = &model.QueuedRetry{From: m.Step, Outcome: status.Outcome, Error: status.Error}
	clearOutcome(status)
	ev.openRun(model.OnRetryQueued)
}

// dequeueRetry removes the queued retry and restores the run's earlier result. It returns the
// retry's message, or nil if no retry is queued.
func (ev *evaluator) dequeueRetry() *model.RunMessage {
	queued := ev.status.QueuedRetry
	if queued == nil {
		return nil
	}
	ev.status.QueuedRetry = nil
	ev.status.Outcome = queued.Outcome
	ev.status.Error = queued.Error
	return &model.RunMessage{Kind: model.RunRetry, Step: queued.From}
}

// cancelQueuedRetry discards the queued retry, if any, because of the cancellation m. It replaces
// the run's earlier error with one that explains why the retry did not start. The exception is a
// failed compensation, which still needs attention and keeps child workflows from being deleted.
func (ev *evaluator) cancelQueuedRetry(m *model.RunMessage) {
	retry, status := ev.dequeueRetry(), ev.status
	if retry == nil || isFailedRollback(status.Error) {
		return
	}
	text := fmt.Sprintf("the retry of run %d was cancelled before it started%s", ev.run.ID, describeActor("", m.Text))
	status.Error = &job.RunError{Kind: job.StepCancelled.String(), Message: text}
}

// startPendingRun starts a pending run, or its queued retry or rollback.
func (ev *evaluator) startPendingRun() {
	switch ev.status.Phase {
	case model.RunPhaseNew:
		ev.startRun()
	case model.RunPhaseRetryQueued:
		_ = ev.reopenForRetry(ev.dequeueRetry()) // handleRetry has checked the retry, and the steps have not changed since
	case model.RunPhaseRollbackQueued:
		ev.reopenForRollback()
	default:
	}
}

// openRun applies an event that starts the run, or reopens it if it has ended.
func (ev *evaluator) openRun(e model.RunPhaseEvent) {
	ev.status.AdvancePhase(e)
	ev.status.FinishedAt = 0
	ev.transition.RunEnded = false
}

// reopenForRetry prepares the run's unsuccessful steps to execute again. There are three kinds of retry. A
// completed run repeats the unsuccessful targets of one rollout. A run that has started a rollback, or has a
// child with an incomplete one, repeats only the failed compensations. Any other run resumes its steps, after
// rewinding to m.Step if that is set.
func (ev *evaluator) reopenForRetry(m *model.RunMessage) *job.Error {
	status := ev.status
	if isTermination(status.Error) {
		return job.Errorf(job.Conflict, "terminated", "run %d cannot be retried, because it was terminated without recording the results of its running steps", ev.run.ID).
			WithHint("start a new run")
	}
	if ev.run.HasInvalidEvent() {
		return job.Errorf(job.Conflict, "run_not_retryable", "run %d cannot be retried, because its event gave it no valid input", ev.run.ID).
			WithHint("start a new run with the correct input, or emit a corrected event")
	}

	status.Retries++
	from := m.Step
	incomplete := status.Flags.Has(model.RollbackIncomplete)
	fullyRolledBack := !incomplete && ev.rollbackFlags() == model.RolledBack
	rollbackStarted := ev.hasStartedRollback()
	switch {
	case status.Outcome == job.RunCompleted && !rollbackStarted && !incomplete:
		if err := ev.reopenCompletedRollout(from); err != nil {
			return err
		}
		from = "" // here, it has only selected the rollout, so nothing is rewound
		// If this retry fails, a rollback would undo the completed work that the user wanted to keep, so forbid it. A
		// rollback that the user has requested still applies.
		status.RollbackRule = cmp.Or(status.RollbackRule, model.RollbackNever)
	case rollbackStarted && (from != "" || fullyRolledBack):
		return job.Errorf(job.Conflict, "compensated", "the run cannot be resumed, because its steps have been compensated").
			WithHint("start a new run; only a failed compensation can be retried, with a retry that has no options")
	case incomplete && from != "":
		return job.Errorf(job.Conflict, "rollback_incomplete", "the run cannot be resumed yet, because the rollback of a child run is incomplete").
			WithHint("first retry the run without options to repeat the failed compensations")
	case rollbackStarted || incomplete:
		status.Recovery = &model.RollbackRecovery{ThenRollBack: rollbackStarted}
		ev.reopenForRollback()
		return nil
	}

	if from != "" {
		if err := ev.rewindTo(from); err != nil {
			return err
		}
	}

	ev.reopenLists(ev.def.mainSteps)
	if ev.run.Parent == nil { // a retry is accepted or rejected at the top level
		if err := ev.checkApprovalsNotReused(nil, nil); err != nil {
			return err
		}
	}

	ev.clearLists(ev.def.finallySteps)
	clearOutcome(status)
	ev.startRun()
	return nil
}

func (ev *evaluator) reopenLists(lists []branch) {
	for i := range lists {
		for _, s := range lists[i].steps {
			ev.reopenStep(s)
		}
	}
}

// reopenStep prepares a step to continue when its run is retried.
func (ev *evaluator) reopenStep(s *step) {
	st := ev.stepState(s)
	switch {
	case st == nil:
	case st.State == job.StepSkipped:
		if st.Error != nil { // the step was skipped because of a failure
			ev.clearStep(s)
		}
	case !s.hasFailed(st) && !wasStopped(st.State, st.Error): // its result stands
	case st.Outcome != 0 && ev.reopenStepFinally(s): // only its finally steps run again
	case st.Catch > 0: // its catch handler continues
		ev.markReopened(s).Until = 0
		ev.reopenLists(s.catches[st.Catch-1 : st.Catch])
	case st.Branch > 0 || s.kind == "parallel" && st.StartCount > 0: // a group continues its nested steps
		st = ev.markReopened(s)
		if s.isRace {
			st.Branch = 0 // any branch may win this time
		}
		ev.reopenLists(s.selectedBranches(st))
	case st.Loop != nil && s.runsPerAgent() && isUntouched(st.Loop): // select the agents again
		ev.clearStep(s)
	case st.Loop != nil:
		ev.reopenLoop(s)
	case st.Flags.Has(model.Resumable) || st.Repetitions > 0: // keep its child run or repetitions, and make it due now
		st = ev.markReopened(s)
		st.State = job.StepWaiting
		st.Until = ev.timerAfter(0)
		st.Reason = "the run was retried"
	default:
		ev.clearStep(s)
	}
}

// isOfDeletedWorkflow reports whether a child run has lost its definition. A retry cannot resume
// such a child, and starts a new one instead.
func (ev *evaluator) isOfDeletedWorkflow(child job.ID) bool {
	return ev.cluster != nil && ev.cluster.IsOfDeletedWorkflow(child)
}

// markReopened moves a finished step back to the running state, and restarts its timeout.
func (ev *evaluator) markReopened(s *step) *model.RunStep {
	st := ev.mutableStep(s)
	st.State = job.StepRunning
	st.Error = nil
	st.FinishedAt = 0
	st.EndOrder = 0
	st.ConsecutiveFailures = 0
	if s.timeout > 0 {
		st.Until = ev.timerAfter(s.timeout)
	}
	return st
}

// reopenLoop prepares the unsuccessful items of a loop to run again.
func (ev *evaluator) reopenLoop(s *step) *model.LoopProgress {
	progress := ev.markReopened(s).Loop
	progress.Failed = 0
	progress.Cancelled = 0
	progress.RetryFromItem = 1
	if s.runsPerAgent() {
		ev.reopenRollout(s, progress)
	}
	return progress
}

// clearLists removes the state of all steps in the lists, at any depth.
func (ev *evaluator) clearLists(lists []branch) {
	for i := range lists {
		for _, s := range lists[i].steps {
			ev.clearTree(s)
		}
	}
}

func (ev *evaluator) clearTree(s *step) {
	ev.clearStep(s)
	ev.clearLists(s.branches)
	ev.clearLists(s.gate())
	ev.clearLists(s.catches)
	ev.clearLists(s.finallySteps)
}

// rewindTo clears the step with the given ID and all steps that follow it, so that they run again.
func (ev *evaluator) rewindTo(id string) *job.Error {
	s, err := ev.stepToRewindTo(id)
	if err != nil {
		return err
	}

	ev.clearTree(s)
	// Each enclosing group must run again too, and so must the steps that follow it. If the rewind leads back into
	// a group's own work, the catch handler that it had entered no longer applies.
	for ; s != nil; s = s.parentGroup {
		ev.clearDependents(s)
		if group := s.parentGroup; group != nil {
			st := ev.markInterrupted(group)
			st.Flags &^= model.SucceededEarly
			if s.stage() != catchStage {
				st.Catch = 0
				st.CaughtError = nil
				ev.clearLists(group.catches)
			}
		}
	}

	return ev.checkCompensationsKept()
}

// checkCompensationsKept returns an error if a rewind has cleared a result that a rollback would need.
func (ev *evaluator) checkCompensationsKept() *job.Error {
	if !ev.mayRollBack() {
		return nil
	}
	for i := range ev.run.Steps {
		old := &ev.run.Steps[i]
		if old.CompensationCount > 0 && ev.stepState(ev.def.stepsByID[old.ID]) == nil {
			return job.Errorf(job.Conflict, "needs_compensation", "step %s cannot run again, because that would discard its earlier result, which a rollback would need", old.ID).
				WithHint("retry from a later step, or start a new run")
		}
	}
	return nil
}

// markInterrupted changes a finished step so that reopenStep resumes it.
func (ev *evaluator) markInterrupted(s *step) *model.RunStep {
	st := ev.mutableStep(s)
	st.State = job.StepCancelled
	st.Error = stoppedError(s, "")
	st.Outcome = 0
	ev.clearLists(s.finallySteps)
	return st
}

func (ev *evaluator) stepToRewindTo(id string) (*step, *job.Error) {
	invalid := func(problem string) *job.Error {
		return job.Errorf(job.Invalid, "invalid_step", "cannot retry from step %.100q: %s", id, problem)
	}

	s := ev.def.stepsByID[id]
	switch {
	case s == nil || s.compensatedStep != nil:
		var ids []string
		for i := range ev.run.Steps {
			if known := ev.run.Steps[i].ID; !strings.HasPrefix(known, job.CompensationPrefix) {
				ids = append(ids, known)
			}
		}
		return nil, invalid("the workflow has no such step" + textutil.DidYouMean(id, ids))
	case s.inFinally:
		return nil, invalid("it is a finally step").
			WithHint("retry from the step that this finally step belongs to, or retry the run without naming a step")
	case s.inGate:
		return nil, invalid("it runs between the batches of a rollout").WithHint("retry the run without naming a step")
	case s.definition != ev.def:
		for s.definition != ev.def && s.definition.isLoopBody() {
			s = s.definition.enclosingLoopStep
		}
		return nil, invalid("it can run many times, as part of step "+s.id).WithHint("retry from step %s instead", s.id)
	case ev.stepState(s) == nil:
		return nil, invalid("it has not started").WithHint("retry the run without naming a step")
	}
	return s, nil
}

// clearDependents clears the steps that need s, directly or indirectly.
func (ev *evaluator) clearDependents(s *step) {
	affected := map[*step]bool{s: true}
	for _, other := range s.containingList.stepsInNeedsOrder {
		if slices.ContainsFunc(other.needs, func(need *step) bool { return affected[need] }) {
			affected[other] = true
			ev.clearTree(other)
		}
	}
}

// CheckRetriedChildren returns an error if the retry m, which CheckRetry has accepted, would repeat
// approved work in the iterations or child runs of r.
func (d *Definition) CheckRetriedChildren(r *model.Run, env ClusterEnv, m *model.RunMessage) *job.Error {
	if !r.Flags.Has(model.ContainsApproval) {
		return nil
	}
	return d.checkResumedRun(r, env, m, nil)
}

// checkResumedRun tries the retry m on a copy of r, and returns the result of checkApprovalsNotReused.
func (d *Definition) checkResumedRun(r *model.Run, env ClusterEnv, m *model.RunMessage, before *step) *job.Error {
	ev := newEvaluator(d, r, nil, r.FinishedAt, 0)
	resumes := ev.reopenForRetry(m) == nil && ev.status.State == job.RunRunning
	if !resumes {
		return nil
	}
	return ev.checkApprovalsNotReused(env, before)
}

// checkApprovalsNotReused returns an error if a retry has discarded completed work, but has kept an
// approval that preceded the work. Finally steps are exempt, because they clean up after every try.
// before is the approved step that precedes the whole run, if any. Child runs are checked unless env is nil.
func (ev *evaluator) checkApprovalsNotReused(env ClusterEnv, before *step) *job.Error {
	if before == nil && !ev.status.Flags.Has(model.ContainsApproval) {
		return nil
	}

	approvalOf := make(map[*step]*step)
	ev.traceApprovals(ev.def.mainSteps, before, approvalOf)
	for i := range ev.run.Steps {
		old := &ev.run.Steps[i]
		s := ev.def.stepsByID[old.ID]
		approval, traced := approvalOf[s]
		if !traced || s.inFinally {
			continue
		}

		var reused bool
		if st := ev.stepState(s); st != nil { // the retry has kept the step, but may restart its child runs
			reused = env != nil && s.startsRuns() && childrenReuseApproval(env, st, approval)
		} else { // the retry has cleared the step, so it runs again
			reused = approval != nil && mayHaveCompletedWork(old)
		}
		if reused {
			from := cmp.Or(approval, s).id
			return job.Errorf(job.Conflict, "needs_approval", "step %s cannot run again, because it has already used the approval from step %s", s.id, from).
				WithHint("to request the approval again, retry from step %s or an earlier step, or start a new run", from)
		}
	}
	return nil
}

// childrenReuseApproval reports whether a step that a retry has kept would repeat approved work in
// one of its runs. A run that cannot be resumed, for example after its rollback, starts over.
func childrenReuseApproval(env ClusterEnv, st *model.RunStep, approval *step) (reused bool) {
	if st.State.Ended() || st.InHandler() {
		return false
	}

	reuses := func(child job.ID, flags model.ResultFlags) bool {
		d, r, childEnv := env.RunWithDefinition(child)
		switch {
		case r != nil && r.State == job.RunCompleted:
			return false
		case r != nil && flags.Has(model.Resumable):
			return d.checkResumedRun(r, childEnv, new(model.RunMessage), approval) != nil
		}
		return approval != nil
	}

	if st.Loop == nil {
		return st.Run != 0 && reuses(st.Run, st.Flags)
	}
	env.EachItem(st.ID, 0, func(item *model.RunItem) bool {
		reused = item.State.Unsuccessful() && item.Child != 0 && reuses(item.Child, item.Flags)
		return !reused
	})
	return reused
}

// traceApprovals maps each step in the lists to the first approved step that precedes it, or to nil.
// before is that step for the start of the lists, and the result is that step for their end.
func (v *runView) traceApprovals(lists []branch, before *step, approvalOf map[*step]*step) *step {
	result, after := before, make(map[*step]*step)
	for i := range lists {
		for _, s := range lists[i].stepsInNeedsOrder {
			approval := before
			for _, need := range s.needs {
				approval = cmp.Or(approval, after[need])
			}
			approvalOf[s] = approval
			if st := v.stepState(s); st != nil && st.Approved {
				approval = cmp.Or(approval, s)
			}
			for _, nested := range [][]branch{s.branches, s.gate(), s.catches, s.finallySteps} {
				approval = v.traceApprovals(nested, approval, approvalOf)
			}
			after[s] = approval
			result = cmp.Or(result, approval)
		}
	}
	return result
}

// mayHaveCompletedWork reports whether a step has completed, or has started parts that may have.
func mayHaveCompletedWork(st *model.RunStep) bool {
	if st.Loop != nil && st.Loop.Rollout != nil {
		return !isUntouched(st.Loop)
	}
	hasParts := st.Loop != nil || st.Repetitions > 0 || st.Run != 0
	return hasParts || cmp.Or(st.Outcome, st.State) == job.StepCompleted
}

// clearOutcome discards the outcome of a run that is retried.
func clearOutcome(status *model.RunStatus) {
	status.Outcome = 0
	status.Error = nil
	status.Reason = ""
}
