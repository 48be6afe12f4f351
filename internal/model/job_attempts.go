package model

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// LatestAttemptNumber returns the number of the latest attempt, starting at 1. It returns zero if
// the job was never dispatched.
//
//apigen:public
func (j *Job) LatestAttemptNumber() int {
	if n := len(j.Attempts); n > 0 {
		return j.Attempts[n-1].Number
	}
	return j.AttemptsDropped
}

// LastAttempt returns the last element of Attempts, which must not be empty.
func (j *Job) LastAttempt() *job.Attempt { return &j.Attempts[len(j.Attempts)-1] }

// AttemptIndex returns the position in Attempts of the attempt with the given fence, or -1.
func (j *Job) AttemptIndex(fence job.Fence) int {
	return slices.IndexFunc(j.Attempts, func(a job.Attempt) bool { return a.Fence == fence })
}

// AttemptCount returns the attempt number to show to people. Unlike LatestAttemptNumber, it does not
// increase when a suspended job resumes.
//
//apigen:public
func (j *Job) AttemptCount() int { return j.AttemptCountAt(j.LatestAttemptNumber()) }

// AttemptCountAt returns what AttemptCount was during the attempt with the given number. If the job uses
// steps, attempts that are no longer stored are taken to be suspensions.
//
//apigen:public
func (j *Job) AttemptCountAt(number int) int {
	if number == 0 || !j.UsesSteps() {
		return number
	}
	count := 1
	for _, at := range j.Attempts {
		if at.Number < number && !at.IsSuspension() && at.Outcome != job.OutcomeRevoked {
			count++
		}
	}
	return count
}

// EverStarted reports whether the job has had an attempt. A revoked attempt counts only if it saved
// progress. Once a job has started, ExpiresAt no longer applies to it.
func (j *Job) EverStarted() bool {
	if j.AttemptsDropped > 0 || j.HasSavedProgress() {
		return true
	}
	for i := range j.Attempts {
		if j.Attempts[i].Outcome != job.OutcomeRevoked {
			return true
		}
	}
	return false
}

// WasInterrupted reports whether one of the job's attempts was lost or revoked.
func (j *Job) WasInterrupted() bool {
	for i := range j.Attempts {
		if outcome := j.Attempts[i].Outcome; outcome == job.OutcomeLost || outcome == job.OutcomeRevoked {
			return true
		}
	}
	return false
}

// DispatchedAt returns when the latest attempt was dispatched, or zero if there is none.
func (j *Job) DispatchedAt() job.Time {
	if len(j.Attempts) == 0 {
		return 0
	}
	return j.LastAttempt().DispatchedAt
}

// WaitingSince returns the time from which a job's wait for an agent is measured. It differs from
// ReadyAt after a pause or a lost attempt, because the job then keeps its position in the queue.
func (j *Job) WaitingSince() job.Time {
	since := max(j.ReadyAt, j.ResumedAt)
	for i := range j.Attempts {
		if a := &j.Attempts[i]; a.Outcome != job.OutcomeRevoked {
			since = max(since, a.FinishedAt)
		}
	}
	return since
}

// RunTime returns the duration of the finished attempt j.Attempts[i], including the attempts that it
// continues.
func (j *Job) RunTime(i int) job.Duration {
	return j.RunTimeBefore(i) + attemptDuration(&j.Attempts[i])
}

// RunTimeBefore returns the total duration of the attempts that j.Attempts[i] continues. Those are the
// attempts that suspended or snoozed the job since it last had a result.
func (j *Job) RunTimeBefore(i int) job.Duration {
	total := j.DroppedRunTime
	for k := range i {
		att := &j.Attempts[k]
		switch {
		case att.Outcome.Postpones():
			total += attemptDuration(att)
		case att.Outcome == job.OutcomeLost, att.Outcome == job.OutcomeRevoked:
			// It is unknown how long the handler ran, so the attempt neither adds to the total nor resets it.
		default:
			total = 0 // the attempt had a result, so the next one does not continue it
		}
	}
	return total
}

func attemptDuration(a *job.Attempt) job.Duration {
	if a.StartedAt == 0 {
		return 0
	}
	return max(0, a.FinishedAt.Sub(a.StartedAt))
}
