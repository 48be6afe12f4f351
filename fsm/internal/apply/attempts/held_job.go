package attempts

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// A job is held when its attempt has ended, but the attempt's work may continue outside the agent.

// excludesOtherWork reports whether ending j's attempt could start other work that must not overlap it, such
// as a dependent job or one that needs the same concurrency slot. If so, holdAttempt keeps the attempt open
// during a hold. Otherwise, only j's own next attempt could overlap the work. The outcome is then applied at
// once, and store.Jobs keeps j scheduled until the hold ends.
func excludesOtherWork(j *model.Job) bool {
	isAwaited := j.RunStep != nil || j.Parent != nil || j.Batch != 0 || j.HasDependents()
	return isAwaited || len(j.Concurrency) > 0 || j.Unique != nil || j.Schedule != "" || j.OrderingKey != ""
}

// holdAttempt stores an attempt's outcome without applying it. The job stays running, and so keeps its limits.
func (a *attemptApplier) holdAttempt(old *model.Job, c *command.FinishAttempt) *job.Error {
	if action := actionByOutcome[c.Outcome]; !model.TransitionAllowed(job.Running, action, c.NextState) {
		return fact.WrongState.Reject(c.Job, old.State, action)
	}

	j := old.Clone()
	j.State = job.Running
	j.HeldUntil = c.HeldUntil
	j.HeldOutcome = &model.HeldOutcome{
		Outcome:      c.Outcome,
		NextState:    c.NextState,
		RunAt:        c.RunAt,
		ErrorPattern: c.ErrorPattern,
	}
	if old.Locks != nil { // never in cluster version 1, whose nodes would not store the field
		j.HeldOutcome.Locks = c.Locks
	}

	// heldFinish reads the rest of the command back from these fields.
	j.Error = c.Error
	j.Warning = c.Warning
	j.LastAttempt().OutputBytes = c.OutputBytes
	a.recordStart(j, job.Duration(c.RunMicros/1000))
	if c.LastLogLineSeq > 0 {
		a.logs.MarkMissingTail(j, c.LastLogLineSeq)
	}

	a.jobs.Store(old, j)
	a.Events.EmitAttempt(job.JobHeld, j)
	return nil
}

// releaseJob stops a job from waiting for work that may still be running. There are three kinds of release:
//
//   - The attempt has no outcome yet. A client may give up on it if its agent is lost.
//   - holdAttempt has postponed the attempt's outcome, which is applied now.
//   - The outcome has been applied, and the hold only delays the job's next attempt.
func (a *attemptApplier) releaseJob(c *command.ReleaseJob, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}

	isFromClient := c.Fence == 0 // when a hold expires, the leader names the attempt by its fence
	hasPostponedOutcome := old.HeldOutcome != nil
	awaitsOutcome := old.State.Active() && !hasPostponedOutcome
	if isFromClient && awaitsOutcome {
		return a.releaseLease(old, r)
	}

	isOtherAttempt := !isFromClient && c.Fence != old.Fence
	if !old.IsHeld(a.Now) || isOtherAttempt {
		return fact.JobNotHeld.Reject(c.Job)
	}

	if hasPostponedOutcome {
		if isFromClient {
			a.Events.EmitAttempt(job.JobReleased, old)
		}
		return a.applyOutcome(old, heldFinish(old), r)
	}

	a.releaseDelay(old, r)
	return nil
}

// releaseDelay ends a hold that only delays the job's next attempt. The job becomes ready, unless it is
// paused or is scheduled for a later time than the end of the hold.
func (a *attemptApplier) releaseDelay(old *model.Job, r *command.Result) {
	j := new(*old)
	j.HeldUntil = 0
	if j.State == job.Scheduled && j.ReadyAt == old.HeldUntil {
		a.jobs.MakeReadyUnlessPaused(j)
	}
	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobReleased, j)
	r.Job = j.ID
}

// heldFinish rebuilds the command that holdAttempt postponed.
func heldFinish(j *model.Job) *command.FinishAttempt {
	held := j.HeldOutcome
	c := &command.FinishAttempt{
		Job:           j.ID,
		Fence:         j.Fence,
		Outcome:       held.Outcome,
		NextState:     held.NextState,
		RunAt:         held.RunAt,
		ErrorPattern:  held.ErrorPattern,
		Locks:         held.Locks,
		Error:         j.Error,
		HandlerResult: job.HandlerResult{Warning: j.Warning},
		OutputBytes:   j.LastAttempt().OutputBytes,
	}
	if j.CancelRequested { // the request arrived during the hold
		c.Outcome = job.OutcomeCancelled
		c.NextState = job.Cancelled
	}
	return c
}
