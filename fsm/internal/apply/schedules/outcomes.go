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
	result := job.ScheduleResult{
		State:      j.State.String(),
		PlannedAt:  cmp.Or(j.Tick, j.CreatedAt),
		FinishedAt: a.LeaderClock,
		Job:        j.ID,
		Manual:     j.Tick == 0,
	}
	result.Warning = j.Warning != ""
	if n := len(j.Attempts); n > 0 {
		result.Duration = j.RunTime(n - 1)
		recordDuration(s, result)
		if j.UsesSteps() { // show the total time including waits; the health statistics above use only the run time
			result.Duration = max(0, j.FinishedAt.Sub(j.CreatedAt))
		}
	}

	var message string
	if j.Error != nil && a.scheduleTarget(s) == access.TargetOfJob(j) {
		message = fact.OfFailure(j.Error)
	}
	a.recordScheduleResult(s, result, message)
}

// recordRunResult records the result of a finished run that s started.
func (a *outcomeRecorder) recordRunResult(s *model.Schedule, run *model.Run) {
	result := job.ScheduleResult{
		State:      run.State.String(),
		PlannedAt:  cmp.Or(run.Tick, run.CreatedAt),
		FinishedAt: a.LeaderClock,
		Run:        run.ID,
		Manual:     run.Tick == 0,
	}
	if store.HasMeasurableDuration(run) {
		result.Duration = max(0, run.FinishedAt.Sub(run.StartedAt))
		recordDuration(s, result)
	}

	var message string
	if run.Error != nil && run.Workflow == s.Workflow {
		message = fact.OfRunError(run.Error)
	}
	a.recordScheduleResult(s, result, message)
}

// recordDuration records the duration of result if it is a success.
func recordDuration(s *model.Schedule, result job.ScheduleResult) {
	if !result.Succeeded() {
		return
	}
	outcomes := editOutcomes(s)
	kept := outcomes.Durations[:min(len(outcomes.Durations), job.MaxRecentDurations-1)]
	outcomes.Durations = append([]job.Duration{result.Duration}, kept...)
}

// scheduleTarget returns the target that a role must cover to view s. An edit can change that target while older
// jobs are still running. The schedule stores an error message only if it comes from the current target, because
// those who may view the schedule might not be allowed to view any other.
func (a *outcomeRecorder) scheduleTarget(s *model.Schedule) access.Target {
	return access.ScheduleTarget(s.Namespace, &s.ScheduleSpec, a.TypeDefaults(s.Namespace, s.Template.Type))
}

// recordRejectedTick records a tick that could not create its job or run as a failure.
func (a *outcomeRecorder) recordRejectedTick(s *model.Schedule, tick *model.Tick) {
	a.recordScheduleResult(s, job.ScheduleResult{
		State:      job.ResultRejected,
		PlannedAt:  tick.Planned,
		FinishedAt: a.LeaderClock,
	}, tick.Reason)
}

// recordScheduleResult adds a result to the outcomes of s, and ends an overrun that is over.
func (a *outcomeRecorder) recordScheduleResult(s *model.Schedule, result job.ScheduleResult, message string) {
	result.PlannedAt = min(result.PlannedAt, a.LeaderClock) // a time from a clock that was ahead would hide all later results
	outcomes := editOutcomes(s)
	addScheduleResult(outcomes, result, record.TruncateEventDetail(message))

	if overlapsByDelay(s) { // such a schedule may always have unfinished jobs
		clearOverrun(outcomes)
	}
	if s.Open > 0 || result.State == job.ResultRejected {
		return
	}

	outcomes.OpenSince = 0
	finishedInTime := result.PlannedAt >= outcomes.LastOverrun && (result.Succeeded() || result.Failed())
	canOverlap := s.Overlap == job.OverlapAllow && s.Template.WithTask(nil).Unique == nil
	if finishedInTime || canOverlap {
		clearOverrun(outcomes)
	}
}

