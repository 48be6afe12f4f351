package agenttest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// cancel cancels a job, unless it has finished or has already been cancelled. There are three cases:
//   - If the handler has asked to clean up or is in a saga, the job keeps running and is told of the request.
//   - If the job under test is running, the agent cancels the handler and reports the result.
//   - Any other job ends immediately.
func (c *cluster) cancel(j *simJob, reason string) {
	dispatch := &j.dispatch
	if j.result != nil || j.cancelReason != "" {
		return
	}

	j.cancelReason = cmp.Or(reason, agent.ErrCancelled.Error())
	switch {
	case dispatch.CleanupMillis > 0 || len(j.sagas.steps) > 0:
		dispatch.CancelRequested = true
		c.outbox = append(c.outbox, wire.Message{StepAck: &wire.StepAck{
			Job:             dispatch.Job,
			Fence:           dispatch.Fence,
			CancelRequested: true,
		}})
		j.cleanupDeadline = c.now + millis(dispatch.CleanupMillis)
		if (j.isShielded || j.isCancelledInSaga()) && slices.Contains(c.suspended, j) {
			c.resume(j)
		}
	case j.isRunning && j == c.root:
		c.outbox = append(c.outbox, wire.Message{Cancel: &wire.Cancel{
			Job:    dispatch.Job,
			Fence:  dispatch.Fence,
			Reason: reason,
		}})
	default:
		c.finish(j, failedResult("cancelled", "cancelled", j.cancelReason))
	}
}

// isCancelledInSaga reports whether the job's next attempt is its last chance to finish its block.
func (j *simJob) isCancelledInSaga() bool {
	return j.dispatch.CancelRequested && j.dispatch.CleanupMillis == 0
}

func (j *simJob) isCleaningUp() bool { return j.result == nil && j.dispatch.CancelRequested }

// deliverCancellation ends the named steps with the job's cancellation, and restarts the time limit for its cleanup.
func (c *cluster) deliverCancellation(j *simJob, names []string) {
	j.cleanupDeadline = c.now + millis(j.dispatch.CleanupMillis)
	for _, name := range names {
		c.endStep(j.step(name), wire.CompletedStep{Error: &wire.Failure{Kind: job.JobCancelledKind, Message: j.cancelReason}})
	}
}

func (j *simJob) hasReceivedCancellation() bool {
	return slices.ContainsFunc(j.history, isCancellation)
}

// isCancellation reports whether a step ended because its own job, rather than a child, was cancelled.
func isCancellation(o wire.CompletedStep) bool {
	return o.Error != nil && o.Error.Kind == job.JobCancelledKind && o.Child == 0
}

// incompleteCleanup returns the failure to record if a cancelled job's cleanup has failed, or if the cancellation
// may have stopped one of its steps. Otherwise, it returns nil.
func (j *simJob) incompleteCleanup(result *wire.Result) *wire.Failure {
	hasContinued := j.continuation != nil && result.Outcome != "failed"
	mayHaveCleanedUp := result.Outcome == "completed" || hasContinued ||
		j.isCausedByCancellation(result.Error) || j.wasCompensating(result.Error)
	if !mayHaveCleanedUp {
		return nil
	}

	name := j.possibleCleanup()
	if result.Shielded || name == "" {
		return j.failedCleanup()
	}
	return &wire.Failure{
		Kind:      "cleanup_skipped",
		Step:      name,
		Permanent: true,
		Message: fmt.Sprintf(
			"the cancellation stopped step %q, which may be part of the cleanup; pass agent.Shield(ctx) to all cleanup steps", name),
	}
}

// failedCleanup returns the error of the last function or child step that failed after the cancellation, or nil.
func (j *simJob) failedCleanup() *wire.Failure {
	firstCancelled := slices.IndexFunc(j.history, isCancellation)
	if firstCancelled < 0 {
		return nil
	}

	for _, outcome := range slices.Backward(j.history[firstCancelled:]) {
		isWait := outcome.Kind == job.StepSleep || outcome.Kind == job.StepSignal
		if outcome.Error != nil && !isWait && !isCancellation(outcome) {
			failure := *outcome.Error
			failure.Step = outcome.Name
			failure.Permanent = true
			return &failure
		}
	}
	return nil
}

// wasCompensating reports whether failure blames a step that failed before the cancellation arrived.
func (j *simJob) wasCompensating(failure *wire.Failure) bool {
	firstCancelled := slices.IndexFunc(j.history, isCancellation)
	if failure == nil || firstCancelled < 0 {
		return false
	}
	return slices.ContainsFunc(j.history[:firstCancelled], func(o wire.CompletedStep) bool {
		return o.Name == failure.Step && o.Error != nil
	})
}

// possibleCleanup returns the name of a step that the cancellation may have interrupted while the handler was
// already cleaning up, or "". Unless the handler shields its cleanup, such a step looks like ordinary work. Like a
// node, possibleCleanup therefore suspects two kinds of cancelled steps:
//   - A function, which may be the first step of the cleanup.
//   - A step that starts children directly after a failed step, which may be a compensation.
func (j *simJob) possibleCleanup() (name string) {
	firstCancelled := slices.IndexFunc(j.history, isCancellation)
	isFirstStepOfJob := firstCancelled == 0 && j.dispatch.Epoch == 0
	if firstCancelled < 0 || isFirstStepOfJob {
		return ""
	}

	followsFailure := firstCancelled > 0 && j.history[firstCancelled-1].Error != nil
	for _, outcome := range slices.Backward(j.history[firstCancelled:]) {
		if !isCancellation(outcome) {
			continue
		}
		if outcome.Kind == job.StepFunction {
			return outcome.Name
		}
		if followsFailure && (outcome.Kind == job.StepInvoke || outcome.Kind == job.StepMap) {
			name = outcome.Name
		}
	}
	return name
}

// isCausedByCancellation reports whether failure blames a step that ended with the job's cancellation.
func (j *simJob) isCausedByCancellation(failure *wire.Failure) bool {
	if failure == nil || failure.Kind == job.DivergedKind {
		return false
	}
	return slices.ContainsFunc(j.history, func(o wire.CompletedStep) bool {
		return o.Name == failure.Step && isCancellation(o)
	})
}
