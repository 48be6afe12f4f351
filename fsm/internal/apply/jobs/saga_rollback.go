package jobs

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// A job that would finish inside a saga block rolls back instead. It stays scheduled, with its keys, and
// job.Rollback holds the outcome that it gets afterward.

// EndSagaAttempt changes the state that j, which has not been stored yet, has reached through c, if a saga requires it.
func (a *DurableStepApplier) EndSagaAttempt(old, j *model.Job, c *command.FinishAttempt) {
	if old.Sagas().CancelRequested && j.State != job.Completed {
		j.CancelReason = old.CancelReason
	}
	if j.Steps == nil || j.Steps.Sagas == nil {
		return
	}

	j.EditSteps()
	sagas := j.EditSagas()
	defer dropEmptySagas(j)
	hasLeft := j.Ledger.Sagas.LeftBy == c.Fence
	seen := a.seenByAttempt(j, c, hasLeft)
	isForced := old.CancelRequested && j.Ledger.ForceCancel

	outcome := j.State
	if sagas.CancelRequested && outcome != job.Completed {
		mayReplay := outcome.Waiting() && c.Outcome != job.OutcomeFailed && seen < j.Steps.FinishedCount()
		if mayReplay && a.needsHandler(j, seen) {
			j.ReadyAt = a.LeaderClock
			return
		}
		outcome = job.Cancelled
	}
	sagas.CancelRequested = false

	switch {
	case outcome.Waiting() && len(sagas.Abandoned) > 0:
		a.beginRollback(j, job.Pending, seen)
	case outcome.Waiting(): // the next attempt continues the blocks
	case isForced || !j.InSaga():
		j.State = outcome
		j.FinishedAt = a.Now
		sagas.Abandoned = nil
	default:
		if a.SchemaVersion >= gate.LateCancellation && old.CleaningUp() {
			j.CancelReason = old.CancelReason
		}
		a.beginRollback(j, outcome, seen)
		ledger := j.Ledger.Sagas
		ledger.CausedBy = c.Fence
		ledger.ErrorPattern = c.ErrorPattern

		// Broken or changed code must not roll back every job that reaches it.
		hasDiverged := c.Error != nil && c.Error.Kind == job.DivergedKind
		isHandlersFault := hasDiverged || !hasLeft && len(ledger.Overtaken) == 0 && !WasInterrupted(c.Outcome, c.Error)
		ledger.Outside = outcome != job.Cancelled && isHandlersFault
	}
}

// seenByAttempt returns model.SagaLedger.Seen for the attempt that c finishes.
func (a *DurableStepApplier) seenByAttempt(j *model.Job, c *command.FinishAttempt, hasLeft bool) int {
	// A child may finish while the handler is returning, but the agent has reported each function itself.
	last := a.history.Finished(j, j.Ledger.LastStep)
	mayHaveMissedChild := last != nil && last.Children != nil && last.At > j.DispatchedAt()
	wasBlocked := c.Outcome == job.OutcomeReplay || c.Outcome == job.OutcomeSuspended
	if hasLeft || wasBlocked && !mayHaveMissedChild {
		return j.Steps.FinishedCount()
	}
	return a.seenByHistory(j)
}

// seenByHistory returns model.SagaLedger.Seen from the recorded steps. A handler that has begun a step after an
// outcome would have finished its block first, if that outcome had been the block's last.
func (a *DurableStepApplier) seenByHistory(j *model.Job) (seen int) {
	if j.Steps.Suspended && j.Ledger.CaughtUp {
		return j.Steps.FinishedCount()
	}

	if last := a.history.Finished(j, j.Ledger.LastStep); last != nil {
		seen = last.After
	}
	for _, step := range model.UnfinishedSteps(j.Steps) {
		seen = max(seen, step.After)
	}
	for _, step := range j.Sagas().Steps {
		seen = max(seen, step.After)
	}
	return seen
}

// needsHandler reports whether a replay could settle a completed step, by storing its compensation or finishing its block.
func (a *DurableStepApplier) needsHandler(j *model.Job, seen int) bool {
	return slices.ContainsFunc(j.Sagas().Steps, func(step job.SagaStep) bool {
		finished := a.history.Finished(j, step.Name)
		hasCompleted := finished != nil && finished.Error == nil
		return hasCompleted && a.doubtAbout(j, step, seen) != ""
	})
}

// maxListedDoubts limits the length of an undecided saga's error.
const maxListedDoubts = 10

// Doubt returns why an operator must decide on the rollback of j, or "". It gives a reason for each step that the
// operator must check, because a rollback leaves their work in place. The children of the steps must have finished.
func (a *DurableStepApplier) Doubt(j *model.Job) string {
	sagas, ledger := j.Sagas(), j.SagaLedger()
	var doubts []string
	if ledger.Outside {
		doubts = append(doubts, fact.SagaNotLeft.Text())
	}
	for _, step := range sagas.Steps {
		if doubt := a.doubtAbout(j, step, ledger.Seen); doubt != "" && sagas.Covers(step.Saga) {
			doubts = append(doubts, doubt)
		}
	}

	if len(doubts) > maxListedDoubts {
		return fact.MoreNames.Text(strings.Join(doubts[:maxListedDoubts], "; "), len(doubts)-maxListedDoubts)
	}
	return strings.Join(doubts, "; ")
}

