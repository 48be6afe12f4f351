package schedules

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// RewindSchedules releases the schedules that would wait for a clock that was set back to catch up.
func (a *Applier) RewindSchedules() {
	missedNow := func(s *model.Schedule) bool { return s.MissedTime.Contains(a.Now) }
	for _, key := range entry.KeysWhere(a.rows.TableOf, missedNow) {
		a.rewindSchedule(key)
	}
}

// rewindSchedule reopens the ticks that a schedule missed when the clock jumped over them. The ticks
// that it processed after the jump do not fire again.
func (a *Applier) rewindSchedule(key model.Key) {
	old := a.rows.Row(key)
	schedule := new(*old)
	if schedule.TickCursor > schedule.MissedTime.Through {
		isBehindCursor := func(r model.TimeRange) bool { return r.Through <= schedule.MissedTime.From }
		kept := slices.DeleteFunc(slices.Clone(schedule.ProcessedEarly), isBehindCursor)
		schedule.ProcessedEarly = append(kept, model.TimeRange{From: schedule.MissedTime.Through + 1, Through: schedule.TickCursor})
	}
	schedule.TickCursor = schedule.MissedTime.From
	schedule.Next = schedule.FirstMissed
	schedule.MissedTime = model.TimeRange{}

	schedule.UnknownThrough = min(schedule.UnknownThrough, a.Now)
	schedule.LastResumedAt = min(schedule.LastResumedAt, a.Now)
	schedule.LastTick = min(schedule.LastTick, a.Now)
	schedule.LastMissAt = min(schedule.LastMissAt, a.Now)
	clampOutcomes(editOutcomes(schedule), a.Now)

	schedule.Rev = a.Index // rejects ticks that were decided before the clock changed
	a.rows.Put(key, schedule)
	a.Events.Emit(job.ScheduleSet, key, fact.ScheduleRewound.Text())
}

func wasProcessedEarly(s *model.Schedule, tick job.Time) bool {
	return slices.ContainsFunc(s.ProcessedEarly, func(r model.TimeRange) bool { return r.Contains(tick) })
}

// clampOutcomes moves the future times in o to now. Results are ordered by time, so a success in the
// future would hide every new failure.
func clampOutcomes(o *job.ScheduleOutcomes, now job.Time) {
	clamp := func(r *job.ScheduleResult) *job.ScheduleResult {
		if r != nil {
			r = new(*r)
			r.PlannedAt = min(r.PlannedAt, now)
			r.FinishedAt = min(r.FinishedAt, now)
		}
		return r
	}

	o.LastSuccess = clamp(o.LastSuccess)
	o.LastFailure = clamp(o.LastFailure)
	o.Recent = slices.Clone(o.Recent)
	for i := range o.Recent {
		o.Recent[i] = *clamp(&o.Recent[i])
	}

	for _, t := range []*job.Time{&o.FailingSince, &o.MissedSince, &o.OverrunSince, &o.LastOverrun, &o.OpenSince} {
		*t = min(*t, now)
	}
}
