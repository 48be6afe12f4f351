package schedules

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// outcomeRecorder keeps the tick history and the outcomes of schedules.
type outcomeRecorder struct {
	*entry.Context
	tickRows *rowcache.Table[record.TickKey, model.Tick]
}

// The functions in this file maintain model.Schedule.Outcomes. They modify a copy of the schedule's
// row, which the caller must store.

// editOutcomes replaces s.Outcomes with a shallow copy and returns the copy.
func editOutcomes(s *model.Schedule) *job.ScheduleOutcomes {
	s.Outcomes = new(s.OutcomesOrZero())
	return s.Outcomes
}

// recordJobResult records the result of a finished job that s created.
func (a *outcomeRecorder) recordJobResult(s *model.Schedule, j *model.Job) {
	r := job.ScheduleResult{
		State:      j.State.String(),
		PlannedAt:  cmp.Or(j.Tick, j.CreatedAt),
		FinishedAt: a.LeaderClock,
		Job:        j.ID,
		Manual:     j.Tick == 0,
	}
	r.Warning = j.Warning != ""
	if n := len(j.Attempts); n > 0 {
		r.Duration = j.RunTime(n - 1)
		recordDuration(s, r)
		if j.UsesSteps() { // show the elapsed time, but do not judge the schedule's health by its waits
			r.Duration = max(0, j.FinishedAt.Sub(j.CreatedAt))
		}
	}
	var message string
	if j.Error != nil && a.scheduleTarget(s) == access.JobTarget(j.Namespace, j.Spec) {
		message = fact.OfFailure(j.Error)
	}
	a.recordScheduleResult(s, r, message)
}

// recordRunResult records the result of a finished run that s started.
func (a *outcomeRecorder) recordRunResult(s *model.Schedule, run *model.Run) {
	r := job.ScheduleResult{
		State:      run.State.String(),
		PlannedAt:  cmp.Or(run.Tick, run.CreatedAt),
		FinishedAt: a.LeaderClock,
		Run:        run.ID,
		Manual:     run.Tick == 0,
	}
	if store.HasMeasurableDuration(run) {
		r.Duration = max(0, run.FinishedAt.Sub(run.StartedAt))
		recordDuration(s, r)
	}
	var message string
	if run.Error != nil && run.Workflow == s.Workflow {
		message = fact.OfRunError(run.Error)
	}
	a.recordScheduleResult(s, r, message)
}

// recordDuration records the duration of r if it is a success.
func recordDuration(s *model.Schedule, r job.ScheduleResult) {
	if r.Succeeded() {
		o := editOutcomes(s)
		kept := o.Durations[:min(len(o.Durations), job.MaxRecentDurations-1)]
		o.Durations = append([]job.Duration{r.Duration}, kept...)
	}
}

// scheduleTarget returns the target that a role must cover to view s. The schedule stores an error
// message only if it comes from this target, because a narrowed role may not cover any other.
func (a *outcomeRecorder) scheduleTarget(s *model.Schedule) access.Target {
	return access.ScheduleTarget(s.Namespace, &s.ScheduleSpec, a.TypeDefaults(s.Namespace, s.Template.Type))
}

// recordRejectedTick records a tick that could not create its job or run as a failure.
func (a *outcomeRecorder) recordRejectedTick(s *model.Schedule, t *model.Tick) {
	a.recordScheduleResult(s, job.ScheduleResult{
		State:      job.ResultRejected,
		PlannedAt:  t.Planned,
		FinishedAt: a.LeaderClock,
	}, t.Reason)
}

func (a *outcomeRecorder) recordScheduleResult(s *model.Schedule, r job.ScheduleResult, message string) {
	r.PlannedAt = min(r.PlannedAt, a.LeaderClock) // a time from a clock that was ahead would hide all later results
	o := editOutcomes(s)
	addScheduleResult(o, r, record.TruncateEventDetail(message))
	if overlapsByDelay(s) { // such a schedule may always have unfinished jobs
		clearOverrun(o)
	}
	if s.Open > 0 || r.State == job.ResultRejected {
		return
	}
	o.OpenSince = 0
	finishedInTime := r.PlannedAt >= o.LastOverrun && (r.Succeeded() || r.Failed())
	if finishedInTime || s.Overlap == job.OverlapAllow && s.Template.Unique == nil {
		clearOverrun(o)
	}
}

