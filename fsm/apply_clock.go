package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// maxClockLag covers the differences between the clocks of successive leaders. A clock that is
// further behind the previous entry has been set back.
const maxClockLag = 5 * job.Second

// entryTime returns the timestamp of an entry. Timestamps decrease only if the clock was set back.
func entryTime(leaderClock, previous job.Time) job.Time {
	if previous.Sub(leaderClock) > maxClockLag {
		return leaderClock
	}
	return max(leaderClock, previous)
}

// setClockBack handles an entry whose timestamp is before the previous one. It releases the schedules
// and rate limits that would otherwise wait for the clock to catch up.
func (a *entryApplier) setClockBack() {
	settings := new(*a.tables.SettingsRow())
	settings.LastClockReset = model.TimeRange{From: a.now, Through: a.lastEntryTime}
	settings.RepeatedTime = settings.RepeatedTime.Union(settings.LastClockReset)
	a.tables.Settings.Put(record.SettingsKey, settings)

	nowMicros := int64(a.now) * 1000
	for _, key := range keysWhere(a.tables.RateLimitStates, func(r *record.RateLimiterRow) bool { return r.LastStartMicros > nowMicros }) {
		old := a.tables.RateLimitStates.Row(key)
		wait := max(0, old.NextStartMicros-old.LastStartMicros)
		a.tables.RateLimitStates.Put(key, &record.RateLimiterRow{NextStartMicros: nowMicros + wait, LastStartMicros: nowMicros, LastUnits: old.LastUnits})
	}
	for _, key := range keysWhere(a.tables.Schedules.Table, func(s *model.Schedule) bool { return s.MissedTime.Contains(a.now) }) {
		a.rewindSchedule(key)
	}
}

// rewindSchedule reopens the ticks that a schedule missed when the clock jumped over them. The ticks
// that it processed after the jump do not fire again.
func (a *entryApplier) rewindSchedule(key model.Key) {
	old := a.tables.Schedules.Row(key)
	s := new(*old)
	if s.TickCursor > s.MissedTime.Through {
		s.ProcessedEarly = slices.DeleteFunc(slices.Clone(s.ProcessedEarly), func(r model.TimeRange) bool { return r.Through <= s.MissedTime.From })
		s.ProcessedEarly = append(s.ProcessedEarly, model.TimeRange{From: s.MissedTime.Through + 1, Through: s.TickCursor})
	}
	s.TickCursor, s.Next = s.MissedTime.From, s.FirstMissed
	s.MissedTime, s.LastResumedAt = model.TimeRange{}, min(s.LastResumedAt, a.now)
	s.LastTick, s.LastMissAt = min(s.LastTick, a.now), min(s.LastMissAt, a.now)
	clampOutcomes(editOutcomes(s), a.now)
	s.Rev = a.index // rejects ticks that were decided before the clock changed
	a.tables.Schedules.Put(key, s)
	a.events.emit(job.ScheduleSet, key, "rewound, because the clock was set back")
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
			r.PlannedAt, r.FinishedAt = min(r.PlannedAt, now), min(r.FinishedAt, now)
		}
		return r
	}
	o.LastSuccess, o.LastFailure, o.Recent = clamp(o.LastSuccess), clamp(o.LastFailure), slices.Clone(o.Recent)
	for i := range o.Recent {
		o.Recent[i] = *clamp(&o.Recent[i])
	}
	for _, t := range []*job.Time{&o.FailingSince, &o.MissedSince, &o.OverrunSince, &o.LastOverrun, &o.OpenSince} {
		*t = min(*t, now)
	}
}
