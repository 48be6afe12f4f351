package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// historyRecorder adds jobs, attempts and runs to the statistics over time.
type historyRecorder struct {
	*entryContext
	rows    *tables.HistoryTable
	periods *tables.HistoryPeriodTable
}

func (a *historyRecorder) commands() []commandHandler {
	return []commandHandler{noResult(a.recordUptime)}
}

// advance moves the history to the time of this entry.
func (a *historyRecorder) advance(term uint64) {
	a.rows.Advance(a.leaderClock)
	a.periods.RecordUptime(a.leaderClock, term, a.settings.RestoreIndex)
}

// recordUptime has nothing to do, because advance runs for every entry.
func (a *historyRecorder) recordUptime(*command.RecordUptime) *job.Error { return nil }

// statsOf returns the statistics to which an event of j must be added.
func (a *historyRecorder) statsOf(j *model.Job) *record.HistoryStats {
	key := record.SeriesKey{Namespace: j.Namespace, Type: j.Type, Queue: j.Queue}
	if j.RunStep == nil { // the history of a workflow's schedule counts runs instead of their jobs
		key.Schedule = j.Schedule
	}
	return a.rows.Edit(key)
}

// recordJob counts a job's change of state. old is nil for a new job.
func (a *historyRecorder) recordJob(old, next *model.Job) {
	if old != nil && old.State == next.State {
		return
	}
	if old == nil {
		a.statsOf(next).Submitted++
	}
	switch {
	case next.State == job.Completed:
		a.statsOf(next).Completed++
	case next.State.DeadLetter():
		a.statsOf(next).Failed++
	case next.State == job.Expired:
		a.statsOf(next).Expired++
	}
}

// recordAttempt counts the finished attempt j.Attempts[i].
func (a *historyRecorder) recordAttempt(j *model.Job, i int) {
	at := &j.Attempts[i]
	failed := at.Outcome == job.OutcomeFailed || at.Outcome == job.OutcomeTimedOut
	if !failed && at.Outcome != job.OutcomeCompleted {
		return
	}
	if failed {
		a.statsOf(j).FailedAttempts++
	}
	a.statsOf(j).Run.Add(j.RunTime(i))
}

// recordRun counts a change to a run that a schedule started. old is nil for a new run, and
// next is nil for a deleted run.
func (a *historyRecorder) recordRun(old, next *model.Run) {
	if next == nil || next.Cause.Kind != record.RunCauseSchedule || a.catalog.InDeletedNamespace(next.Namespace, next.ID) {
		return
	}
	key := record.SeriesKey{Namespace: next.Namespace, Schedule: next.Cause.Name}
	if old == nil {
		a.rows.Edit(key).Submitted++
		old = new(model.Run)
	}
	timed := hasMeasurableDuration(next)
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

// hasMeasurableDuration reports whether r has started and was never reopened. After a retry or a
// requested rollback, its timestamps include the time for which it waited for an operator.
func hasMeasurableDuration(r *model.Run) bool {
	return r.StartedAt != 0 && r.Retries == 0 && !r.CompensationRequested
}
