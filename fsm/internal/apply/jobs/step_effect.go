package jobs

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// A step that did not complete had no effect only if each of its calls ended conclusively. This file records the other
// steps: in job.SagaStep for the job's own rollback, and outside a block for the rollback of the job's parent.

// The kinds of errors with which agents report work that they have stopped or lost.
const (
	timeoutErrorKind = "timeout"
	crashErrorKind   = "worker_crashed"
)

// notStartedKind is the base kind with which an SDK reports that it rejected a payload before calling the handler.
const notStartedKind = "handler_not_started"

// badResultKind is the kind with which an SDK reports that it cannot encode or decode a result.
const badResultKind = "bad_result"

// maxUnknownSteps limits model.StepLedger.UnknownSteps.
const maxUnknownSteps = 100

// WasInterrupted reports whether an attempt ended at a point that its handler did not choose.
func WasInterrupted(outcome job.Outcome, cause *job.Failure) bool {
	isStopped := outcome == job.OutcomeLost || outcome == job.OutcomeTimedOut || outcome == job.OutcomeCancelled
	return isStopped || cause != nil && (cause.Kind == crashErrorKind || cause.Kind == timeoutErrorKind && outcome == job.OutcomeFailed)
}

// IsConclusive reports whether an error shows that its call or attempt had no effect. It tests the kind for a snooze,
// because an open circuit or an error rule also snoozes work that has timed out.
func IsConclusive(cause *job.Failure) bool {
	switch cause.Kind {
	case timeoutErrorKind, crashErrorKind, job.StepCancelledKind:
		return false
	case job.DivergedKind, job.ResultDiscardedCode, badResultKind: // an SDK, not the handler, has marked these as permanent
		return false
	case job.SnoozedKind:
		return true
	default:
		return cause.Permanent || slices.Contains(cause.BaseKinds, notStartedKind)
	}
}

// LastCallWasInconclusive reports whether the latest recorded call of the named function may have done its work despite
// its error. It finds the calls that ended before cluster version 4, which marked no step for them.
func (h *StepHistory) LastCallWasInconclusive(j *model.Job, name string) bool {
	var cause *job.Failure
	if wait, _ := model.FindWait(j.Steps, name); wait.Retry != nil {
		cause = wait.Retry.Error
	} else if step := h.Finished(j, name); step != nil && step.Kind == job.StepFunction {
		cause = step.Error
	}

	// A cancellation also ends steps that are not running.
	return cause != nil && cause.Kind != job.StepCancelledKind && cause.Kind != job.JobCancelledKind && !IsConclusive(cause)
}

// markFailedCall marks the step that c reports, if its function has failed inconclusively.
func (a *DurableStepApplier) markFailedCall(j *model.Job, c *command.SaveStep) {
	if c.Error == nil || IsConclusive(c.Error) || a.SchemaVersion < gate.SagaOutcomes {
		return
	}

	// In a block, endSagaCall knows whether the cancelled step was running.
	if c.Error.Kind != job.StepCancelledKind || j.Sagas().Step(c.Name) == nil {
		a.history.MarkUnknown(j, c.Name)
	}
}

// MarkUnknown records that a call or a child of the named step may have done its work without succeeding.
func (h *StepHistory) MarkUnknown(j *model.Job, name string) {
	if j.Sagas().Step(name) != nil {
		j.EditSagas().Step(name).Interrupted = true
		return
	}

	ledger := j.Ledger
	isAwaited := j.Parent != nil || j.RunStep != nil
	switch {
	case h.SchemaVersion < gate.SagaOutcomes, !isAwaited, slices.Contains(ledger.UnknownSteps, name):
	case model.HasDoneWork(h.Finished(j, name)): // a child has lost a race
	case len(ledger.UnknownSteps) >= maxUnknownSteps:
		ledger.MoreUnknownSteps = true
	default:
		ledger.UnknownSteps = append(slices.Clip(ledger.UnknownSteps), name)
	}
}

// HasUnsettledSteps reports whether j has a step with an unknown outcome, or a finished saga block that stands. Nothing
// that it tests is stored before cluster version 4.
func HasUnsettledSteps(j *model.Job) bool {
	isUnsettled := func(saga job.ClosedSaga) bool { return saga.Finished || len(saga.Unknown) > 0 }
	hasUnknownStep := j.Ledger != nil && (len(j.Ledger.UnknownSteps) > 0 || j.Ledger.MoreUnknownSteps)
	return hasUnknownStep || slices.ContainsFunc(j.Sagas().Closed, isUnsettled)
}

// markCompleted records that the named step has done its work, so that its earlier calls no longer matter.
func (h *StepHistory) markCompleted(j *model.Job, name string) {
	if h.SchemaVersion < gate.SagaOutcomes {
		return
	}

	j.Ledger.UnknownSteps = withoutMatches(j.Ledger.UnknownSteps, func(unknown string) bool { return unknown == name })
	if j.Sagas().Step(name) != nil {
		j.EditSagas().Step(name).Completed = true
	}
}

// RefreshSagaSteps is like refreshSagaStep for all steps in the blocks of j, on which EditSagas was called.
func (h *StepHistory) RefreshSagaSteps(j *model.Job) {
	for i := range j.Steps.Sagas.Steps {
		h.refreshSagaStep(j, &j.Steps.Sagas.Steps[i])
	}
}

// refreshSagaStep adds to a step what j recorded before the step joined its block, or before cluster version 4.
func (h *StepHistory) refreshSagaStep(j *model.Job, step *job.SagaStep) {
	if h.SchemaVersion >= gate.SagaOutcomes && !step.Completed {
		step.Completed = model.HasDoneWork(h.Finished(j, step.Name))
		step.Interrupted = step.Interrupted || h.LastCallWasInconclusive(j, step.Name)
	}
}
