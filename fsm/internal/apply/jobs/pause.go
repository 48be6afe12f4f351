package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Pausing a job sets its state to Scheduled. This removes the job from the ready index and from the
// leader's in-memory queues. The job keeps its ReadyAt time, so resuming the job restores its
// original position in the queue.

// pauseOrResumeJob pauses or resumes a waiting job.
func (a *Controller) pauseOrResumeJob(c *command.PauseJob, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}
	r.Job = old.ID
	if !c.Paused && old.State.Waiting() && old.Paused == nil {
		return nil
	}

	action := model.ActResume
	if c.Paused {
		action = model.ActPause
	}
	if !model.ActionAllowed(old.State, action) {
		cause := fact.WrongState.Reject(c.Job, old.State, action)
		if old.State.Active() {
			cause = fact.NotPausable.Wrap(cause)
		}
		return cause
	}

	if !c.Paused {
		a.resumeJob(old, "")
		return nil
	}
	if old.IsRollingBack() && old.Sagas().Rollback.State != job.Pending { // its handler will not run again
		return fact.JobRollingBack.Reject(old.ID)
	}
	if old.Paused != nil && a.ShortensPause(c.Until, old.Paused.Until) {
		return nil
	}

	j := new(*old)
	j.State = job.Scheduled
	j.Paused = a.NewPause(old.Paused, c.Reason, c.Until)
	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobPaused, j).Detail = record.TruncateEventDetail(c.Reason)
	return nil
}

// resumeJob ends a job's pause. The job becomes pending, unless it is still waiting for its run
// time or for dependencies.
func (a *Controller) resumeJob(old *model.Job, detail string) {
	j := new(*old)
	j.Paused = nil
	j.ResumedAt = a.Now
	if j.ReadyAt != 0 && j.ReadyAt <= a.Now {
		j.State = job.Pending
	}
	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobResumed, j).Detail = detail
}

// rejectIfPaused returns a rejection if j is paused. It is called for requests to run a job
// immediately. Such a request must not override a pause, because the client may not know that the
// job is paused.
func rejectIfPaused(j *model.Job) *job.Error {
	if j.Paused == nil {
		return nil
	}
	return fact.JobPaused.Reject(j.ID)
}
