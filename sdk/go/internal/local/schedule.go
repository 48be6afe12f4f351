package local

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/cron"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// storedSchedule is the content of a schedule's file.
type storedSchedule struct {
	Row model.Schedule `json:"schedule"`
	// Cursor is the planned time of the last tick that was processed.
	Cursor job.Time `json:"cursor,omitzero"`
	// ReceivedAt is when the schedule was first stored in this directory, according to the leader's
	// clock.
	//
	// Ticks planned before this time never fire, and are reported as unknown. The agent may have
	// lost an earlier directory, and with it the record of which of those ticks it ran.
	ReceivedAt job.Time `json:"adopted,omitzero"`
	// ResumedAt is when the last pause ended. TimesChangedAt is when the current tick times took
	// effect on this agent. TimesEditedAt is when they were edited in the cluster, which may be earlier.
	ResumedAt      job.Time `json:"resumed,omitzero"`
	TimesChangedAt job.Time `json:"changed,omitzero"`
	TimesEditedAt  job.Time `json:"edited,omitzero"`
}

// schedule is a local schedule with its queue of ticks.
type schedule struct {
	storedSchedule
	cronRule *cron.Rule
	// unackedTicks holds the unacknowledged ticks, oldest first. unfinishedTicks holds the subset
	// of those ticks whose jobs have not finished.
	unackedTicks, unfinishedTicks []*tickEntry
	// ackedRevision is the schedule revision in the last acknowledged report.
	ackedRevision uint64
	// rejectedTicks counts the ticks that the cluster has rejected since the process started.
	rejectedTicks int
	removed       bool
}

// decidedThrough returns the time up to which ticks have been processed.
func (s *schedule) decidedThrough() job.Time { return max(s.Cursor, s.TimesChangedAt) }

// nextFireTime returns when the next tick is due, or when the pause ends if the schedule is paused.
// It returns zero if there is no such time.
func (s *schedule) nextFireTime() job.Time {
	if s.Row.Paused {
		return s.Row.PausedUntil
	}
	next := due.NextTick(s.cronRule, s.decidedThrough())
	if next == 0 {
		return 0
	}
	return due.JitteredFireTime(&s.Row, next)
}

// dueTicks returns the unprocessed ticks that are due at now.
func (s *schedule) dueTicks(now job.Time) []model.Tick {
	const reason = "the agent has no record of whether this tick ran, because the tick was due before the schedule was stored in the agent's current outbox directory"
	if before := due.SummarizeSkippedTicks(s.cronRule, s.decidedThrough(), s.ReceivedAt, job.TickUnknown, reason); before != nil {
		return before
	}
	if until := s.Row.PausedUntil; s.Row.Paused && until != 0 && until <= now {
		s.Row.Paused, s.ResumedAt = false, until
	}
	if s.Row.Paused {
		return nil
	}
	row := s.Row
	row.TickCursor, row.LastResumedAt = s.decidedThrough(), s.ResumedAt
	return due.DecideTicks(&row, s.cronRule, now)
}

// enqueueDueTicks applies the overlap policy to the due ticks and enqueues them.
func (r *Runner) enqueueDueTicks(s *schedule, now job.Time) error {
	for _, t := range s.dueTicks(now) {
		if r.diskQuotaExceeded() {
			return fmt.Errorf("the outbox is full: ticks not yet reported to the cluster have reached the limit of %d bytes", r.cfg.MaxTickBytes)
		}
		if t.Action.Fires() && len(s.unfinishedTicks) > 0 {
			r.applyOverlapPolicy(s, &t)
		}
		if err := r.enqueueTick(s, t); err != nil {
			return err
		}
	}
	return nil
}

// applyOverlapPolicy is called when t is due while earlier jobs of the schedule are unfinished.
// Depending on the policy, it lets t fire, marks t as skipped, or cancels the earlier jobs.
func (r *Runner) applyOverlapPolicy(s *schedule, t *model.Tick) {
	newest := s.unfinishedTicks[len(s.unfinishedTicks)-1].plannedAt.String()
	switch s.Row.Overlap {
	case job.OverlapAllow:
	case job.OverlapSkip:
		t.Action, t.Reason = job.TickSkipped, "the job for "+newest+" has not finished"
	case job.OverlapQueueOne:
		if len(s.unfinishedTicks) > 1 {
			t.Action, t.Reason = job.TickSkipped, "the tick for "+newest+" is already queued"
		}
	case job.OverlapCancelRunning:
		for _, e := range slices.Clone(s.unfinishedTicks) {
			r.supersede(e)
		}
	}
}