// addScheduleResult adds r to o. If the job or run was retried, r replaces its earlier result.
func addScheduleResult(o *job.ScheduleOutcomes, r job.ScheduleResult, message string) {
	evictedFailures := max(0, o.ConsecutiveFailures-failuresSinceSuccess(o))
	isEarlierResult := func(old job.ScheduleResult) bool {
		return r.State != job.ResultRejected && old.Job == r.Job && old.Run == r.Run
	}
	switch {
	case r.Succeeded():
		o.Successes++
		if supersedes(r, o.LastSuccess) {
			o.LastSuccess = &r
			evictedFailures = 0
		}
	case r.Failed():
		o.Failures++
		if supersedes(r, o.LastFailure) {
			o.LastFailure = &r
			o.LastError = message
		}
	case slices.ContainsFunc(o.Recent, isEarlierResult):
		return // cancelling a retry does not undo the earlier result
	}
	recent := append(make([]job.ScheduleResult, 0, len(o.Recent)+1), o.Recent...)
	recent = append(slices.DeleteFunc(recent, isEarlierResult), r)
	slices.SortStableFunc(recent, func(x, y job.ScheduleResult) int { return compareResults(y, x) })
	if len(recent) > job.MaxRecentResults {
		// If r itself is too old to be listed, it may be a retry of a failure that is already counted.
		if evicted := recent[job.MaxRecentResults]; evicted != r && evicted.Failed() && supersedes(evicted, o.LastSuccess) {
			evictedFailures++
		}
		recent = recent[:job.MaxRecentResults]
	}
	o.Recent = recent
	o.ConsecutiveFailures = evictedFailures + failuresSinceSuccess(o)
	o.FailingSince = cmp.Or(o.FailingSince, r.FinishedAt)
	if o.ConsecutiveFailures == 0 {
		o.FailingSince = 0
	}
}

// failuresSinceSuccess counts the failures in o.Recent that are not older than the last success.
func failuresSinceSuccess(o *job.ScheduleOutcomes) (n int64) {
	for _, r := range o.Recent {
		if r.Failed() && supersedes(r, o.LastSuccess) {
			n++
		}
	}
	return n
}

// compareResults orders results from oldest to newest. A backfill is newer than the tick that it repeats.
func compareResults(x, y job.ScheduleResult) int {
	return cmp.Or(cmp.Compare(x.PlannedAt, y.PlannedAt), cmp.Compare(max(x.Job, x.Run), max(y.Job, y.Run)))
}

// supersedes reports whether r is at least as new as other, which may be nil.
func supersedes(r job.ScheduleResult, other *job.ScheduleResult) bool {
	return other == nil || compareResults(r, *other) >= 0
}

// overruns reports whether s had an unfinished job or run at the planned time of a tick. Ticks that
// catch up together overlap, but they do not overrun. Neither do jobs that overlap because the
// template delays them, unless none has finished since one was ready before the previous tick.
func overruns(s *model.Schedule, planned job.Time) bool {
	o := s.OutcomesOrZero()
	if s.Open == 0 || planned <= o.OpenSince {
		return false
	}
	progressAt := o.OpenSince
	for _, r := range o.Recent {
		progressAt = max(progressAt, r.FinishedAt)
	}
	return !overlapsByDelay(s) || s.TickCursor.Sub(progressAt) > s.Template.Delay
}

func overlapsByDelay(s *model.Schedule) bool {
	return s.Overlap == job.OverlapAllow && s.Template.Delay != 0
}

