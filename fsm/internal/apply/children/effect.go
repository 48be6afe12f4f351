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
	case jobs.HasUnsettledSteps(child):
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

	return a.hasUnknownAttempt(child)
}

// hasUnknownAttempt reports whether one of the attempts of j may have done its work without completing. A step that
// succeeds later has repeated the work of an interrupted attempt, but not that of the handler's own failed code.
func (a *Tracker) hasUnknownAttempt(j *model.Job) bool {
	progressAttempt := 1
	if j.Ledger != nil {
		progressAttempt = max(1, j.Ledger.ProgressAttempt)
	}

	isStrict := a.SchemaVersion >= gate.SagaOutcomes
	if isStrict && len(j.Attempts) > 0 && j.Attempts[0].Number > progressAttempt { // the job has dropped its oldest attempts
		return true
	}
	return slices.ContainsFunc(j.Attempts, func(at job.Attempt) bool {
		wasRepeated := at.Number < progressAttempt && (!isStrict || jobs.WasInterrupted(at.Outcome, at.Error))
		return !wasRepeated && a.mayHaveWorked(j, at)
	})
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
