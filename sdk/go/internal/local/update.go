package local

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/due"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// receivedSchedule is a decoded wire.LocalSchedule.
type receivedSchedule struct {
	job.Schedule
	// TickCursor is the planned time of the last tick that the cluster has recorded.
	TickCursor job.Time
	// TimesEditedAt is when the tick times were last edited, or zero.
	TimesEditedAt job.Time
}

// replaceSchedules replaces the agent's schedules with the leader's list. If an error occurs,
// scheduleListVersion is left empty. The next poll then fetches the list again.
func (r *Runner) replaceSchedules(m *wire.ScheduleSync) error {
	r.scheduleListVersion = ""
	rows := make([]receivedSchedule, len(m.LocalSchedules))
	for i, x := range m.LocalSchedules {
		if err := json.Unmarshal(x.ScheduleJSON, &rows[i].Schedule); err != nil {
			return fmt.Errorf("decode a schedule: %w", err)
		}
		rows[i].TickCursor = job.Time(x.RecordedThroughMillis)
		rows[i].TimesEditedAt = job.Time(x.TimesEditedMillis)
	}
	r.schedules = slices.DeleteFunc(r.schedules, func(s *schedule) bool {
		// Remove the schedule if the leader's list no longer has it. Compare CreatedAt as well as
		// the ID, because a cluster that was restored from a backup may reuse an ID.
		if !slices.ContainsFunc(rows, func(x receivedSchedule) bool { return x.ID == s.Row.ID && x.CreatedAt == s.Row.CreatedAt }) {
			r.removeSchedule(s)
		}
		return s.removed
	})
	var err error
	for i := range rows {
		if upsertErr := r.upsertSchedule(&rows[i], job.Time(m.LeaderUnixMillis), job.Time(m.RestoredMillis)); upsertErr != nil {
			err = errors.Join(err, fmt.Errorf("schedule %s: %w", rows[i].Name, upsertErr))
		}
	}
	if err == nil {
		r.scheduleListVersion = m.ListVersion
	}
	return err
}

// upsertSchedule adds or updates a schedule. The "sent" parameter is the time when the leader sent
// the schedule, according to the leader's clock.
func (r *Runner) upsertSchedule(row *receivedSchedule, sent, restoredAt job.Time) error {
	rule, err := due.CompileRule(&row.Schedule)
	if err != nil {
		return err
	}
	s := r.findSchedule(row.ID)
	if s == nil {
		s = &schedule{storedSchedule: storedSchedule{Row: row.Schedule, Cursor: row.TickCursor, ReceivedAt: sent, TimesEditedAt: row.TimesEditedAt, RestoredAt: restoredAt}, cronRule: rule}
		if err := r.saveSchedule(&s.storedSchedule); err != nil {
			return err
		}
		if err := r.loadTicks(s); err != nil { // the agent may have had this schedule before: if the schedule's file was corrupt, its tick files are still on disk
			return err
		}
		r.schedules = append(r.schedules, s)
		r.cfg.Log.Info("local schedule added", "schedule", row.Name, "when", rule.Describe())
		return nil
	}
	return r.updateSchedule(s, row, rule, sent, restoredAt)
}

