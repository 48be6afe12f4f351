package children

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// hasUnknownEffect reports whether a child that has just finished may have done work that it has neither completed nor
// undone. old is its previous version. Like a function, a child that fails conclusively is taken to have had no effect.
func (a *Tracker) hasUnknownEffect(old, child *model.Job) bool {
	switch {
	case child.State == job.Completed:
		return false
	case hasUnsettledSteps(child):
		return true
	case child.EndedByRollback() != nil:
		return false
	case child.InSaga():
		return true
	case child.SagaLedger().CausedBy != 0: // its rollback found nothing to undo
		return false
	case child.State == job.Cancelled && !old.IsRollingBack() && hasBegunWork(child): // even if no attempt was interrupted
		return true
	}

	return slices.ContainsFunc(child.Attempts, func(at job.Attempt) bool {
		wasRepeated := child.Ledger != nil && at.Number < child.Ledger.ProgressAttempt
		return !wasRepeated && a.mayHaveWorked(child, at)
	})
}

// hasUnsettledSteps reports whether j has a step with an unknown outcome, or a finished saga block that stands. Nothing
// that it tests is stored before cluster version 4.
func hasUnsettledSteps(j *model.Job) bool {
	isUnsettled := func(saga job.ClosedSaga) bool { return saga.Finished || len(saga.Unknown) > 0 }
	hasUnknownStep := j.Ledger != nil && (len(j.Ledger.UnknownSteps) > 0 || j.Ledger.MoreUnknownSteps)
	return hasUnknownStep || slices.ContainsFunc(j.Sagas().Closed, isUnsettled)
}

// hasBegunWork reports whether j has saved any progress other than an open wait.
func hasBegunWork(j *model.Job) bool {
	hasChildren := j.Ledger != nil && j.Ledger.Children > 0
	hasContinued := j.Steps != nil && j.Steps.Continuations > 0
	return j.Steps.FinishedCount() > 0 || j.Checkpoint != nil || hasChildren || hasContinued
}

// mayHaveWorked reports whether an attempt of j may have done its work without completing.
func (a *Tracker) mayHaveWorked(j *model.Job, at job.Attempt) bool {
	hasReportedError := at.Error != nil && (at.Outcome == job.OutcomeFailed || at.Outcome == job.OutcomeSnoozed)
	if !hasReportedError || a.SchemaVersion < gate.SagaOutcomes {
		return jobs.WasInterrupted(at.Outcome, at.Error)
	}

	// An SDK reports an uncaught step error as permanent, whatever the step's own error was.
	if at.Error.Permanent && at.Error.Step != "" && at.Error.Kind != job.DivergedKind {
		if step := a.history.Finished(j, at.Error.Step); step != nil && step.Error != nil {
			return a.history.LastCallWasInconclusive(j, step.Name)
		}
	}
	return !jobs.IsConclusive(at.Error)
}

// runHasUnknownEffect is like hasUnknownEffect for a workflow run.
func (a *Tracker) runHasUnknownEffect(run *model.Run) bool {
	if run.State == job.RunCancelled {
		return true
	}
	return run.State != job.RunCompleted && a.SchemaVersion >= gate.SagaOutcomes && slices.ContainsFunc(run.Steps, a.runStepMayHaveWorked)
}

// runStepMayHaveWorked reports whether a step of a finished run has failed, but may have done its work. A run keeps
// neither the jobs of a loop nor those of a step's earlier attempts, so their outcomes count as unknown.
func (a *Tracker) runStepMayHaveWorked(step model.RunStep) bool {
	switch {
	case step.Error == nil || step.StartCount == 0:
		return false
	case step.StartCount > 1 || step.Loop != nil || step.Run != 0:
		return true
	case step.Job != 0:
		j := a.jobs.Find(step.Job)
		return j == nil || !j.State.Terminal() || a.hasUnknownEffect(j, j)
	default: // the step has sent a request, or has done nothing outside the run
		isOwnError := step.Error.Step == step.ID
		return isOwnError && (step.State == job.StepTimedOut || step.Error.HTTPStatus != 0 || step.Error.Kind == lostRequestKind)
	}
}

// lostRequestKind is the kind of the error of a workflow step whose request was in flight when the leader changed.
const lostRequestKind = "unknown"
