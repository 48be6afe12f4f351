package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/cron"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/wire"
)

// definition is the file of a schedule.
type definition struct {
	Row job.Schedule `json:"schedule"`
	// Cursor is the last planned time that was decided.
	Cursor job.Time `json:"cursor,omitzero"`
	// Adopted is when the folder got the schedule, by the leader's clock. Earlier ticks may have
	// been executed from a folder that is lost, so none of them fires.
	Adopted job.Time `json:"adopted,omitzero"`
	// Resumed is when a pause ended, Changed when the schedule got its times.
	Resumed job.Time `json:"resumed,omitzero"`
	Changed job.Time `json:"changed,omitzero"`
}

// schedule is a local schedule with its queue.
type schedule struct {
	definition
	rule *cron.Rule
	// queue has the ticks that are not acknowledged, open those of them whose jobs have not
	// ended; the oldest first.
	queue, open []*entry
	// announced is the revision that the cluster knows to be here.
	announced uint64
	removed   bool
}

// from returns the moment after which ticks are still to be decided.
func (s *schedule) from() job.Time { return max(s.Cursor, s.Changed) }

// fireAt returns when there is something to decide, zero for never.
func (s *schedule) fireAt() job.Time {
	if s.Row.Paused {
		return s.Row.PausedUntil
	}
	next := due.Next(s.rule, s.from())
	if next == 0 {
		return 0
	}
	return due.FireAt(&s.Row, next)
}

// due returns the ticks that can be decided now.
func (s *schedule) due(now job.Time) []job.Tick {
	const reason = "it was planned before the agent had the schedule in its present folder"
	if before := due.SkippedRange(s.rule, s.from(), s.Adopted, job.TickUnknown, reason); before != nil {
		return before
	}
	if until := s.Row.PausedUntil; s.Row.Paused && until != 0 && until <= now {
		s.Row.Paused, s.Resumed = false, until
	}
	if s.Row.Paused {
		return nil
	}
	row := s.Row
	row.Cursor, row.PausedThrough = s.from(), s.Resumed
	return due.Ticks(&row, s.rule, now)
}

// decide puts the ticks that are due into the queue.
func (r *Runner) decide(s *schedule, now job.Time) error {
	for _, t := range s.due(now) {
		if r.full() {
			return fmt.Errorf("ticks that are not reported take the %d bytes that the folder has for them", r.cfg.Size)
		}
		if t.Action.Fires() && len(s.open) > 0 {
			r.overlap(s, &t)
		}
		if err := r.enqueue(s, t); err != nil {
			return err
		}
	}
	return nil
}

// overlap applies the policy to a tick that would fire while jobs have not ended.
func (r *Runner) overlap(s *schedule, t *job.Tick) {
	newest := s.open[len(s.open)-1].planned.String()
	switch s.Row.Overlap {
	case job.OverlapAllow:
	case job.OverlapSkip:
		t.Action, t.Reason = job.TickSkipped, "the job of "+newest+" has not ended"
	case job.OverlapQueueOne:
		if len(s.open) > 1 {
			t.Action, t.Reason = job.TickSkipped, "the tick of "+newest+" waits already"
		}
	case job.OverlapCancelRunning:
		for _, e := range slices.Clone(s.open) {
			r.supersede(e)
		}
	}
}

// enqueue writes a tick to disk, which decides it.
func (r *Runner) enqueue(s *schedule, t job.Tick) error {
	e := &entry{schedule: s, planned: t.Planned, record: &record{Tick: wire.Tick{
		After: int64(s.Cursor), Planned: int64(t.Planned), Through: int64(t.Through), Count: t.Count, AtLeast: t.AtLeast,
		Action: t.Action.String(), Reason: t.Reason,
	}}}
	if t.Action.Fires() {
		spec := s.Row.Template.Spec
		e.Spec = &spec
		e.Tick.Job = &wire.TickJob{Type: spec.Type, Payload: spec.Payload, PayloadBytes: spec.PayloadBytes, MaxAttempts: spec.MaxAttempts}
	}
	if err := r.save(e); err != nil {
		return err
	}
	s.add(e, max(t.Planned, t.Through))
	return nil
}

// add appends a tick that is on disk, and moves the cursor to its last planned time.
func (s *schedule) add(e *entry, through job.Time) {
	s.Cursor = max(s.Cursor, through)
	s.queue = append(s.queue, e)
	if !e.ended() {
		s.open = append(s.open, e)
	}
}

// replace makes the schedules those of a list. After an error the list is asked for again.
func (r *Runner) replace(m *wire.Schedules) error {
	r.version = ""
	rows := make([]job.Schedule, len(m.List))
	for i, x := range m.List {
		if err := json.Unmarshal(x.Schedule, &rows[i]); err != nil {
			return fmt.Errorf("read a schedule: %w", err)
		}
		rows[i].Cursor = job.Time(x.Cursor)
	}
	r.schedules = slices.DeleteFunc(r.schedules, func(s *schedule) bool {
		// After a restore the cluster may give an id a second time.
		if !slices.ContainsFunc(rows, func(x job.Schedule) bool { return x.ID == s.Row.ID && x.CreatedAt == s.Row.CreatedAt }) {
			r.remove(s)
		}
		return s.removed
	})
	var err error
	for i := range rows {
		if wrong := r.set(&rows[i], job.Time(m.Now)); wrong != nil {
			err = errors.Join(err, fmt.Errorf("schedule %s: %w", rows[i].Name, wrong))
		}
	}
	if err == nil {
		r.version = m.Version
	}
	return err
}

// set adds a schedule, or gives it the definition that the leader has sent at a moment.
func (r *Runner) set(row *job.Schedule, sent job.Time) error {
	rule, err := due.CompileRule(row)
	if err != nil {
		return err
	}
	s := r.find(row.ID)
	if s == nil {
		s = &schedule{definition: definition{Row: *row, Cursor: row.Cursor, Adopted: sent}, rule: rule}
		if err := r.saveDefinition(&s.definition); err != nil {
			return err
		}
		if err := r.loadQueue(s); err != nil { // it has one when its own file was damaged
			return err
		}
		r.schedules = append(r.schedules, s)
		r.cfg.Log.Info("local schedule added", "schedule", row.Name, "when", rule.Describe())
		return nil
	}
	s.Cursor = max(s.Cursor, row.Cursor) // the folder may be an old copy
	changed := !s.Row.SameTimes(&row.ScheduleSpec)
	if changed {
		for _, t := range due.SkippedRange(s.rule, s.from(), sent, job.TickChanged, "the schedule got other times before it fired") {
			if err := r.enqueue(s, t); err != nil {
				return err
			}
		}
	}
	next := s.definition
	next.Row = *row
	if changed {
		next.Changed = sent
	}
	if s.Row.Paused && !row.Paused {
		next.Resumed = sent
	}
	if err := r.saveDefinition(&next); err != nil {
		return err
	}
	s.definition, s.rule, s.announced = next, rule, 0
	if n := len(s.open); row.Paused && row.Overlap == job.OverlapQueueOne && n > 1 && s.open[n-1].last() == nil {
		r.giveUp(s.open[n-1], job.TickPaused, "the schedule was paused while it waited")
	}
	return nil
}

func (r *Runner) find(id job.ID) *schedule {
	if i := slices.IndexFunc(r.schedules, func(s *schedule) bool { return s.Row.ID == id }); i >= 0 {
		return r.schedules[i]
	}
	return nil
}
