package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Abort returns a transition that fails r with the given error. The transition cancels the run's
// unfinished steps, and their jobs and child runs. It is computed without the definition, so it
// executes no compensations or "finally" steps.
//
// A run that has already finished keeps its result, with one exception. If the run's inbox holds a
// retry or compensation request, the run is marked as failed, because its parent may be waiting for
// a response to that request.
func Abort(r *model.Run, env Env, cause *job.RunError) *Transition {
	t := abort(r, env, len(r.Inbox), cause)
	if r.PausedAt != 0 { // a child cannot process its cancellation while its parent's pause applies
		t.MessageForChildRuns = model.RunResume
	}
	return t
}

// Terminate returns a transition that ends r as cancelled, or nil if r's inbox holds no termination
// request. It is an [Abort] that also terminates the child runs, so that they skip their cleanup
// too.
func Terminate(r *model.Run, env Env) *Transition {
	i := slices.IndexFunc(r.Inbox, func(m model.RunMessage) bool { return m.Terminate })
	if i < 0 {
		return nil
	}

	cause := &job.RunError{
		Kind:    model.TerminatedErrorKind,
		Message: "the run was terminated, so any remaining compensations and finally steps did not run",
	}
	if r.Error != nil {
		cause.Message += "; its earlier error was: " + r.Error.Message
	}

	messageCount := len(r.Inbox)
	if r.State.Ended() {
		messageCount = i + 1 // if the run finished first, the termination must not affect a later retry
	}

	t := abort(r, env, messageCount, TruncateError(cause))
	if t.RunEnded {
		t.Status.End(job.RunCancelled, env.Now())
		t.Status.Reason = r.Inbox[i].Text
	}
	for i := range t.Cancellations {
		t.Cancellations[i].Terminate = true
	}
	return t
}

// isTermination reports whether e, which may be nil, is the error of a terminated run. An error that names a
// step does not count, because it only reports what happened to that step.
func isTermination(e *job.RunError) bool {
	return e != nil && e.Kind == model.TerminatedErrorKind && e.Step == ""
}

// abort implements Abort. It considers and consumes only the first messageCount messages of the inbox. If the
// run has already ended, and none of those messages would reopen it, the transition keeps the run's result.
func abort(r *model.Run, env Env, messageCount int, cause *job.RunError) *Transition {
	t := &Transition{RunTransition: model.RunTransition{ConsumedMessageCount: messageCount, Status: r.RunStatus}}
	status, now := &t.Status, env.Now()
	if r.TransitionCount == 0 { // the run has no state in an older format, so it is safe to record the current version
		status.StateVersion = StateVersion
	}

	reopens := func(m model.RunMessage) bool {
		return m.Kind == model.RunCompensate || m.Kind == model.RunRecover || m.Kind == model.RunRetry
	}
	if status.State.Ended() && !slices.ContainsFunc(r.Inbox[:messageCount], reopens) {
		return t
	}

	// The abort interrupts a rollback, and is about to overwrite the result that caused it. Save that result, so
	// that a retry can finish the rollback and then restore it.
	if r.Phase.IsRollback() {
		status.OutcomeBeforeRollback = status.Outcome
		status.ErrorBeforeRollback = status.Error
	}

	status.End(job.RunFailed, now)
	status.Error = cause
	t.RunEnded = true

	// The run may have computed a result before its cleanup began.
	status.Output = nil
	status.OutputOmitted = false
	status.Flags &^= model.SucceededEarly

	// No step is left to use the leader, a timer or a buffered signal.
	status.NeedsLeader = false
	status.WakeAt = 0
	status.Signals = nil

	abandonRollback(status, r.Steps)

	for i := range r.Steps {
		if !r.Steps[i].State.Ended() {
			t.abortStep(r.Steps[i], env, now)
		}
	}

	// Tell the run's parent whether any job has saved work that a replacement of this run would repeat. Without
	// the definition, it is unknown which of that work was compensated, so every step counts.
	for _, step := range slices.Concat(r.Steps, t.ChangedSteps) {
		status.Flags |= allWork(step.Flags)
	}
	return t
}

