package store

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// resultRecorder counts the results of attempts, jobs and runs. The leader decides what they mean.
type resultRecorder struct {
	*entry.Context
	rows *tables.ResultLogTable
}

func (a *resultRecorder) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.summarizeResults)}
}

// summarizeResults replaces the counts that the leader has summarized with its new summary. It ignores
// the command if the log no longer has the version on which the summary is based.
func (a *resultRecorder) summarizeResults(c *command.SummarizeResults) *job.Error {
	if !a.rows.HasVersion(a.Namespace, c.Subject, c.ExpectedVersion) {
		return nil
	}
	a.rows.Update(a.Namespace, c.Subject, func(log *record.ResultLog) {
		log.Subtract(c.Covered)
		log.Aggregate = c.Aggregate
		log.Version = max(log.Version+1, a.Index)
	})
	return nil
}

func (a *resultRecorder) add(namespace string, subject model.ResultSubject, result record.Result, id job.ID, message string) {
	a.rows.Update(namespace, subject, func(log *record.ResultLog) {
		log.Version = cmp.Or(log.Version, a.Index)
		log.Add(result, id, record.TruncateEventDetail(message), a.LeaderClock)
	})
}

// addJobFailure counts result with j's error, whose message the leader normalized to pattern.
func (a *resultRecorder) addJobFailure(j *model.Job, result record.Result, pattern string) {
	err := cmp.Or(j.Error, &job.Failure{})
	result.ErrorGroup = cmp.Or(j.ErrorGroup, j.ErrorGroupFor(err.Kind, pattern))
	result.Final = j.State.Terminal()
	a.add(j.Namespace, j.ResultSubject(), result, j.ID, fact.OfFailure(err))
}

// wasRetriedManually reports whether j has failed attempts from before a manual retry. Such a retry
// resets j.Failures, but keeps the attempts.
func wasRetriedManually(j *model.Job) bool { return countFailedAttempts(j) > j.Failures }

// countFailedAttempts includes the attempts before a manual retry, which resets j.Failures. It leaves
// out those before the last successful step.
func countFailedAttempts(j *model.Job) (n int) {
	for i := range j.Attempts {
		if j.Ledger != nil && j.Attempts[i].Number < j.Ledger.ProgressAttempt {
			continue
		}
		if outcome := j.Attempts[i].Outcome; outcome == job.OutcomeFailed || outcome == job.OutcomeTimedOut {
			n++
		}
	}
	return n
}

// RecordAttempt counts the attempt that changed a job from old to j, if it failed or was lost.
func (a *resultRecorder) RecordAttempt(old, j *model.Job, c *command.FinishAttempt) {
	pattern := c.ErrorPattern
	switch {
	case j.Lost > old.Lost:
		a.addJobFailure(j, record.Result{Kind: record.ResultAttemptLost, Repeated: old.Lost > 0}, pattern)
	case j.Failures > old.Failures:
		a.addJobFailure(j, record.Result{
			Kind:     record.ResultAttemptFailed,
			Repeated: old.Failures > 0,
			Retried:  wasRetriedManually(j),
		}, pattern)
	}
}

// RecordStepRetry counts a failure of a step that will run again, like a failed attempt of its job.
func (a *resultRecorder) RecordStepRetry(j *model.Job, retry *job.StepRetry, pattern string) {
	failed := *j
	failed.Error = retry.Error
	a.addJobFailure(&failed, record.Result{Kind: record.ResultAttemptFailed, Repeated: retry.Failures > 1}, pattern)
}

// recordJob counts a job that has finished. old is nil for a new job.
func (a *resultRecorder) recordJob(old, j *model.Job) {
	if old != nil && old.State == j.State {
		return
	}

	switch {
	case j.State == job.Completed:
		a.add(j.Namespace, j.ResultSubject(), record.Result{Kind: record.ResultCompleted}, 0, "")
	case j.State == job.Expired:
		a.add(j.Namespace, j.ResultSubject(), record.Result{Kind: record.ResultExpired}, j.ID, "")
	case j.State.DeadLetter():
		a.addJobFailure(j, record.Result{Kind: record.ResultDeadLetter, Retried: wasRetriedManually(j)}, "")
	}
}

// RecordRun counts a run that has just finished. It skips the iterations of loops, the runs that were
// cancelled or asked to roll back, and the runs of deleted namespaces.
func (a *resultRecorder) RecordRun(old, run *model.Run) {
	wasOpen := old == nil || IsOpenRun(old)
	if run == nil || !wasOpen || IsOpenRun(run) {
		return
	}
	isExempt := run.LoopStep != "" || run.State == job.RunCancelled || run.CompensationRequested
	if isExempt || a.Catalog.InDeletedNamespace(run.Namespace, run.ID) {
		return
	}

	subject := model.ResultSubject{Workflow: run.Workflow}
	if run.Cause.Kind == record.RunCauseSchedule {
		subject.Schedule = run.Cause.Name
	}
	if run.State == job.RunCompleted {
		a.add(run.Namespace, subject, record.Result{Kind: record.ResultCompleted}, 0, "")
		return
	}

	err := cmp.Or(run.Error, &job.RunError{})
	result := record.Result{
		Kind:       record.ResultRunFailed,
		ErrorGroup: model.ErrorGroupOf(err.Step, err.Kind, ""),
		Retried:    run.Retries > 0,
		Final:      true,
	}
	a.add(run.Namespace, subject, result, run.ID, fact.OfRunError(err))
}