// updateSchedule replaces the definition of a schedule that the agent already has.
func (r *Runner) updateSchedule(s *schedule, row *receivedSchedule, rule *cron.Rule, sent, restoredAt job.Time) error {
	s.Cursor = max(s.Cursor, row.TickCursor) // the cluster's cursor may be ahead if the agent's directory was restored from an old copy
	next := s.storedSchedule
	next.Row = row.Schedule
	next.TimesEditedAt = row.TimesEditedAt
	next.RestoredAt = restoredAt

	var revertedAt job.Time // the time of a restore that the agent has not handled yet
	if restoredAt != s.RestoredAt {
		revertedAt = restoredAt
		if err := r.reportTicksLostInRestore(s, row.TickCursor); err != nil {
			return err
		}
	}
	if edited := row.TimesEditedAt > s.TimesEditedAt; edited || !due.SameTickTimes(&s.Row.ScheduleSpec, &row.ScheduleSpec) {
		since := row.TimesEditedAt // the times may be equal, if a second edit reverted the first
		switch {
		case edited:
		case revertedAt == 0: // an edit whose timestamp did not increase, because of clock skew
			since = sent
		default: // restored times are valid from the backup, but the agent may have run some of their ticks
			since = max(since, row.TickCursor, min(s.Cursor, s.TimesChangedAt))
		}
		next.TimesChangedAt = s.earliestUnusedTime(since, revertedAt, sent)
		if err := r.retireTimes(s, rule, since, next.TimesChangedAt); err != nil {
			return err
		}
	}
	if !row.Paused {
		// The leader reports when the last pause ended, which may have been while the agent was down.
		ended := row.PausedUntil
		if s.Row.Paused && ended <= s.Row.UpdatedAt { // the pause ended without a resume, for example through a restore
			ended = min(cmp.Or(s.Row.PausedUntil, sent), cmp.Or(revertedAt, sent))
		}
		next.ResumedAt = max(next.ResumedAt, min(sent, ended))
	}
	next.Cursor = s.Cursor
	if err := r.saveSchedule(&next); err != nil {
		return err
	}
	s.storedSchedule = next
	s.cronRule = rule
	s.ackedRevision = 0
	n := len(s.unfinishedTicks)
	hasQueuedTick := row.Overlap == job.OverlapQueueOne && n > 1 && s.unfinishedTicks[n-1].lastAttempt() == nil
	if row.Paused && hasQueuedTick {
		r.finishWithoutRunning(s.unfinishedTicks[n-1], job.TickPaused, "the schedule was paused while the tick was queued")
	}
	return nil
}

// reportTicksLostInRestore reports that the agent has processed ticks after the cluster's cursor. If
// other ticks are waiting to be reported, it does nothing, because the first of those reveals the gap.
func (r *Runner) reportTicksLostInRestore(s *schedule, recordedThrough job.Time) error {
	if len(s.unackedTicks) > 0 || recordedThrough >= s.Cursor {
		return nil
	}
	return r.enqueueTick(s, recordedThrough, job.Tick{
		Planned: s.Cursor, Count: 1, CountIsLowerBound: true, Action: job.TickUnknown,
		Reason: "the agent processed ticks up to this time, but a restore discarded its reports",
	})
}

// earliestUnusedTime returns when new tick times take effect: at the first of the given times after
// which the agent has not used the old ones. Otherwise, moving a daily tick from 02:00 to 03:00 while
// the agent is disconnected could run it twice in one day.
func (s *schedule) earliestUnusedTime(validSince, restoredAt, sent job.Time) job.Time {
	for _, t := range []job.Time{validSince, restoredAt} {
		if t >= s.Cursor {
			return min(t, sent)
		}
	}
	return sent
}

// retireTimes reports the ticks that will not fire because the schedule's times change to the given
// rule. The rule has been valid in the cluster since validSince, and applies on this agent after from.
func (r *Runner) retireTimes(s *schedule, rule *cron.Rule, validSince, from job.Time) error {
	action, reason := job.TickChanged, "the schedule's times changed before the tick fired"
	if s.Row.Paused && (s.Row.PausedUntil == 0 || s.Row.PausedUntil >= from) {
		action, reason = job.TickPaused, "the schedule's times changed while the tick was blocked by a pause"
	}
	for _, t := range due.SummarizeSkippedTicks(s.cronRule, s.decidedThrough(), from, action, reason) {
		if err := r.enqueueTick(s, s.Cursor, t); err != nil {
			return err
		}
	}
	first := firstAddedTick(s.cronRule, rule, validSince, from)
	if first == 0 {
		return nil
	}
	// Reports must be in order, so this entry cannot use the planned time of an earlier tick.
	return r.enqueueTick(s, s.Cursor, job.Tick{
		Planned: max(first, s.Cursor+1), Count: 1, CountIsLowerBound: true, Action: job.TickChanged,
		Reason: fmt.Sprintf("the agent used the previous times until %s, so it did not run the added ticks from %s", from, first),
	})
}

// maxComparedTicks limits the search in firstAddedTick. It is about a month of one tick per minute.
const maxComparedTicks = 50_000

// firstAddedTick returns the first tick in (after, through] that only the new rule has, or zero. If
// the search reaches its limit, it returns the first tick that it did not compare.
func firstAddedTick(oldRule, newRule *cron.Rule, after, through job.Time) job.Time {
	for n, t := 0, due.NextTick(newRule, after); t != 0 && t <= through; n, t = n+1, due.NextTick(newRule, t) {
		if n == maxComparedTicks || due.NextTick(oldRule, t-1) != t {
			return t
		}
	}
	return 0
}
