package wording

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Rows are immutable and shared. Each function in this file returns its argument if that is nil or
// holds no fact, which is the common case, and otherwise a copy.

// Job returns a job as clients see it: like [JobMessages], and with the outcome of its sagas.
func Job(row *model.Job) *model.Job { return withSagaOutcome(JobMessages(row)) }

// JobMessages words a job's errors, warning and cancellation reason. It avoids the indirect calls of wordField, because
// every subscriber of the feed calls it for every event.
func JobMessages(row *model.Job) *model.Job {
	if row == nil {
		return nil
	}

	reason := Text(row.CancelReason)
	cause := failure(row.Error)
	progress := steps(row.Steps)
	if reason != row.CancelReason || cause != row.Error || progress != row.Steps {
		row = new(*row)
		row.CancelReason = reason
		row.Error = cause
		row.Steps = progress
	}
	if row.Spec != nil && row.IgnoredOptions != 0 {
		row = withIgnoredOptions(row)
	}
	if row.FailureOf != nil {
		row = wordField(row, failedJob, func(r *model.Job) **job.FailedJob { return &r.FailureOf })
	}
	return wordList(row, attempt, func(r *model.Job) *[]job.Attempt { return &r.Attempts })
}

// withIgnoredOptions adds to a job's warning which of its task's options the job lacks.
func withIgnoredOptions(row *model.Job) *model.Job {
	warning := IgnoredOptions(row.IgnoredOptions)
	if strings.HasSuffix(row.Warning, warning) { // the row has been worded before
		return row
	}
	if row.Warning != "" {
		warning = row.Warning + "; " + warning
	}
	row = new(*row)
	row.Warning = warning
	return row
}

// IgnoredOptions returns the warning of a job that lacks some of its task's options.
func IgnoredOptions(options model.OptionSet) string {
	return "the task declares " + strings.Join(options.Names(), " and ") + ", which could not be applied to this job"
}

func failedJob(row *job.FailedJob) *job.FailedJob {
	return wordField(row, failure, func(r *job.FailedJob) **job.Failure { return &r.Error })
}

func attempt(row *job.Attempt) *job.Attempt {
	return wordField(row, failure, func(r *job.Attempt) **job.Failure { return &r.Error })
}

func failure(row *job.Failure) *job.Failure {
	return wordField(row, Text, func(r *job.Failure) *string { return &r.Message })
}

func steps(row *job.Steps) *job.Steps {
	row = wordList(row, Step, func(r *job.Steps) *[]job.Step { return &r.Done })
	row = wordField(row, sagas, func(r *job.Steps) **job.Sagas { return &r.Sagas })
	return wordList(row, childStep, func(r *job.Steps) *[]job.ChildStep { return &r.ChildSteps })
}

func sagas(row *job.Sagas) *job.Sagas {
	return wordField(row, rollback, func(r *job.Sagas) **job.Rollback { return &r.Rollback })
}

func rollback(row *job.Rollback) *job.Rollback {
	return wordField(row, failure, func(r *job.Rollback) **job.Failure { return &r.Error })
}

// Step words a durable step's error.
func Step(row *job.Step) *job.Step {
	return wordField(row, failure, func(r *job.Step) **job.Failure { return &r.Error })
}

func childStep(row *job.ChildStep) *job.ChildStep {
	row = wordField(row, failure, func(r *job.ChildStep) **job.Failure { return &r.Error })
	return wordField(row, Text, func(r *job.ChildStep) *string { return &r.Blocked })
}

// Child words a child's error.
func Child(row *job.Child) *job.Child {
	return wordField(row, failure, func(r *job.Child) **job.Failure { return &r.Error })
}

// Run words a run's inbox. The leader writes the rest of the row, from messages that it has read.
func Run(row *model.Run) *model.Run {
	return wordList(row, RunMessage, func(r *model.Run) *[]model.RunMessage { return &r.Inbox })
}

// RunMessage words a message to a run.
func RunMessage(row *model.RunMessage) *model.RunMessage {
	row = wordField(row, Text, func(r *model.RunMessage) *string { return &r.Text })
	row = wordField(row, runError, func(r *model.RunMessage) **job.RunError { return &r.Error })
	return wordField(row, steps, func(r *model.RunMessage) **job.Steps { return &r.JobSteps })
}

func runError(row *job.RunError) *job.RunError {
	return wordField(row, Text, func(r *job.RunError) *string { return &r.Message })
}

// Schedule words a schedule's last miss and last error.
func Schedule(row *model.Schedule) *model.Schedule {
	row = wordField(row, Tick, func(r *model.Schedule) **model.Tick { return &r.LastMiss })
	return wordField(row, outcomes, func(r *model.Schedule) **job.ScheduleOutcomes { return &r.Outcomes })
}

func outcomes(row *job.ScheduleOutcomes) *job.ScheduleOutcomes {
	return wordField(row, Text, func(r *job.ScheduleOutcomes) *string { return &r.LastError })
}

// Tick words a tick's reason.
func Tick(row *model.Tick) *model.Tick {
	return wordField(row, Text, func(r *model.Tick) *string { return &r.Reason })
}

// Operation words a bulk operation's errors.
func Operation(row *model.Operation) *model.Operation {
	row = wordField(row, Text, func(r *model.Operation) *string { return &r.Error })
	return wordList(row, jobError, func(r *model.Operation) *[]job.JobError { return &r.Errors })
}

func jobError(row *job.JobError) *job.JobError {
	return wordField(row, Text, func(r *job.JobError) *string { return &r.Message })
}

// AgentChange words an entry of an agent's history.
func AgentChange(row *job.AgentChange) *job.AgentChange {
	return wordField(row, Text, func(r *job.AgentChange) *string { return &r.Detail })
}

// Event words an event's detail and job.
func Event(row *model.Event) *model.Event {
	row = wordField(row, Text, func(r *model.Event) *string { return &r.Detail })
	return wordField(row, Job, func(r *model.Event) **model.Job { return &r.Row })
}

// Each words the elements of a list. It copies the list if one of them changes.
func Each[E any](list []E, word func(*E) *E) []E {
	result := list
	for i := range list {
		worded := word(&list[i])
		if worded == &list[i] {
			continue
		}
		if &result[0] == &list[0] { // not copied yet
			result = slices.Clone(list)
		}
		result[i] = *worded
	}
	return result
}

// InPlace replaces each row in a list that the caller owns, and returns the list.
func InPlace[R any](rows []*R, word func(*R) *R) []*R {
	for i, row := range rows {
		rows[i] = word(row)
	}
	return rows
}

// wordField applies word to the field of row that the field function selects. If the value changes, it returns
// a copy of the row with the new value. Otherwise it returns row itself.
func wordField[R any, F comparable](row *R, word func(F) F, field func(*R) *F) *R {
	if row == nil {
		return nil
	}

	stored := *field(row)
	if worded := word(stored); worded != stored {
		row = new(*row)
		*field(row) = worded
	}
	return row
}

// wordList is like wordField for a field that holds a list.
func wordList[R, E any](row *R, word func(*E) *E, field func(*R) *[]E) *R {
	if row == nil {
		return nil
	}

	stored := *field(row)
	worded := Each(stored, word)
	wasCopied := len(stored) > 0 && &worded[0] != &stored[0]
	if wasCopied {
		row = new(*row)
		*field(row) = worded
	}
	return row
}
