package jobs

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// A saga block's steps are recorded before they run, and their compensations before their results. The cluster
// therefore needs no handler to know what a rollback owes, and which outcomes are unknown. This file keeps those
// records, saga_close.go ends a block, saga_rollback.go begins a rollback, and package children runs it.

// updateSaga records an event in a saga block. Like saveDurableStep, it emits no event.
func (a *DurableStepApplier) updateSaga(c *command.UpdateSaga) *job.Error {
	old, err := a.jobs.RequireCallerAttempt(&command.AttemptRef{Job: c.Job, Fence: c.Fence})
	if err != nil || a.PredatesRestore(c.Fence) {
		return err
	}
	if slices.ContainsFunc(old.Sagas().RolledBack, func(s job.RolledBackSaga) bool { return s.Name == c.Saga }) {
		return fact.SagaRolledBack.Reject(c.Saga)
	}

	j := new(*old).EditSteps()
	sagas := j.EditSagas()
	switch c.Action {
	case command.SagaBegin:
		err = a.beginSagaStep(j, c)
	case command.SagaCompensate:
		err = a.storeSagaResult(j, c)
	case command.SagaFinish:
		a.finishSaga(j, c.Saga)
	case command.SagaLeave:
		// A block without steps may have finished in an earlier attempt. Its error says nothing about the others.
		if sagas.HasSteps(c.Saga) {
			j.Ledger.Sagas.LeftBy = c.Fence
		}
	case command.SagaAbandon:
		if len(sagas.Abandoned)+len(sagas.RolledBack) >= job.MaxSteps {
			return fact.TooManySteps.Reject(job.MaxSteps)
		}
		if !slices.Contains(sagas.Abandoned, c.Saga) {
			sagas.Abandoned = append(sagas.Abandoned, c.Saga)
		}
	}
	if err != nil {
		return err
	}

	dropEmptySagas(j)
	a.jobs.Put(old, j)
	return nil
}

// beginSagaStep records that a function or a step's children are about to start. It records nothing if the job has
// been cancelled, or if the command is a late duplicate. The agent's node then tells the agent not to start them.
func (a *DurableStepApplier) beginSagaStep(j *model.Job, c *command.UpdateSaga) *job.Error {
	wait, _ := model.FindWait(j.Steps, c.Step)
	hasReported := a.history.Finished(j, c.Step) != nil || wait.Retry != nil && c.Attempt <= wait.Retry.Attempts
	if hasReported || j.CancelRequested || j.Sagas().CancelRequested {
		return nil
	}

	step, err := a.joinSaga(j, c)
	if err != nil {
		return err
	}
	if c.Attempt > 0 {
		isOtherCall := step.Fence != c.Fence || step.Call != c.Attempt
		step.Interrupted = step.Interrupted || step.Fence != 0 && isOtherCall
		step.Fence = c.Fence
		step.Call = c.Attempt
	}
	step.After = j.Steps.FinishedCount()
	step.NoEffect = c.NoEffect

	// An earlier call may have returned without its result being stored. Its compensation remains owed.
	hasReturned := step.Compensation != "" && !step.AwaitsCompensation
	if hasReturned {
		return nil
	}
	step.AwaitsCompensation = c.Expected
	return setCompensation(j, step, c.Compensation)
}

// storeSagaResult stores the compensation that the handler has built from a step's result.
func (a *DurableStepApplier) storeSagaResult(j *model.Job, c *command.UpdateSaga) *job.Error {
	step, err := a.joinSaga(j, c)
	if err != nil {
		return err
	}
	if a.resultOmitsWork(j, step) {
		return nil
	}
	step.AwaitsCompensation = false
	return setCompensation(j, step, c.Compensation)
}

// resultOmitsWork reports whether a failed step has returned its children's results, as a settled map does, although
// one child's outcome is unknown. A compensation built from those results would hide that child from the rollback. A
// step with the option always already has a compensation, and its handler has vouched for it.
func (a *DurableStepApplier) resultOmitsWork(j *model.Job, step *job.SagaStep) bool {
	if a.SchemaVersion < gate.SagaOutcomes || !step.Interrupted || step.Compensation != "" {
		return false
	}
	finished := a.history.Finished(j, step.Name)
	return finished != nil && finished.Children != nil && finished.Error != nil
}

// joinSaga returns the record of the step that c names.
func (a *DurableStepApplier) joinSaga(j *model.Job, c *command.UpdateSaga) (*job.SagaStep, *job.Error) {
	if err := a.reopenSaga(j, c.Saga); err != nil {
		return nil, err
	}
	return a.findOrAddSagaStep(j, c.Saga, c.Step)
}

func (a *DurableStepApplier) findOrAddSagaStep(j *model.Job, saga, name string) (*job.SagaStep, *job.Error) {
	sagas := j.Steps.Sagas
	if sagas.Step(name) == nil {
		if len(sagas.Steps) >= job.MaxSagaSteps {
			return nil, fact.TooManySagaSteps.Reject(job.MaxSagaSteps)
		}

		added := job.SagaStep{Name: name}
		if open := j.Steps.ChildStep(name); open != nil { // new code has put a block around the step
			added.UnfinishedChildren = open.Children.Created - open.Children.Completed - open.Children.Failed
		}
		sagas.Steps = append(sagas.Steps, added)
	}

	step := sagas.Step(name)
	step.Saga = saga
	a.history.refreshSagaStep(j, step)
	return step, nil
}