// addScheduleResult adds result to outcomes. If the job or run was retried, result replaces its earlier result.
// Results can arrive out of order, so the failures since the last success are recounted from outcomes.Recent.
func addScheduleResult(outcomes *job.ScheduleOutcomes, result job.ScheduleResult, message string) {
	// Recent has a limited length. Carry over the part of the count that has already been evicted from it.
	evictedFailures := max(0, outcomes.ConsecutiveFailures-failuresSinceSuccess(outcomes))
	isEarlierResult := func(old job.ScheduleResult) bool {
		return result.State != job.ResultRejected && old.Job == result.Job && old.Run == result.Run
	}

	switch {
	case result.Succeeded():
		outcomes.Successes++
		if supersedes(result, outcomes.LastSuccess) {
			outcomes.LastSuccess = &result
			evictedFailures = 0
		}
	case result.Failed():
		outcomes.Failures++
		if supersedes(result, outcomes.LastFailure) {
			outcomes.LastFailure = &result
			outcomes.LastError = message
		}
	case slices.ContainsFunc(outcomes.Recent, isEarlierResult):
		return // cancelling a retry does not undo the earlier result
	}

	recent := append(make([]job.ScheduleResult, 0, len(outcomes.Recent)+1), outcomes.Recent...)
	recent = append(slices.DeleteFunc(recent, isEarlierResult), result)
	slices.SortStableFunc(recent, func(x, y job.ScheduleResult) int { return compareResults(y, x) })
	if len(recent) > job.MaxRecentResults {
		// If result itself is too old to be listed, it may be a retry of a failure that is already counted.
		evicted := recent[job.MaxRecentResults]
		if evicted != result && evicted.Failed() && supersedes(evicted, outcomes.LastSuccess) {
			evictedFailures++
		}
		recent = recent[:job.MaxRecentResults]
	}

	outcomes.Recent = recent
	outcomes.ConsecutiveFailures = evictedFailures + failuresSinceSuccess(outcomes)
	outcomes.FailingSince = cmp.Or(outcomes.FailingSince, result.FinishedAt)
	if outcomes.ConsecutiveFailures == 0 {
		outcomes.FailingSince = 0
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

// overruns reports whether s was still busy with earlier work at the planned time of a tick. Two kinds of overlap
// do not count:
//   - Ticks that catch up together. Their planned times precede the start of the unfinished work.
//   - Jobs that overlap only because the template delays them. They do count if the schedule has made no
//     progress for longer than that delay.
func overruns(s *model.Schedule, planned job.Time) bool {
	outcomes := s.OutcomesOrZero()
	if s.Open == 0 || planned <= outcomes.OpenSince {
		return false
	}

	progressAt := outcomes.OpenSince
	for _, r := range outcomes.Recent {
		progressAt = max(progressAt, r.FinishedAt)
	}
	return !overlapsByDelay(s) || s.TickCursor.Sub(progressAt) > s.Template.WithTask(nil).Delay
}

func overlapsByDelay(s *model.Schedule) bool {
	return s.Overlap == job.OverlapAllow && s.Template.WithTask(nil).Delay != 0
}

func (a *outcomeRecorder) recordOverrun(s *model.Schedule, tick *model.Tick) {
	outcomes := editOutcomes(s)
	outcomes.OverrunTicks += int64(tick.Count)
	outcomes.OverrunSince = cmp.Or(outcomes.OverrunSince, tick.Planned)
	outcomes.LastOverrun = min(max(tick.Planned, tick.Through), a.LeaderClock)
}

func clearOverrun(o *job.ScheduleOutcomes) {
	o.OverrunTicks = 0
	o.OverrunSince = 0
	o.LastOverrun = 0
}

func (a *outcomeRecorder) recordMissedTicks(s *model.Schedule, tick *model.Tick) {
	outcomes := editOutcomes(s)
	outcomes.MissedTicks += int64(tick.Count)
	outcomes.MissedSince = cmp.Or(outcomes.MissedSince, tick.Planned)
	s.LastMiss = &model.Tick{
		Planned: tick.Planned,
		Count:   tick.Count,
		Action:  tick.Action,
		Reason:  record.TruncateEventDetail(tick.Reason),
	}
	s.LastMissAt = a.LeaderClock
}

// recordBlockedTick counts a duplicate or obsolete tick as missed, unless one of the schedule's own jobs stands in
// for it. That is the case if the schedule has an unfinished job, or if its last job still holds the unique key
// because the key lasts for a fixed period.
func (a *outcomeRecorder) recordBlockedTick(s *model.Schedule, tick *model.Tick) {
	unique := s.Template.WithTask(nil).Unique
	heldByOwnJob := unique != nil && unique.Period > 0 && tick.Reason == duplicateTickReason(s.LastJob)
	if s.Open == 0 && !heldByOwnJob {
		a.recordMissedTicks(s, tick)
	}
}

// recordScheduleStart records that s has created a job or run, and resets the count of missed ticks. A backfill
// of a time before the missed ticks does not make up for them, and leaves the count. For a manual run, planned is zero.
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

	outcomes := editOutcomes(next)
	if old.Overlap != next.Overlap || !slices.Equal(old.Expressions, next.Expressions) {
		clearOverrun(outcomes)
	}
	if old.Template.Type != next.Template.Type || old.Workflow != next.Workflow {
		outcomes.Durations = nil
	}
	if a.scheduleTarget(old) != a.scheduleTarget(next) {
		outcomes.LastError = ""
	}
}

// recordUnfiredTicks handles ticks that created no job: it adds them to the schedule's counters and
// reports them. It modifies s, which the caller must store.
func (a *outcomeRecorder) recordUnfiredTicks(s *model.Schedule, tick model.Tick) {
	count := int64(tick.Count)
	switch tick.Action {
	case job.TickSkipped:
		s.Ticks.Skipped += count
	case job.TickMissed:
		s.Ticks.Missed += count
		a.recordMissedTicks(s, &tick)
	case job.TickPaused:
		s.Ticks.Paused += count
	case job.TickUnknown:
		s.Ticks.Unknown += count
		a.recordMissedTicks(s, &tick)
	default:
	}

	a.Events.EmitUnfiredTicks(job.ScheduleSkipped, s, &tick)
	a.appendTickHistory(s, tick)
}

// appendTickHistory adds a tick to a schedule's history, keeping the latest job.MaxTicksKept. It
// modifies s, which the caller must store.
func (a *outcomeRecorder) appendTickHistory(s *model.Schedule, tick model.Tick) {
	s.LastHistorySeq++
	tick.Seq = s.LastHistorySeq
	tick.At = a.Now
	a.tickRows.Put(record.TickKey{Schedule: s.Key(), Seq: s.LastHistorySeq}, &tick)

	if evictedSeq := s.LastHistorySeq - job.MaxTicksKept; evictedSeq > 0 {
		a.tickRows.Remove(record.TickKey{Schedule: s.Key(), Seq: evictedSeq})
	}
}