// doubtAbout returns why a rollback could leave the work of a step in place by mistake, or "".
func (a *DurableStepApplier) doubtAbout(j *model.Job, step job.SagaStep, seen int) string {
	if step.Compensation != "" || step.NoEffect {
		return ""
	}

	finished := a.history.Finished(j, step.Name)
	hasCompleted := finished != nil && finished.Error == nil
	hasDoneWork := hasCompleted && (a.SchemaVersion < gate.SagaOutcomes || model.HasDoneWork(finished))
	switch {
	case step.AwaitsCompensation && (hasCompleted || step.HasCompletedChild):
		return fact.CompensationMissing.Text(step.Name)
	case hasCompleted && finished.Number > seen, finished == nil && step.HasCompletedChild:
		return fact.SagaMayHaveEnded.Text(step.Name)
	case !hasDoneWork && (step.Interrupted || step.Fence != 0):
		return fact.StepOutcomeUnknown.Text(step.Name)
	}
	return ""
}

// beginRollback makes j, on which EditSteps was called, roll back before it gets the given state. It stops the
// child steps that the rollback covers.
func (a *DurableStepApplier) beginRollback(j *model.Job, outcome job.State, seen int) {
	sagas := j.EditSagas()
	sagas.Rollback = &job.Rollback{State: outcome, Error: j.Error}
	ledger := j.Ledger.Sagas
	j.Ledger.Sagas = &model.SagaLedger{Compensations: ledger.Compensations, Overtaken: ledger.Overtaken, Seen: seen}

	for i := range j.Steps.ChildSteps {
		s := &j.Steps.ChildSteps[i]
		member := sagas.Step(s.Name)
		isCovered := outcome != job.Pending || member != nil && sagas.Covers(member.Saga)
		if isCovered && s.State == job.ChildStepWaiting {
			s.State = job.ChildStepCancelled
			a.history.StopWaiting(j, s, fact.ParentRollingBack.Text(j.ID))
		}
	}
	awaitCompensations(j)
}

func awaitCompensations(j *model.Job) {
	j.State = job.Scheduled
	j.ReadyAt = 0
	j.FinishedAt = 0
	j.Steps.Suspended = false
}

// cancelSaga handles a cancellation that is not forced, of a job that is rolling back or is in a saga block. Its running
// steps finish first, because stopping one would leave its outcome unknown.
func (a *Controller) cancelSaga(old *model.Job, c *command.Cancel) {
	rollback := old.Sagas().Rollback
	endsJob := rollback != nil && rollback.State != job.Pending
	// A rollback that still waits for its children may become undecided, and a bulk retry must then skip it.
	mayBeRetried := endsJob && !rollback.Decided && rollback.State != job.Cancelled && a.SchemaVersion >= gate.SagaOutcomes
	if old.Sagas().CancelRequested || endsJob && !mayBeRetried {
		return
	}

	j := new(*old).EditSteps()
	j.CancelReason = cmp.Or(c.Reason, old.CancelReason)
	seen := a.steps.seenByHistory(j)
	if rollback == nil && j.State.Waiting() && !a.steps.needsHandler(j, seen) {
		a.rollBackCancelled(old, j, seen)
		return
	}

	j.EditSagas().CancelRequested = true
	if rollback == nil && j.State == job.Scheduled {
		a.jobs.MakeReadyUnlessPaused(j)
	}
	a.jobs.Store(old, j)
	if j.State != old.State {
		a.Events.EmitJob(job.JobReady, j)
	}
	a.Events.EmitJob(job.JobCancelRequested, j).Detail = record.TruncateEventDetail(c.Reason)
}

// rollBackCancelled stores j, a waiting job on which EditSteps was called, as rolling back after a cancellation.
func (a *Controller) rollBackCancelled(old, j *model.Job, seen int) {
	a.steps.beginRollback(j, job.Cancelled, seen)
	j.Steps.Sagas.CancelRequested = false
	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobCancelRequested, j).Detail = record.TruncateEventDetail(j.CancelReason)
	a.Events.EmitJob(job.JobRollingBack, j)
}

// rollBackJob rolls back a finished job whose saga is undecided, whose rollback has stopped, or that was cancelled by force.
func (a *Controller) rollBackJob(c *command.RollBackJob, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}
	r.Job = old.ID
	if old.IsRollingBack() {
		return nil
	}
	if !old.OwesRollback() && (!old.State.Terminal() || !old.InSaga()) { // a retry may have discarded every step
		return fact.NothingToRollBack.Reject(old.ID, old.State)
	}
	if err := a.rejectIfAncestorAwaitsKey(old); err != nil {
		return err
	}

	j := a.steps.resumedRollback(old)
	a.jobs.SettleOrderingKey(old, j)
	// A parent or run that has recorded the job's failure keeps it.
	j.RetriedAlone = j.RunStep != nil || j.Parent != nil && !retryplan.IsAwaited(a.steps.RetrySource(), old)
	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobRollingBack, j)
	return nil
}

