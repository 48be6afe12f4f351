package admission

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// codeNotDelayed is the error code of an edit whose start time would have no effect.
const codeNotDelayed = "job_not_delayed"

// checkStartTime rejects a new start time that would have no effect, because j waits for something other than its delay.
func checkStartTime(j *model.Job, change *job.JobChange, now job.Time) *Rejection {
	start := change.RunAt
	if change.Delay > 0 {
		start = now.Add(change.Delay)
	}
	if start == 0 || j.State != job.Scheduled {
		return nil
	}

	obstacle := obstacleToStart(j, start, now)
	if obstacle == "" {
		return nil
	}
	// The error names no field, because "delay": "0s" and "run_at": null result in the same change.
	return newRejection(codeNotDelayed, fieldError("", "the start time would have no effect, because the job "+obstacle))
}

// obstacleToStart returns why a scheduled job would ignore a start time, and what to do instead. It returns "" if
// the time postpones the job or removes a delay.
func obstacleToStart(j *model.Job, start, now job.Time) string {
	if j.IsRollingBack() {
		return "is rolling back its saga"
	}
	if j.IsSuspended() {
		if j.ReadyAt != 0 && start >= j.ReadyAt {
			return ""
		}
		return "is suspended in a durable step; to end a sleep or wait early, promote the job"
	}
	// A hold can end early, so a later start time still matters.
	if j.IsHeld(now) && start <= now && j.ReadyAt <= j.HeldUntil {
		return "is held until its last attempt has stopped; to start it earlier, release the job"
	}

	isDelayed := j.ReadyAt > now || j.RunAt > now
	switch {
	case start > now, isDelayed:
		return ""
	case j.Paused != nil:
		return "is paused; resume it"
	case j.JobAhead != 0:
		return fmt.Sprintf("is in line behind job %d; it starts when the earlier jobs with its ordering key have finished", j.JobAhead)
	case j.AwaitsTurn:
		return "waits for its schedule's overlap policy; to override the policy, promote the job"
	case len(j.WaitingFor) > 0:
		return "waits for other jobs; to start it without them, promote the job"
	}
	return ""
}
