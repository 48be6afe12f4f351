package workflow

import (
	"cmp"
	"math"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A step can execute several times: once for each loop item, repetition or attempt. When an
// execution ends, the engine decides whether that execution needs compensation, and records the
// decision. A rollback relies only on these records, so later changes to the step do not affect
// what is compensated.

// compensationFlags are the flags that mark an execution as needing work during a rollback.
const compensationFlags = model.NeedsCompensation | model.HasUncompensatedWork

// executionFlags returns the result flags to store for one execution of the step s. It derives them
// from m, the message that reports the execution's result.
func (ev *evaluator) executionFlags(s *step, m *model.RunMessage) model.ResultFlags {
	flags := m.Flags & (model.SucceededEarly | model.RollbackIncomplete)
	isFinal := m.State == job.StepCompleted || m.Flags.Has(model.RolledBack) || isTermination(m.Error)
	if m.Run != 0 && !isFinal {
		flags |= model.Resumable
	}

	started := m.Job != 0 || m.Run != 0 || m.AttemptID != 0
	// A job that no agent ever started did no work. That proves nothing after a retry of the run or step, because
	// an earlier job may have done work, and this result replaces that job's record.
	if m.Flags.Has(model.JobNeverStarted) && ev.status.Retries == 0 && ev.stepState(s).StartCount == 1 {
		started = false
	}

	if s.compensation == nil {
		return flags
	}
	// If the step's own "compensate" field applies, it undoes the whole execution. Otherwise a rollback asks the
	// child run, if there is one, to compensate its own steps.
	mustUndo := m.State == job.StepCompleted || s.compensateAlways && started
	if s.compensation.handler != nil && mustUndo {
		return flags | model.NeedsCompensation
	}
	return flags | m.Flags&model.HasUncompensatedWork
}

// recordsExecutions reports whether s stores a separate row for each execution that needs
// compensation. This is true if s has a compensation and can execute more than once, either by
// repeating or by retrying a child run. Loops are excluded, because a loop already has a row for
// each item.
func (s *step) recordsExecutions() bool {
	repeats := s.repeat != nil || s.maxAttempts > 1 && s.startsRuns()
	return repeats && s.compensation != nil && s.loop == nil
}

// recordExecution records the result of an attempt of a step that is not a loop.
func (ev *evaluator) recordExecution(s *step, result *model.RunItem) {
	st := ev.mutableStep(s)
	if s.recordsExecutions() && result.Flags.Has(compensationFlags) && !ev.mayRollBack() {
		// No rollback is possible, so clear the flags that keep retention from deleting the child run.
		result.Flags &^= compensationFlags
	}

	// Write a row if this attempt or the previous attempt needs compensation. The two attempts may
	// share a row, so the previous attempt's row must be overwritten even if this attempt needs no
	// compensation.
	needsRow := (st.Flags | result.Flags).Has(compensationFlags)
	st.Flags = st.Flags&pastWorkFlags | result.Flags

	if !s.recordsExecutions() {
		st.CompensationCount = 0
	} else if needsRow {
		row := *result
		row.Repetition = st.Repetitions
		row.FinishedAt = ev.now
		if !row.Flags.Has(model.NeedsCompensation) {
			row.Output = nil
		}
		ev.putItem(s.id, st.LastExecution, row)
	}

	ev.countForCompensation(s, result.Flags)
}

// mayRollBack reports whether the run can ever be rolled back, by itself, by a user or by a parent workflow.
func (v *runView) mayRollBack() bool {
	return v.def.root.onFailure == compensateOnFailure || v.def.IsRollout() || v.rootView().run.Parent != nil
}

func (ev *evaluator) countForCompensation(s *step, flags model.ResultFlags) {
	if flags.Has(compensationFlags) {
		st := ev.mutableStep(s)
		st.CompensationCount++
		st.CompensationOrder = ev.nextSequence()
	}
}

// recordedExecution returns the stored result of the nth execution of the step s, such as one loop
// item. Pass zero for a step that executes only once.
func (ev *evaluator) recordedExecution(s *step, n int64) *model.RunItem {
	if n > 0 {
		return cmp.Or(ev.scanItem(s.id, n), new(model.RunItem))
	}
	st := ev.stepState(s)
	output, evalErr := ev.storedOutput(s)
	return &model.RunItem{Child: st.Run, Flags: st.Flags, Output: output, OutputOmitted: evalErr != nil}
}

// rollbackFlags summarizes the progress of the run's rollback. It returns one of these values:
//   - HasUncompensatedWork, if any step still needs compensation.
//   - RolledBack, if all compensations have completed.
//   - Zero, if there is nothing to compensate.
func (v *runView) rollbackFlags() (flags model.ResultFlags) {
	for s, st := range v.startedSteps {
		if st.CompensationCount == 0 {
			continue
		}
		if v.stateOf(s.compensation) != job.StepCompleted {
			return model.HasUncompensatedWork
		}
		flags = model.RolledBack
	}
	return flags
}

// CheckRollback returns an error if a user cannot roll back the top-level run r.
func (d *Definition) CheckRollback(r *model.Run) *job.Error {
	v := newRunView(d, r, nil)
	switch {
	case !d.hasCompensation || !v.mayRollBack():
		return job.Errorf(job.Conflict, "nothing_to_roll_back", "run %d cannot be rolled back, because its workflow does not support that", r.ID).
			WithHint("the workflow needs steps with `compensate`, and either an agents step or `on_failure: compensate`; to stop the run, cancel it")
	case isTermination(r.Error):
		return job.Errorf(job.Conflict, "terminated", "run %d cannot be rolled back, because it was terminated without recording the results of its running steps", r.ID)
	case r.State.Ended() && v.rollbackFlags() != model.HasUncompensatedWork && !r.Flags.Has(model.RollbackIncomplete):
		return job.Errorf(job.Conflict, "nothing_to_roll_back", "run %d has no completed work that is left to roll back", r.ID)
	}
	return nil
}

// requestRollback handles a user's request to roll back a top-level run. It only records the request, as
// RollbackAlways, and cancels the run if it is still active. The rollback begins when the main steps have
// stopped, or in startRequestedRollback if the run ends first.
func (ev *evaluator) requestRollback(m *model.RunMessage) {
	status := ev.status
	switch {
	case status.Phase == model.RunPhaseEnded:
		status.RollbackRule = model.RollbackAlways
	case !status.CompensationRequested:
		status.RollbackRule = model.RollbackAlways
		ev.cancel(m)
	default:
		return
	}
	status.Reason = cmp.Or(m.Text, status.Reason)
}

// startRequestedRollback reopens the run if it has ended, and a user has requested a rollback that
// has not happened yet.
func (ev *evaluator) startRequestedRollback() {
	status := ev.status
	if status.RollbackRule != model.RollbackAlways || !status.State.Ended() {
		return
	}

	status.RollbackRule = model.RollbackByPolicy // consume the request, even if there is nothing to roll back
	if status.Flags.Has(model.HasUncompensatedWork|model.RollbackIncomplete) && !isTermination(status.Error) {
		ev.handleCompensate(model.RunCompensate)
	}
}

// handleCompensate reopens a finished run at the request of its parent or a user. kind is RunCompensate
// or RunRecover. A run with a concurrency key or a schedule becomes pending, and continues when it is admitted.
func (ev *evaluator) handleCompensate(kind model.RunMessageKind) {
	status := ev.status
	if !status.State.Ended() {
		return
	}

	status.CompensationRequested = true
	status.Recovery = &model.RollbackRecovery{ThenRollBack: kind == model.RunCompensate || ev.hasStartedRollback()}
	if status.Outcome == job.RunCompleted && !ev.def.isLoopBody() {
		status.Outcome = job.RunCancelled
		status.Output = nil
		if ev.run.Parent == nil {
			status.Reason = cmp.Or(status.Reason, "a user requested a rollback")
		} else {
			status.Reason = "the parent run requested compensation"
		}
	}

	if ev.run.ReopensAsPending() {
		ev.openRun(model.OnRollbackQueued)
	} else {
		ev.reopenForRollback()
	}
}

// advanceRollback compensates the steps one at a time, in reverse order of completion.
func (ev *evaluator) advanceRollback() {
	for s := ev.nextStepToCompensate(); s != nil; s = ev.nextStepToCompensate() {
		undo := s.compensation
		if ev.stepState(undo) == nil && ev.mayStart() {
			ev.startCompensation(s)
		}
		if ev.loopOf(undo) != nil {
			ev.advanceCompensationLoop(s)
		}
		if !ev.stateOf(undo).Ended() {
			return
		}
	}
	ev.endWork()
}

// nextStepToCompensate returns the step whose compensation is in progress or comes next, or nil.
func (ev *evaluator) nextStepToCompensate() (next *step) {
	ev.transitionBudget.Spend(len(ev.def.steps) / 10)
	for s, st := range ev.startedSteps {
		if st.CompensationCount == 0 {
			continue
		}
		isLatest := next == nil || st.CompensationOrder >= ev.stepState(next).CompensationOrder
		if isLatest && !ev.stateOf(s.compensation).Ended() {
			next = s
		}
	}
	return next
}

// lastExecutionNumber returns the number of a step's latest execution. For a loop step, this is the
// number of the last item that was started.
func lastExecutionNumber(st *model.RunStep) int64 {
	if st.Loop != nil {
		return st.Loop.NextItem - 1
	}
	return st.LastExecution
}

// startCompensation starts the step that compensates s. There are three cases. If s executed several times,
// the compensation is a loop, which advanceCompensationLoop drives. If the "compensate" field of s applies,
// its job or workflow starts. Otherwise the child run of s is reopened to roll itself back.
func (ev *evaluator) startCompensation(s *step) {
	undo, original := s.compensation, ev.stepState(s)
	st := ev.beginAttempt(undo)
	if undo.loop != nil {
		st.Loop = newCompensationProgress(undo, original)
		return
	}

	sc := ev.scopeFor(s)
	sc.ownResult = ev.recordedExecution(s, 0)
	if !sc.ownResult.Flags.Has(model.NeedsCompensation) {
		ev.clearIncompleteRollback(s, 0, 0)
		ev.reopenChild(undo, 0, original.Run, model.RunCompensate)
		return
	}
	if evalErr := ev.startHandler(undo, sc, st); evalErr != nil {
		ev.endStep(undo, job.StepFailed, evalErr.runError(undo, ""))
	}
}

// newCompensationProgress returns the initial progress of undo, which compensates a step with several executions.
// It starts at the last execution or, for a rollout, at the newest batch; see compensateBatches.
func newCompensationProgress(undo *step, original *model.RunStep) *model.LoopProgress {
	progress := &model.LoopProgress{Total: original.CompensationCount}
	if undo.runsPerAgent() {
		rollout := original.Loop.Rollout
		progress.Rollout = &model.Rollout{Batch: rollout.Batch, UnreachableAfter: rollout.UnreachableAfter, Round: 1}
	} else {
		progress.NextItem = lastExecutionNumber(original)
	}
	return progress
}

// compensateItems starts compensating the items or executions of s, starting with the last one. It
// reports whether it has started all of them.
func (ev *evaluator) compensateItems(s *step) bool {
	undo := s.compensation
	limit := int64(1)
	items := new(jsonArray)
	if s.loop != nil {
		limit, items = ev.loopLimit(s), ev.loopItems(s)
	}

	progress := ev.loopOf(undo)
	startedAll := func() bool { return progress.UnstartedCount() <= 0 || progress.NextItem == 0 }
	for progress.Running < limit && !startedAll() && ev.mayStart() {
		progress = ev.mutableStep(undo).Loop
		progress.NextItem--
		ev.compensateItem(s, ev.itemScope(s, items, progress.NextItem+1))
	}
	return startedAll()
}

// advanceCompensationLoop advances the compensation of a step that has several items or executions.
func (ev *evaluator) advanceCompensationLoop(s *step) {
	undo := s.compensation
	start := ev.compensateItems
	if s.runsPerAgent() {
		start = ev.compensateBatches
	}
	allStarted := start(s)
	if !allStarted || ev.loopOf(undo).Running > 0 {
		return
	}

	st := ev.mutableStep(undo)
	progress := st.Loop
	if progress.Failed > 0 && s.runsPerAgent() {
		st.Error = new(*st.Error)
		st.Error.Message = "could not restore " + listAgents(progress.Rollout.NamedAgents, progress.Failed) + "; " + st.Error.Message
	}

	// Set Total to the number of items that were actually compensated. Total started as
	// CompensationCount, which is too high if the same execution of the step was recorded more than
	// once.
	st.Loop.Total = progress.Completed + progress.Failed
	if progress.Failed > 0 {
		ev.endStep(undo, job.StepFailed, st.Error)
	} else {
		ev.endStep(undo, job.StepCompleted, nil)
	}
}

// compensateItem starts compensating one item of step s, if that item needs compensation. The item
// is sc.itemNumber.
func (ev *evaluator) compensateItem(s *step, sc *evalScope) {
	undo, item := s.compensation, sc.itemNumber
	progress := ev.mutableStep(undo).Loop
	execution := ev.recordedExecution(s, item)
	if !execution.Flags.Has(compensationFlags) {
		return
	}
	if isRetry := progress.RetryFromItem > 0; isRetry {
		if earlier := ev.scanItem(undo.id, item); earlier != nil && earlier.State == job.StepCompleted {
			return
		}
	}

	// No "compensate" field applies to this execution, so its child run must roll itself back.
	if !execution.Flags.Has(model.NeedsCompensation) {
		progress.Running++
		if s.loop != nil {
			ev.clearIncompleteRollback(s, item, 0)
		} else if execution.Child == ev.stepState(s).Run {
			ev.clearIncompleteRollback(s, 0, 0)
		}
		ev.reopenChild(undo, item, execution.Child, model.RunCompensate)
		return
	}

	sc.ownResult = execution
	if s.loop == nil {
		sc.inOwnLoop = s.repeat != nil
		sc.loopIndex = int64(execution.Repetition)
	}
	ev.startItem(undo, sc)
}

// compensationResult builds the result of the compensation step undo, or of one of its items. The
// message m reports how that step or item ended.
func (ev *evaluator) compensationResult(undo *step, m *model.RunMessage) model.RunItem {
	succeeded := m.State == job.StepCompleted
	flags := m.Flags & (model.RollbackIncomplete | workFlags)
	if m.Run != 0 && m.Run == ev.recordedExecution(undo.compensatedStep, m.Item).Child {
		// The child run rolled itself back. m.State is its original outcome, so only its flags show
		// whether the rollback succeeded. Repeating undo reopens the child, so it needs no recovery.
		succeeded = !m.Flags.Has(model.HasUncompensatedWork | model.RollbackIncomplete)
		flags = 0
	}
	if succeeded {
		return model.RunItem{State: job.StepCompleted, Job: m.Job, Child: m.Run}
	}
	return model.RunItem{
		State: job.StepFailed,
		Job:   m.Job,
		Child: m.Run,
		Flags: flags,
		Error: errorFromMessage(undo, m),
	}
}

// reportIncompleteRollback fails the run if a rollback is incomplete, in the run or in a descendant.
// It saves the run's result, which is restored when the compensations are repeated.
func (ev *evaluator) reportIncompleteRollback() {
	status := ev.status
	if status.OutcomeBeforeRollback != 0 { // already reported
		return
	}

	incomplete, original := ev.incompleteRollbackError(), status.Error
	if incomplete == nil {
		if isFailedRollback(original) {
			status.Error = TruncateError(&job.RunError{
				Step:    original.Step,
				Item:    original.Item,
				Kind:    rolledBackErrorKind,
				Message: "a child run's rollback failed at first, but has now completed; the earlier error was: " + original.Message,
			})
		}
		return
	}

	causedRollback := original != nil && !isFailedRollback(original) && !status.CompensationRequested
	if causedRollback && !strings.Contains(incomplete.Message, originalErrorText) {
		incomplete.Message += originalErrorText + cmp.Or(original.Step, "the workflow") + ": " + original.Message
	}

	status.OutcomeBeforeRollback = status.Outcome
	status.ErrorBeforeRollback = original
	status.Outcome = job.RunFailed
	status.Error = incomplete
}

// Parts of the message of a compensation_failed error. They appear once, however deep the failure is.
const (
	compensationFailedText = "compensation failed for "
	originalErrorText      = "; the run originally failed in "
)

// incompleteRollbackError returns an error that lists the steps whose compensation failed. If there
// are none, it returns the error of a child whose rollback is incomplete, or nil.
func (v *runView) incompleteRollbackError() *job.RunError {
	var uncompensated []string
	var cause *job.RunError
	for undo, st := range v.startedSteps {
		if undo.compensatedStep != nil && st.State.Unsuccessful() {
			uncompensated = append(uncompensated, undo.compensatedStep.id)
			cause = st.Error
		}
	}
	if cause == nil {
		s := v.latestIncompleteRollback(math.MaxInt)
		if s == nil {
			return nil
		}
		uncompensated, cause = []string{s.id}, v.stepState(s).Error
	}

	return &job.RunError{
		Step:  strings.TrimPrefix(cause.Step, job.CompensationPrefix),
		Item:  cause.Item,
		Agent: cause.Agent,
		Kind:  model.CompensationFailedErrorKind,
		Message: compensationFailedText + strings.Join(uncompensated, ", ") + ": " +
			strings.TrimPrefix(cause.Message, compensationFailedText),
	}
}

// hasStartedRollback reports whether the run has started to compensate any step.
func (v *runView) hasStartedRollback() bool {
	for undo := range v.startedSteps {
		if undo.compensatedStep != nil {
			return true
		}
	}
	return false
}

// reopenForRollback moves the run to model.RunPhaseRecovering, and restores the result that it had
// before a compensation failed.
func (ev *evaluator) reopenForRollback() {
	ev.openRun(model.OnRecoveryDue)
	if status := ev.status; status.OutcomeBeforeRollback != 0 {
		status.Outcome = status.OutcomeBeforeRollback
		status.Error = status.ErrorBeforeRollback
		status.OutcomeBeforeRollback = 0
		status.ErrorBeforeRollback = nil
	}
	if s := ev.def.recoveryStep; s != nil {
		ev.clearStep(s) // an abort can leave the step behind
	}
}

// reopenFailedCompensations prepares the unsuccessful compensations to run again.
func (ev *evaluator) reopenFailedCompensations() {
	for undo, st := range ev.startedSteps {
		switch {
		case undo.compensatedStep == nil || !st.State.Unsuccessful(): // not a failed compensation
		case st.IncompleteRollbacks > 0: // the compensation is a workflow, and its own rollback must complete first
		case st.Loop == nil:
			ev.clearStep(undo)
		case undo.runsPerAgent():
			ev.reopenLoop(undo)
		default:
			// A compensation visits the executions in reverse, so it starts again from the last one.
			ev.reopenLoop(undo).NextItem = lastExecutionNumber(ev.stepState(undo.compensatedStep))
		}
	}
}