// resumedRollback returns a copy of a finished job that rolls back whatever the outcomes of its steps.
func (a *DurableStepApplier) resumedRollback(old *model.Job) *model.Job {
	j := new(*old).EditSteps()
	sagas := j.EditSagas()
	if sagas.Rollback == nil {
		sagas.Rollback = &job.Rollback{State: old.State, Error: old.Error}
	}
	sagas.Rollback.Decided = true
	j.Error = sagas.Rollback.Error
	j.Ledger.ForceCancel = false
	awaitCompensations(j)
	return j
}

// rejectIfRollingBack rejects a request to run the handler of a job that is rolling back.
func rejectIfRollingBack(j *model.Job) *job.Error {
	if j.IsRollingBack() {
		return fact.JobRollingBack.Reject(j.ID)
	}
	return nil
}

// CloseRollback moves the blocks of j, whose compensations have completed, to job.Sagas.RolledBack. It prepares j
// for the outcome that the rollback postponed, and returns that state. EditSteps must have been called on j.
func (a *DurableStepApplier) CloseRollback(j *model.Job) job.State {
	sagas := j.EditSagas()
	rollback := sagas.Rollback
	isCaught := rollback.State == job.Pending

	names := sagas.Abandoned
	for _, step := range sagas.Steps {
		if sagas.Covers(step.Saga) && !slices.Contains(names, step.Saga) {
			names = append(names, step.Saga)
		}
	}
	for _, name := range names {
		saga := summarizeRollback(sagas.Steps, name)
		saga.After = j.Steps.FinishedCount()
		saga.Caught = isCaught
		if isCaught || len(saga.Undone) > 0 { // if nothing was undone, a plain retry may continue the block
			sagas.RolledBack = append(sagas.RolledBack, saga)
		}
	}

	if isCaught {
		a.resumeAfterRollback(j)
	}
	a.history.RefreshSagaSteps(j)
	for _, name := range names {
		a.closeSaga(j, j.RemainsOfSaga(name))
	}
	sagas.Abandoned = nil
	sagas.Rollback = nil
	sagas.CancelRequested = false
	j.Error = rollback.Error
	dropEmptySagas(j)

	if rollback.State == job.Completed {
		j.Checkpoint = nil
		DropWaitsAndSignals(j)
	}
	return rollback.State
}

func summarizeRollback(steps []job.SagaStep, name string) job.RolledBackSaga {
	saga := job.RolledBackSaga{Name: name}
	for _, step := range steps {
		if step.Saga == name {
			saga.Steps = append(saga.Steps, step.Name)
		}
	}
	for _, step := range slices.Backward(steps) {
		if step.Saga == name && step.Undone {
			saga.Steps = append(saga.Steps, step.CompensationStep)
			saga.Undone = append(saga.Undone, step.Name)
		}
	}
	return saga
}

// resumeAfterRollback prepares the steps of j for a handler that has caught the errors of its abandoned blocks.
func (a *DurableStepApplier) resumeAfterRollback(j *model.Job) {
	// The handler will not return to the waits of those blocks, which must not look like a divergence.
	j.Steps.AbandonedWaits = slices.Concat(j.Steps.AbandonedWaits, j.Steps.Waits)
	j.Steps.Waits = nil
	j.Ledger.SuspendedAfter = 0

	// If the rollback has stopped in between, the job has finished, which has cancelled its other child steps too.
	sagas := j.Sagas()
	for i := range j.Steps.ChildSteps {
		s := &j.Steps.ChildSteps[i]
		member := sagas.Step(s.Name)
		isClosed := member != nil && sagas.Covers(member.Saga) || model.RolledBackStep(sagas, s.Name) != nil
		if s.State == job.ChildStepCancelled && !isClosed {
			waits := s.Waits
			*s = reopenedChildStep(new(s.AsStep()), &retryplan.JobPlan{Job: j})
			s.Waits = waits
		}
	}

	if j.CleaningUp() {
		a.restartCleanupDeadline(j)
	}
}

// forceSagaChildren cancels again, this time by force, the children that a rollback waits for.
func (a *DurableStepApplier) forceSagaChildren(j *model.Job) {
	if !j.IsRollingBack() {
		return
	}
	for _, s := range j.Steps.ChildSteps {
		if member := j.Sagas().Step(s.Name); member != nil && member.UnfinishedChildren > 0 && s.State == job.ChildStepCancelled {
			a.history.cancelChildren(j, model.Cancellation{Step: s.Name, End: s.Children.Created, Reason: j.CancelReason, Force: true})
		}
	}
}
