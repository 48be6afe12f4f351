package jobs

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// A job whose handler has asked to clean up passes through three phases after it is cancelled:
//
//  1. Requested (Cleanup.Until is set). The handler finishes its running steps and starts only shielded ones.
//  2. Delivered (Cleanup.Step is set). Every step that the handler was blocked on has failed with
//     job.JobCancelledKind. That is part of the history, so each replay is cancelled at the same place.
//     Later steps run normally.
//  3. Finished. The handler has returned, or the cancellation was forced by an operator or the deadline.

// allowCleanup records that a job's handler wants to clean up if the job is cancelled, and how long it may take.
func (a *DurableStepApplier) allowCleanup(c *command.AllowCleanup) *job.Error {
	old, err := a.jobs.RequireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}

	j := new(*old).EditSteps()
	editCleanup(j).Timeout = c.Timeout
	if j.Sagas().CancelRequested { // the handler can now receive the cancellation that was waiting for its saga
		j.EditSagas().CancelRequested = false
		a.restartCleanupDeadline(j)
	}
	a.jobs.Put(old, j)
	return nil
}

// editCleanup replaces j.Steps.Cleanup with a copy, and returns the copy.
func editCleanup(j *model.Job) *job.Cleanup {
	j.Steps.Cleanup = entry.CopyOrZero(j.Steps.Cleanup)
	return j.Steps.Cleanup
}

// wantsCleanup reports whether a cancellation that is not forced goes to j's handler.
func wantsCleanup(j *model.Job) bool {
	return j.Steps != nil && j.Steps.Cleanup != nil && !j.State.Terminal() && !j.CancelRequested
}

func (a *DurableStepApplier) restartCleanupDeadline(j *model.Job) {
	cleanup := editCleanup(j)
	cleanup.Until = a.LeaderClock.Add(cleanup.Timeout)
}

// requestCleanup begins the cancellation of j, and wakes it if necessary.
func (a *DurableStepApplier) requestCleanup(j *model.Job) {
	a.restartCleanupDeadline(j)
	if j.Steps.Suspended && j.Ledger.CaughtUp {
		a.deliverCancellation(j, model.AwaitedSteps(j.Steps)) // stop the children even if no agent is free
	}
	if j.State == job.Scheduled {
		j.State = job.Pending
		j.ReadyAt = a.Now
	}
}

// deliverCancellation fails the named steps and all other unfinished steps with job.JobCancelledKind. A named
// step that is not stored yet has no known kind, so it is recorded as a function. The first step to fail becomes
// Cleanup.Step, and the time allowed for the cleanup counts from then.
func (a *DurableStepApplier) deliverCancellation(j *model.Job, names []string) {
	cause := &job.Failure{Kind: job.JobCancelledKind, Message: cmp.Or(j.CancelReason, fact.JobCancelled.Text())}
	seen := j.Steps.FinishedCount()
	names = slices.Clone(names)
	for _, step := range model.UnfinishedSteps(j.Steps) {
		names = append(names, step.Name)
	}

	for _, name := range names {
		if a.history.Finished(j, name) != nil {
			continue
		}
		if !a.interrupt(j, name, cause) {
			a.history.Append(j, job.Step{
				Name:      name,
				Kind:      job.StepFunction,
				After:     seen,
				Epoch:     j.Ledger.Epoch,
				Error:     cause,
				StartedAt: a.Now,
				At:        a.Now,
			})
		}
		if j.CancellationUndelivered() {
			editCleanup(j).Step = name
			a.restartCleanupDeadline(j)
		}
	}
}

// forceCancellation makes the children of j skip their cleanup, including those that have already begun it.
func (a *DurableStepApplier) forceCancellation(j *model.Job) {
	j.Ledger.ForceCancel = true
	a.forceSagaChildren(j)
	if !j.CleaningUp() || j.CancellationUndelivered() {
		return
	}

	// The cancellation failed Cleanup.Step and possibly later steps. Cancel their children again, this time by force.
	for step := range model.StepsBackward(j, a.history.Finished) {
		if step.Children != nil && model.DeliveredCancellation(step) {
			a.history.cancelChildren(j, model.Cancellation{
				Step:   step.Name,
				End:    step.Children.Created,
				Reason: j.CancelReason,
				Force:  true,
			})
		}
		if step.Name == j.Steps.Cleanup.Step {
			return
		}
	}
}

