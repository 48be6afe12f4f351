package store

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// failureRecorder adds the results of attempts, jobs and runs to the failure statistics.
type failureRecorder struct {
	*entry.Context
	rows *tables.FailureStatsTable
}

func subjectOf(j *model.Job) record.FailureSubject {
	return record.FailureSubject{Namespace: j.Namespace, Queue: j.Queue, Type: j.Type}
}

func (a *failureRecorder) addSuccess(subject record.FailureSubject) {
	a.rows.Update(subject, a.LeaderClock, func(s *record.FailureStats) { s.AddSuccess(a.LeaderClock, a.Settings) })
}

func (a *failureRecorder) addFailure(subject record.FailureSubject, f record.Failure) {
	a.rows.Update(subject, a.LeaderClock, func(s *record.FailureStats) { s.AddFailure(f, a.LeaderClock, a.Settings) })
}

func exampleOf(j *model.Job, pattern string) record.FailureExample {
	err := cmp.Or(j.Error, &job.Failure{})
	group := cmp.Or(j.ErrorGroup, model.ErrorGroupOf(j.Type, err.Kind, pattern))
	return record.FailureExample{ID: j.ID, Error: record.TruncateEventDetail(err.Message), Group: group, Final: j.State.Terminal()}
}

// countFailedAttempts includes the attempts before a manual retry, which resets j.Failures. It leaves
// out those before the last successful step.
func countFailedAttempts(j *model.Job) (n int) {
	for i := range j.Attempts {
		if j.Ledger != nil && j.Attempts[i].Number < j.Ledger.ProgressAttempt {
			continue
		}
		if o := j.Attempts[i].Outcome; o == job.OutcomeFailed || o == job.OutcomeTimedOut {
			n++
		}
	}
	return n
}

// RecordAttempt counts the attempt that changed a job from old to j, if it failed, was lost or met an outage.
// It ignores a manually retried job, because old dead letters that fail again are not a new problem.
func (a *failureRecorder) RecordAttempt(old, j *model.Job, c *command.FinishAttempt) {
	switch pattern := c.ErrorPattern; {
	case c.Uncounted && c.Outcome == job.OutcomeSnoozed:
		a.addFailure(subjectOf(j), record.Failure{FailureExample: exampleOf(j, pattern), Class: record.LostAttempts, Repeated: len(j.Attempts) > 1, InOutage: true})
	case j.Lost > old.Lost:
		a.addFailure(subjectOf(j), record.Failure{FailureExample: exampleOf(j, pattern), Class: record.LostAttempts, Repeated: old.Lost > 0})
	case j.Failures > old.Failures && countFailedAttempts(j) <= j.Failures:
		a.addFailure(subjectOf(j), record.Failure{FailureExample: exampleOf(j, pattern), Class: record.FailedAttempts, Repeated: old.Failures > 0})
	}
}

// RecordStepRetry counts a failure of a step that will run again, like a failed attempt of its job.
func (a *failureRecorder) RecordStepRetry(j *model.Job, retry *job.StepRetry, pattern string) {
	failed := *j
	failed.Error = retry.Error
	a.addFailure(subjectOf(j), record.Failure{FailureExample: exampleOf(&failed, pattern), Class: record.FailedAttempts, Repeated: retry.Failures > 1})
}

// recordJob counts a job that has finished. old is nil for a new job.
func (a *failureRecorder) recordJob(old, j *model.Job) {
	switch {
	case old != nil && old.State == j.State:
	case j.State == job.Completed:
		a.addSuccess(subjectOf(j))
	case j.State == job.Expired:
		a.addFailure(subjectOf(j), record.Failure{FailureExample: record.FailureExample{ID: j.ID}, Class: record.ExpiredJobs})
	case j.State.DeadLetter():
		a.addFailure(subjectOf(j), record.Failure{FailureExample: exampleOf(j, ""), Class: record.DeadLetters, Repeated: countFailedAttempts(j) > j.Failures})
	}
}

// RecordRun counts a run that has finished, unless it is an iteration of a loop.
func (a *failureRecorder) RecordRun(old, r *model.Run) {
	wasOpen := old == nil || IsOpenRun(old)
	if r == nil || !wasOpen || IsOpenRun(r) {
		return
	}
	subject := record.FailureSubject{Namespace: r.Namespace, Workflow: r.Workflow}
	switch {
	case r.LoopStep != "", r.State == job.RunCancelled, r.CompensationRequested, a.Catalog.InDeletedNamespace(r.Namespace, r.ID):
	case r.State == job.RunCompleted:
		a.addSuccess(subject)
	default:
		err := cmp.Or(r.Error, &job.RunError{})
		example := record.FailureExample{ID: r.ID, Error: record.TruncateEventDetail(err.Message), Group: model.ErrorGroupOf(err.Step, err.Kind, ""), Final: true}
		a.addFailure(subject, record.Failure{FailureExample: example, Class: record.FailedRuns, Repeated: r.Retries > 0})
	}
}
