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

	if r.Phase.IsRollback() { // a retry completes the rollback, and restores this result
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

	if status.RollbackRule == model.RollbackAlways {
		status.RollbackRule = model.RollbackByPolicy
	}
	hasIncompleteRollback := func(st model.RunStep) bool { return st.IncompleteRollbacks > 0 }
	if status.OutcomeBeforeRollback != 0 || slices.ContainsFunc(r.Steps, hasIncompleteRollback) {
		status.Flags |= model.RollbackIncomplete
	}

	for i := range r.Steps {
		if !r.Steps[i].State.Ended() {
			t.abortStep(r.Steps[i], env, now)
		}
	}
	for _, st := range slices.Concat(r.Steps, t.ChangedSteps) {
		status.Flags |= allWork(st.Flags)
	}
	return t
}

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
	const reason = "the run ended before the step finished"
	cancel := func(jobID, childRunID job.ID) {
		if jobID != 0 || childRunID != 0 {
			t.Cancellations = append(t.Cancellations, Cancellation{
				Step:        step.ID,
				Job:         jobID,
				Run:         childRunID,
				MessageKind: model.RunCancel,
				Reason:      reason,
			})
		}
	}

	stopped := &job.RunError{Step: step.ID, Kind: "stopped", Message: reason}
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
	step.Error = stopped

	// The step no longer waits for a stop, a timer, votes or its job's durable steps.
	clearStopRequest(&step)
	step.Until = 0
	step.Reason = ""
	step.Votes = nil
	step.JobSteps = nil

	cancel(step.Job, step.Run)

	// A loop's jobs and child runs belong to its items, so each running item gets the same treatment.
	if step.Loop != nil {
		step.Loop = new(*step.Loop) // the stored row is immutable
		step.Loop.Cancelled += step.Loop.Running
		step.Loop.Running = 0
		env.EachItem(step.ID, job.StepRunning, func(running *model.RunItem) bool {
			cancel(running.Job, running.Child)
			item := *running
			item.State = job.StepCancelled
			item.FinishedAt = now
			item.Error = stopped
			item.Flags |= model.HasDurableWork
			step.Flags |= model.HasDurableWork
			if item.Child != 0 {
				item.Flags |= model.Resumable
			}
			t.ChangedItems = append(t.ChangedItems, item)
			return true
		})
	}
	t.ChangedSteps = append(t.ChangedSteps, step)
}