// CleanupTimeout returns the error of a job whose cleanup is overdue, or nil.
func (a *DurableStepApplier) CleanupTimeout(j *model.Job) *job.Failure {
	if !j.CleaningUp() || j.IsRollingBack() || j.Steps.CleanupDeadline() > a.LeaderClock {
		return nil
	}
	return &job.Failure{Kind: job.CleanupTimeoutKind, Message: fact.CleanupTimedOut.Text(j.Steps.Cleanup.Timeout)}
}

// CleanupResult decides whether the attempt that c finishes also ends the cleanup of j. If so, it returns the
// error and the outcome that replace those in c:
//   - The outcome is a cancellation if the attempt was stopped at the cleanup's deadline, or if the handler
//     has cleaned up and then returned or rethrown the cancellation.
//   - It is a failure if a cleanup step failed or may have been skipped, so that an operator is alerted.
//
// Otherwise, the error is nil, and c applies unchanged.
func (a *DurableStepApplier) CleanupResult(j *model.Job, c *command.FinishAttempt) (*job.Failure, job.Outcome) {
	if !j.CleaningUp() {
		return nil, c.Outcome
	}
	if j.CancelRequested && c.Outcome != job.OutcomeCompleted {
		return a.CleanupTimeout(j), job.OutcomeCancelled
	}
	cancellation := a.history.Finished(j, j.Steps.Cleanup.Step)
	if cancellation == nil {
		return nil, c.Outcome // the cancellation has not been delivered yet
	}

	reportedStep := a.history.Finished(j, entry.CopyOrZero(c.Error).Step)
	isRethrown := reportedStep != nil && model.DeliveredCancellation(reportedStep) && c.Error.Kind != job.DivergedKind
	wouldContinueAsNew := j.Ledger.Next != nil && c.Outcome != job.OutcomeFailed
	endsCancelled := isRethrown || c.Outcome == job.OutcomeCompleted || wouldContinueAsNew
	// A handler that reports an earlier failure was compensating for it when the cancellation arrived.
	wasCompensating := reportedStep != nil && reportedStep.Error != nil && reportedStep.Number < cancellation.Number
	if !endsCancelled && !wasCompensating {
		return nil, c.Outcome
	}

	if step := a.possibleCleanup(j, cancellation); step != nil && !c.Shielded {
		return &job.Failure{
			Kind:      retryplan.CleanupSkippedKind,
			Step:      step.Name,
			Permanent: true,
			Message:   fact.CleanupSkipped.Text(step.Name),
		}, job.OutcomeFailed
	}
	if step := a.failedCleanup(j, cancellation); step != nil {
		failure := *step.Error
		failure.Step = step.Name
		failure.Permanent = true
		return &failure, job.OutcomeFailed
	}

	if !endsCancelled {
		return nil, c.Outcome
	}
	return &job.Failure{
		Kind:    job.JobCancelledKind,
		Message: cancellation.Error.Message,
		Step:    cancellation.Name,
	}, job.OutcomeCancelled
}

// failedCleanup returns the last function or child step that failed after the cancellation, or nil. It searches
// the history because the handler's own error can hide such a failure: parallel branches report only their first
// error, which is the cancellation.
func (a *DurableStepApplier) failedCleanup(j *model.Job, cancellation *job.Step) *job.Step {
	for step := range model.StepsBackward(j, a.history.Finished) {
		if step.Number <= cancellation.Number {
			break
		}
		isWait := step.Kind == job.StepSleep || step.Kind == job.StepSignal
		if step.Error != nil && !isWait && !model.DeliveredCancellation(step) {
			return step
		}
	}
	return nil
}

// possibleCleanup returns a step that the cancellation may have interrupted while the handler was already cleaning
// up, or nil. Such a step cannot be told apart from ordinary work unless the handler shields its cleanup, so two
// kinds of cancelled steps are suspected:
//   - A function, which may be the first step of a finally block.
//   - A step that starts children directly after a failed step, which may be a compensation such as a refund.
func (a *DurableStepApplier) possibleCleanup(j *model.Job, cancellation *job.Step) *job.Step {
	if cancellation.Number == 1 && j.Steps.Continuations == 0 {
		return nil // there was nothing to clean up
	}

	var cancelledChildStep *job.Step
	for step := range model.StepsBackward(j, a.history.Finished) {
		switch {
		case step.Number < cancellation.Number && step.Error != nil: // the last step before the cancellation failed
			return cancelledChildStep
		case step.Number < cancellation.Number:
			return nil
		case !model.DeliveredCancellation(step): // not interrupted by the cancellation
		case step.Kind == job.StepFunction:
			return step
		case step.Kind == job.StepInvoke, step.Kind == job.StepMap:
			cancelledChildStep = step
		}
	}
	return nil
}
