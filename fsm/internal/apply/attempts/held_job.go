package attempts

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// excludesOtherWork reports whether ending j's attempt could start other work that must not overlap it.
// If not, a hold only has to delay j itself, which store.Jobs does.
func excludesOtherWork(j *model.Job) bool {
	isAwaited := j.RunStep != nil || j.Parent != nil || j.Batch != 0 || j.HasDependents()
	return isAwaited || len(j.Concurrency) > 0 || j.Unique != nil || j.Schedule != ""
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

	// heldFinish reads the rest of the command back from these fields.
	j.Error = c.Error
	j.Warning = c.Warning
	j.Attempts[len(j.Attempts)-1].OutputBytes = c.OutputBytes
	a.recordStart(j, job.Duration(c.RunMicros/1000))
	if c.LastLogLineSeq > 0 {
		a.logs.MarkMissingTail(j, c.LastLogLineSeq)
	}

	a.jobs.Store(old, j)
	a.Events.EmitAttempt(job.JobHeld, j)
	return nil
}

// releaseJob ends a job's hold, or the lease of its lost agent.
func (a *attemptApplier) releaseJob(c *command.ReleaseJob, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}

	isFromClient := c.Fence == 0
	if isFromClient && old.State.Active() && old.HeldOutcome == nil {
		return a.releaseLease(old, r)
	}
	isOtherAttempt := !isFromClient && c.Fence != old.Fence
	if !old.IsHeld(a.Now) || isOtherAttempt {
		return fact.JobNotHeld.Reject(c.Job)
	}

	if old.HeldOutcome != nil {
		if isFromClient {
			a.Events.EmitAttempt(job.JobReleased, old)
		}
		return a.applyOutcome(old, heldFinish(old), r)
	}

	j := new(*old)
	j.HeldUntil = 0
	if j.State == job.Scheduled && j.ReadyAt == old.HeldUntil {
		a.jobs.MakeReadyUnlessPaused(j)
	}
	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobReleased, j)
	r.Job = j.ID
	return nil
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
		Error:         j.Error,
		HandlerResult: job.HandlerResult{Warning: j.Warning},
		OutputBytes:   j.Attempts[len(j.Attempts)-1].OutputBytes,
	}
	if j.CancelRequested { // the request arrived during the hold
		c.Outcome = job.OutcomeCancelled
		c.NextState = job.Cancelled
	}
	return c
}