// setCompensation replaces the compensation of a step, unless submit is nil.
func setCompensation(j *model.Job, step *job.SagaStep, submit *command.Submit) *job.Error {
	if submit == nil {
		return nil
	}
	if err := store.CheckChildLimits(j, &submit.Spec); err != nil {
		return err
	}

	ledger := j.Ledger.Sagas
	others := withoutMatches(ledger.Compensations, func(c model.Compensation) bool { return c.Step == step.Name })
	ledger.Compensations = append(others, model.Compensation{Step: step.Name, Spec: new(submit.Spec)})
	if ledger.CompensationBytes() > job.MaxCompensationBytes {
		return fact.CompensationsTooLarge.Reject(job.MaxCompensationBytes >> 20)
	}
	step.Compensation = submit.Spec.Type
	return nil
}

// removeSagaSteps removes the matching steps with their compensations. EditSagas must have been called on j.
func removeSagaSteps(j *model.Job, matches func(job.SagaStep) bool) {
	sagas, ledger := j.Steps.Sagas, j.Ledger.Sagas
	sagas.Steps = withoutMatches(sagas.Steps, matches)
	ledger.Compensations = withoutMatches(ledger.Compensations, func(c model.Compensation) bool { return sagas.Step(c.Step) == nil })
}

// withoutMatches is like withoutElement, for all elements that match.
func withoutMatches[T any](list []T, matches func(T) bool) (kept []T) {
	for _, element := range list {
		if !matches(element) {
			kept = append(kept, element)
		}
	}
	return kept
}

// dropEmptySagas removes the saga state of j if nothing is left in it.
func dropEmptySagas(j *model.Job) {
	s := j.Sagas()
	if len(s.Steps)+len(s.Abandoned)+len(s.RolledBack)+len(s.Closed)+s.MoreClosed == 0 && s.Rollback == nil && !s.CancelRequested {
		j.Steps.Sagas = nil
		if j.SagaLedger().CausedBy == 0 {
			j.Ledger.Sagas = nil
		}
	}
}

// endSagaCall records that the function of a step has reported, if the step is in a saga block.
func endSagaCall(j *model.Job, c *command.SaveStep) {
	if step := j.Sagas().Step(c.Name); step == nil || step.Fence == 0 {
		return
	}

	step := j.EditSagas().Step(c.Name)
	wasStopped := c.Error != nil && (c.Error.Kind == timeoutErrorKind || c.Error.Kind == job.StepCancelledKind)
	step.Interrupted = step.Interrupted || wasStopped || step.Fence != c.Fence
	step.Fence = 0
	step.Call = 0
}

// countSagaChild follows the record of a child from old, which may be nil, to next, if its step is in a saga block.
// Unlike the counts in job.Children, these continue after the step has stopped waiting.
func countSagaChild(j *model.Job, name string, old, next *job.Child) {
	if j.Sagas().Step(name) == nil {
		return
	}

	step := j.EditSagas().Step(name)
	if old != nil && !old.State.Terminal() {
		step.UnfinishedChildren = max(0, step.UnfinishedChildren-1) // the child may be older than the block
	}
	if !next.State.Terminal() {
		step.UnfinishedChildren++
	}
	step.HasCompletedChild = step.HasCompletedChild || next.State == job.Completed
}

// continueSagas lets the handler of a retried job continue its blocks. It is separate from rewindSagas, because a
// descendant is rewound long before it runs again, and must stay undecided in case its parent never resumes it.
func continueSagas(j *model.Job) {
	if j.Ledger == nil || j.Ledger.Sagas == nil {
		return
	}

	sagas := j.EditSagas()
	if sagas.Rollback != nil {
		j.HandlerResult = job.HandlerResult{} // the handler may have returned before the saga became undecided
	}
	sagas.Rollback = nil
	sagas.Abandoned = nil
	sagas.CancelRequested = false
	j.Ledger.Sagas = &model.SagaLedger{Compensations: j.Ledger.Sagas.Compensations}
	dropEmptySagas(j)
}

// rewindSagas applies a retry that runs the handler again to the saga steps of j.
func rewindSagas(j *model.Job, plan *retryplan.JobPlan) {
	if j.Ledger.Sagas == nil {
		return
	}

	sagas := j.EditSagas()
	removeSagaSteps(j, func(step job.SagaStep) bool { return plan.Discards(step.Name) })
	for i := range sagas.Steps {
		sagas.Steps[i].After = plan.Renumber(sagas.Steps[i].After)
	}
	sagas.RolledBack = withoutMatches(sagas.RolledBack, func(s job.RolledBackSaga) bool { return slices.Contains(plan.Restarted, s.Name) })
	for i := range sagas.RolledBack {
		sagas.RolledBack[i].After = plan.Renumber(sagas.RolledBack[i].After)
	}
	sagas.Closed = rewindClosedSagas(sagas.Closed, plan)
	dropEmptySagas(j)
}
