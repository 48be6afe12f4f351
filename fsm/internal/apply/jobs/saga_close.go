package jobs

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// A block that finishes or is rolled back drops its steps and compensations. job.Sagas.Closed keeps the names of the
// steps whose work remains, or may remain. The functions in this file need a job on which EditSagas was called.

// maxClosedSagas limits job.Sagas.Closed, which is rewritten with each step of a job that runs blocks in a loop.
const maxClosedSagas = 100

// finishSaga closes a block that has ended normally, unless a cancellation came first and a rollback can reverse
// all its work. Such a block keeps its steps, and is rolled back when the job ends.
func (a *DurableStepApplier) finishSaga(j *model.Job, name string) {
	ledger := j.Ledger.Sagas
	if slices.Contains(ledger.Overtaken, name) {
		return
	}

	a.history.RefreshSagaSteps(j)
	if a.SchemaVersion >= gate.LateCancellation && j.AwaitsHandlerStop() && isReversible(j.Sagas(), name) {
		ledger.Overtaken = append(slices.Clip(ledger.Overtaken), name)
		return
	}

	remains := j.RemainsOfSaga(name)
	remains.Finished = true
	a.closeSaga(j, remains)
}

// isReversible reports whether the named block has steps, and a compensation for each one that has done work.
func isReversible(sagas job.Sagas, name string) bool {
	isPermanent := func(step job.SagaStep) bool {
		return step.Saga == name && (step.Completed || step.HasCompletedChild) && step.Compensation == "" && !step.NoEffect
	}
	return sagas.HasSteps(name) && !slices.ContainsFunc(sagas.Steps, isPermanent)
}

// EndsOvertakenSaga reports whether c would let j complete or continue as new, although one of its blocks has ended
// after a cancellation and must be rolled back. Unlike the other functions here, it does not modify j.
func EndsOvertakenSaga(j *model.Job, c *command.FinishAttempt) bool {
	return len(j.SagaLedger().Overtaken) > 0 && (c.Outcome == job.OutcomeCompleted || j.Ledger.Next != nil && c.Outcome != job.OutcomeFailed)
}

// closeSaga replaces the steps of a block with what remains of them.
func (a *DurableStepApplier) closeSaga(j *model.Job, remains job.ClosedSaga) {
	removeSagaSteps(j, func(step job.SagaStep) bool { return step.Saga == remains.Name })
	if a.SchemaVersion < gate.SagaOutcomes || remainingSteps(remains) == 0 {
		return
	}

	sagas := j.Steps.Sagas
	sagas.Closed = append(sagas.Closed, remains)
	steps := 0
	for _, saga := range sagas.Closed {
		steps += remainingSteps(saga)
	}
	for len(sagas.Closed) > maxClosedSagas || len(sagas.Closed) > 1 && steps > job.MaxSagaSteps {
		steps -= remainingSteps(sagas.Closed[0])
		sagas.Closed = sagas.Closed[1:]
		sagas.MoreClosed++
	}
}

func remainingSteps(saga job.ClosedSaga) int { return len(saga.Standing) + len(saga.Unknown) }

// reopenSaga returns the remaining steps of a closed block to it, because a retry or new code continues the block.
// The handler sends their compensations again.
func (a *DurableStepApplier) reopenSaga(j *model.Job, name string) *job.Error {
	sagas := j.Steps.Sagas
	i := slices.IndexFunc(sagas.Closed, func(saga job.ClosedSaga) bool { return saga.Name == name })
	if i < 0 {
		return nil
	}

	remains := sagas.Closed[i]
	sagas.Closed = withoutElement(sagas.Closed, i)
	for _, member := range slices.Concat(remains.Standing, remains.Unknown) {
		step, err := a.findOrAddSagaStep(j, name, member)
		if err != nil {
			return err
		}
		step.HasCompletedChild = !step.Completed && slices.Contains(remains.Standing, member)
		step.Interrupted = slices.Contains(remains.Unknown, member)
	}
	return nil
}

// rewindClosedSagas returns the records of closed blocks without the steps that a retry runs again as new steps.
func rewindClosedSagas(closed []job.ClosedSaga, plan *retryplan.JobPlan) (kept []job.ClosedSaga) {
	for _, saga := range closed {
		saga.Standing = withoutMatches(saga.Standing, plan.Discards)
		saga.Unknown = withoutMatches(saga.Unknown, plan.Discards)
		if remainingSteps(saga) > 0 && !slices.Contains(plan.Restarted, saga.Name) {
			kept = append(kept, saga)
		}
	}
	return kept
}