// abandonRollback records that an aborted run will not start or continue a rollback by itself.
func abandonRollback(status *model.RunStatus, steps []model.RunStep) {
	// RollbackAlways means that a user has requested a rollback that has not started. If the request stayed, the
	// next call of Advance could reopen the run to perform it. Drop it by restoring the default rule.
	if status.RollbackRule == model.RollbackAlways {
		status.RollbackRule = model.RollbackByPolicy
	}

	// If the run's own rollback or that of a child run is unfinished, mark the run. A retry then repeats the
	// compensations instead of resuming the steps.
	ownIsUnfinished := status.OutcomeBeforeRollback != 0
	childIsUnfinished := slices.ContainsFunc(steps, func(step model.RunStep) bool { return step.IncompleteRollbacks > 0 })
	if ownIsUnfinished || childIsUnfinished {
		status.Flags |= model.RollbackIncomplete
	}
}

const abortReason = "the run ended before the step finished"

// abortStep adds the cancellation of an unfinished step to t. It also cancels the jobs and child
// runs that the step started.
//
// The result of a job or child run normally sets the flags that tell a retry what is safe. An aborted
// run never processes those results, so abortStep assumes the worst for each one that is running:
//   - A child run may be left with an incomplete rollback. Resumable makes a retry resume that child,
//     instead of starting a new one on top of its work.
//   - A job, here or in a child run, may have completed durable steps. HasDurableWork makes a retry
//     that would repeat them require the operator's consent.
func (t *Transition) abortStep(step model.RunStep, env Env, now job.Time) {
	isWorking := step.State == job.StepRunning && !step.InHandler()
	if isWorking && step.Run != 0 {
		step.Flags |= model.Resumable
	}
	if isWorking && (step.Job != 0 || step.Run != 0) {
		step.Flags |= model.HasDurableWork
	}

	// EndOrder records the order in which the run's steps ended, using the run's sequence counter.
	t.Status.LastSequence++
	step.State = job.StepCancelled
	step.FinishedAt = now
	step.EndOrder = t.Status.LastSequence
	step.Error = &job.RunError{Step: step.ID, Kind: stoppedErrorKind, Message: abortReason}

	// The step no longer waits for a stop, a timer, votes or its job's durable steps.
	clearStopRequest(&step)
	step.Until = 0
	step.Reason = ""
	step.Votes = nil
	step.JobSteps = nil

	t.cancelWork(step.ID, step.Job, step.Run)
	if step.Loop != nil {
		t.abortItems(&step, env, now)
	}
	t.ChangedSteps = append(t.ChangedSteps, step)
}

// abortItems cancels the running items of a loop step, and flags them for the same reasons as abortStep.
// The items get the step's error, which must already be set.
func (t *Transition) abortItems(step *model.RunStep, env Env, now job.Time) {
	step.Loop = new(*step.Loop) // the stored row is immutable
	step.Loop.Cancelled += step.Loop.Running
	step.Loop.Running = 0

	env.EachItem(step.ID, job.StepRunning, func(running *model.RunItem) bool {
		t.cancelWork(step.ID, running.Job, running.Child)

		item := *running
		item.State = job.StepCancelled
		item.FinishedAt = now
		item.Error = step.Error
		item.Flags |= model.HasDurableWork
		if item.Child != 0 {
			item.Flags |= model.Resumable
		}
		t.ChangedItems = append(t.ChangedItems, item)

		step.Flags |= model.HasDurableWork // a loop step has the flag if any of its items has it
		return true
	})
}

// cancelWork adds the cancellation of a job or child run to t. It does nothing if both IDs are zero.
func (t *Transition) cancelWork(stepID string, jobID, childRunID job.ID) {
	if jobID == 0 && childRunID == 0 {
		return
	}
	t.Cancellations = append(t.Cancellations, Cancellation{
		Step:        stepID,
		Job:         jobID,
		Run:         childRunID,
		MessageKind: model.RunCancel,
		Reason:      abortReason,
	})
}