// enqueueTick writes a tick to disk and then adds it to the schedule's queue. A tick counts as
// processed only once it is on disk.
func (r *Runner) enqueueTick(s *schedule, t model.Tick) error {
	e := &tickEntry{schedule: s, plannedAt: t.Planned, storedTick: &storedTick{Tick: wire.Tick{
		PreviousPlannedMillis: int64(s.Cursor), PlannedMillis: int64(t.Planned), LastPlannedMillis: int64(t.Through), Count: t.Count, CountIsLowerBound: t.CountIsLowerBound,
		Action: t.Action.String(), Reason: t.Reason,
	}}}
	if t.Action.Fires() {
		spec := s.Row.Template.Spec
		e.Spec = &spec
		e.Tick.Job = &wire.TickJob{Type: spec.Type, Payload: spec.Payload, PayloadBytes: spec.PayloadBytes, MaxAttempts: spec.MaxAttempts}
	}
	if err := r.saveTick(e); err != nil {
		return err
	}
	s.appendTick(e, max(t.Planned, t.Through))
	return nil
}

// appendTick adds the tick e to the schedule's queue. The tick must already be on disk.
//
// It also advances the cursor to the given time, which is normally e's planned time. If e
// represents a range of skipped ticks, pass the planned time of the last tick in the range.
func (s *schedule) appendTick(e *tickEntry, through job.Time) {
	s.Cursor = max(s.Cursor, through)
	s.unackedTicks = append(s.unackedTicks, e)
	if !e.finished() {
		s.unfinishedTicks = append(s.unfinishedTicks, e)
	}
}

// replaceSchedules replaces the agent's schedules with the leader's list. If an error occurs,
// scheduleListVersion is left empty. The next poll then fetches the list again.
func (r *Runner) replaceSchedules(m *wire.ScheduleSync) error {
	r.scheduleListVersion = ""
	rows := make([]model.Schedule, len(m.LocalSchedules))
	for i, x := range m.LocalSchedules {
		if err := json.Unmarshal(x.ScheduleJSON, &rows[i]); err != nil {
			return fmt.Errorf("decode a schedule: %w", err)
		}
		rows[i].TickCursor, rows[i].TimesEditedAt = job.Time(x.RecordedThroughMillis), job.Time(x.TimesEditedMillis)
	}
	r.schedules = slices.DeleteFunc(r.schedules, func(s *schedule) bool {
		// Remove the schedule if the leader's list no longer has it. Compare CreatedAt as well as
		// the ID, because a cluster that was restored from a backup may reuse an ID.
		if !slices.ContainsFunc(rows, func(x model.Schedule) bool { return x.ID == s.Row.ID && x.CreatedAt == s.Row.CreatedAt }) {
			r.removeSchedule(s)
		}
		return s.removed
	})
	var err error
	for i := range rows {
		if upsertErr := r.upsertSchedule(&rows[i], job.Time(m.LeaderUnixMillis)); upsertErr != nil {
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
func (r *Runner) upsertSchedule(row *model.Schedule, sent job.Time) error {
	rule, err := due.CompileRule(row)
	if err != nil {
		return err
	}
	s := r.findSchedule(row.ID)
	if s == nil {
		s = &schedule{storedSchedule: storedSchedule{Row: *row, Cursor: row.TickCursor, ReceivedAt: sent, TimesEditedAt: row.TimesEditedAt}, cronRule: rule}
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
	s.Cursor = max(s.Cursor, row.TickCursor)                                                                       // the cluster's cursor may be ahead if the agent's directory was restored from an old copy
	changed := !model.SameTickTimes(&s.Row.ScheduleSpec, &row.ScheduleSpec) || row.TimesEditedAt > s.TimesEditedAt // a second edit may have restored the old times
	// New times apply from the edit, unless the agent has used the old times since then.
	changedAt := sent
	if row.TimesEditedAt > max(s.TimesEditedAt, s.decidedThrough()) {
		changedAt = min(sent, row.TimesEditedAt)
	}
	if changed {
		for _, t := range due.SummarizeSkippedTicks(s.cronRule, s.decidedThrough(), changedAt, job.TickChanged, "the schedule's times changed before the tick fired") {
			if err := r.enqueueTick(s, t); err != nil {
				return err
			}
		}
	}
	next := s.storedSchedule
	next.Row, next.TimesEditedAt = *row, row.TimesEditedAt
	if changed {
		next.TimesChangedAt = changedAt
	}
	if !row.Paused {
		// The leader reports when the last pause ended, which may have been while the agent was down.
		ended := row.PausedUntil
		if s.Row.Paused && ended <= s.Row.UpdatedAt { // the pause ended without a resume, for example through a restore
			ended = cmp.Or(s.Row.PausedUntil, sent)
		}
		next.ResumedAt = max(next.ResumedAt, min(sent, ended))
	}
	if err := r.saveSchedule(&next); err != nil {
		return err
	}
	s.storedSchedule, s.cronRule, s.ackedRevision = next, rule, 0
	if n := len(s.unfinishedTicks); row.Paused && row.Overlap == job.OverlapQueueOne && n > 1 && s.unfinishedTicks[n-1].lastAttempt() == nil {
		r.finishWithoutRunning(s.unfinishedTicks[n-1], job.TickPaused, "the schedule was paused while the tick was queued")
	}
	return nil
}

func (r *Runner) findSchedule(id job.ID) *schedule {
	if i := slices.IndexFunc(r.schedules, func(s *schedule) bool { return s.Row.ID == id }); i >= 0 {
		return r.schedules[i]
	}
	return nil
}
