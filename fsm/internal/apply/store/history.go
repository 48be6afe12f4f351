package store

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// HistoryRecorder adds jobs, attempts and runs to the statistics over time.
type HistoryRecorder struct {
	*entry.Context
	rows    *tables.HistoryTable
	periods *tables.HistoryPeriodTable
}

func (a *HistoryRecorder) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.recordUptime)}
}

// Advance moves the history to the time of this entry.
func (a *HistoryRecorder) Advance(term uint64) {
	a.rows.Advance(a.LeaderClock)
	a.periods.RecordUptime(a.LeaderClock, term, a.Settings.RestoreIndex)
}

// recordUptime has nothing to do, because Advance runs for every entry.
func (a *HistoryRecorder) recordUptime(*command.RecordUptime) *job.Error { return nil }

// StatsOf returns the statistics to which an event of j must be added.
func (a *HistoryRecorder) StatsOf(j *model.Job) *record.HistoryStats {
	key := record.SeriesKey{Namespace: j.Namespace, Type: j.Type, Queue: j.Queue}
	if j.RunStep == nil { // the history of a workflow's schedule counts runs instead of their jobs
		key.Schedule = j.Schedule
	}
	return a.rows.Edit(key)
}

// recordJob counts a job's change of state. old is nil for a new job.
func (a *HistoryRecorder) recordJob(old, next *model.Job) {
	if old != nil && old.State == next.State {
		return
	}

	if old == nil {
		a.StatsOf(next).Submitted++
	}
	switch {
	case next.State == job.Completed:
		a.StatsOf(next).Completed++
	case next.State.DeadLetter():
		a.StatsOf(next).Failed++
	case next.State == job.Expired:
		a.StatsOf(next).Expired++
	}
}

// RecordAttempt counts the finished attempt j.Attempts[i].
func (a *HistoryRecorder) RecordAttempt(j *model.Job, i int) {
	attempt := &j.Attempts[i]
	failed := attempt.Outcome == job.OutcomeFailed || attempt.Outcome == job.OutcomeTimedOut
	if !failed && attempt.Outcome != job.OutcomeCompleted {
		return
	}

	if failed {
		a.StatsOf(j).FailedAttempts++
	}
	a.StatsOf(j).Run.Add(j.RunTime(i))
}

// RecordRun counts a change to a run that a schedule started. old is nil for a new run, and
// next is nil for a deleted run.
func (a *HistoryRecorder) RecordRun(old, next *model.Run) {
	if next == nil || next.Cause.Kind != record.RunCauseSchedule || a.Catalog.InDeletedNamespace(next.Namespace, next.ID) {
		return
	}

	key := record.SeriesKey{Namespace: next.Namespace, Schedule: next.Cause.Name}
	if old == nil {
		a.rows.Edit(key).Submitted++
		old = new(model.Run)
	}

	timed := HasMeasurableDuration(next)
	if timed && old.StartedAt == 0 {
		a.rows.Edit(key).Wait.Add(job.Duration(next.StartedAt - next.CreatedAt))
	}

	if old.State.Ended() || !next.State.Ended() || next.State == job.RunCancelled {
		return
	}
	stats := a.rows.Edit(key)
	if next.State == job.RunCompleted {
		stats.Completed++
	} else {
		stats.Failed++
		stats.FailedAttempts++
	}
	if timed {
		stats.Run.Add(job.Duration(next.FinishedAt - next.StartedAt))
	}
}

// HasMeasurableDuration reports whether r has started and was never reopened. After a retry or a
// requested rollback, its timestamps include the time for which it waited for an operator.
func HasMeasurableDuration(r *model.Run) bool {
	return r.StartedAt != 0 && r.Retries == 0 && !r.CompensationRequested
}