func (a *outcomeRecorder) recordOverrun(s *model.Schedule, t *model.Tick) {
	o := editOutcomes(s)
	o.OverrunTicks += int64(t.Count)
	o.OverrunSince = cmp.Or(o.OverrunSince, t.Planned)
	o.LastOverrun = min(max(t.Planned, t.Through), a.LeaderClock)
}

func clearOverrun(o *job.ScheduleOutcomes) {
	o.OverrunTicks = 0
	o.OverrunSince = 0
	o.LastOverrun = 0
}

func (a *outcomeRecorder) recordMissedTicks(s *model.Schedule, t *model.Tick) {
	o := editOutcomes(s)
	o.MissedTicks += int64(t.Count)
	o.MissedSince = cmp.Or(o.MissedSince, t.Planned)
	s.LastMiss = &model.Tick{
		Planned: t.Planned,
		Count:   t.Count,
		Action:  t.Action,
		Reason:  record.TruncateEventDetail(t.Reason),
	}
	s.LastMissAt = a.LeaderClock
}

// recordBlockedTick counts a duplicate or obsolete tick as missed, unless the result of one of the
// schedule's own jobs covers it. That job is either unfinished, or holds the unique key for a fixed period.
func (a *outcomeRecorder) recordBlockedTick(s *model.Schedule, t *model.Tick) {
	u := s.Template.Unique
	heldByOwnJob := u != nil && u.Period > 0 && t.Reason == duplicateTickReason(s.LastJob)
	if s.Open == 0 && !heldByOwnJob {
		a.recordMissedTicks(s, t)
	}
}

// recordScheduleStart records that s has created a job or run. That makes up for missed ticks, unless
// it is for an earlier tick. For a manual run, planned is zero.
func (a *outcomeRecorder) recordScheduleStart(s *model.Schedule, id job.ID, planned job.Time) {
	s.LastJob = id
	if o := editOutcomes(s); planned == 0 || planned >= min(o.MissedSince, s.TickCursor) {
		o.MissedTicks = 0
		o.MissedSince = 0
	}
}

// adjustOutcomesForEdit drops the parts of a schedule's outcomes that do not apply to its new definition.
func (a *outcomeRecorder) adjustOutcomesForEdit(old, next *model.Schedule) {
	if old == nil || old.Outcomes == nil {
		return
	}
	o := editOutcomes(next)
	if old.Overlap != next.Overlap || !slices.Equal(old.Expressions, next.Expressions) {
		clearOverrun(o)
	}
	if old.Template.Type != next.Template.Type || old.Workflow != next.Workflow {
		o.Durations = nil
	}
	if a.scheduleTarget(old) != a.scheduleTarget(next) {
		o.LastError = ""
	}
}

// recordUnfiredTicks handles ticks that created no job: it adds them to the schedule's counters and
// reports them. It modifies s, which the caller must store.
func (a *outcomeRecorder) recordUnfiredTicks(s *model.Schedule, t model.Tick) {
	switch n := int64(t.Count); t.Action {
	case job.TickSkipped:
		s.Ticks.Skipped += n
	case job.TickMissed:
		s.Ticks.Missed += n
		a.recordMissedTicks(s, &t)
	case job.TickPaused:
		s.Ticks.Paused += n
	case job.TickUnknown:
		s.Ticks.Unknown += n
		a.recordMissedTicks(s, &t)
	default:
	}
	a.Events.EmitUnfiredTicks(job.ScheduleSkipped, s, &t)
	a.appendTickHistory(s, t)
}

// appendTickHistory adds a tick to a schedule's history, keeping the latest job.MaxTicksKept. It
// modifies s, which the caller must store.
func (a *outcomeRecorder) appendTickHistory(s *model.Schedule, t model.Tick) {
	s.LastHistorySeq++
	t.Seq = s.LastHistorySeq
	t.At = a.Now
	a.tickRows.Put(record.TickKey{Schedule: s.Key(), Seq: s.LastHistorySeq}, &t)
	if gone := s.LastHistorySeq - job.MaxTicksKept; gone > 0 {
		a.tickRows.Remove(record.TickKey{Schedule: s.Key(), Seq: gone})
	}
}
