package schedules

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Applier owns the definitions of schedules.
type Applier struct {
	*entry.Context
	rows     rowcache.SortedTable[model.Key, model.Schedule]
	tickRows *rowcache.Table[record.TickKey, model.Tick]

	owners   *store.Owners
	outcomes *outcomeRecorder
	turns    *TurnQueue
	// afterEdit is called when a changed definition has been stored.
	afterEdit func(old, next *model.Schedule)
}

func (a *Applier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.setSchedule),
		entry.NoResult(a.pauseOrResumeSchedule),
		entry.WithResult(a.startOrEndWindow),
		entry.NoResult(a.deleteSchedule),
	}
}

// require returns a schedule, or a rejection if the schedule does not exist. If rev is
// nonzero, it also returns a rejection unless the schedule has that revision.
func (a *Applier) require(name string, rev uint64) (*model.Schedule, *job.Error) {
	s := a.rows.Row(a.NamespacedKey(name))
	switch {
	case s == nil:
		return nil, fact.ScheduleNotFound.Reject()
	case rev != 0 && rev != s.Rev:
		return nil, errScheduleRevision(s)
	}
	return s, nil
}

func errScheduleRevision(s *model.Schedule) *job.Error {
	return fact.RevisionConflict.Reject("schedule", s.Name, s.Rev)
}

// setSchedule creates a schedule or replaces its definition.
func (a *Applier) setSchedule(c *command.SetSchedule, r *command.Result) *job.Error {
	old := a.rows.Row(a.NamespacedKey(c.Name))
	if err := checkScheduleIsCurrent(old, c); err != nil {
		return err
	}

	var next *model.Schedule
	switch {
	case old == nil:
		next = &model.Schedule{
			ID:             a.IssueID(),
			Namespace:      a.Namespace,
			Name:           c.Name,
			CreatedAt:      a.Now,
			IntervalAnchor: c.IntervalAnchor,
		}
	case c.TickCursor == 0 && model.ScheduleSpecsEqual(&old.ScheduleSpec, &c.Spec):
		r.Existing = true
		return nil // the definition is unchanged; the command was proposed only to record its request ID
	default:
		next = new(*old)
	}

	next.ScheduleSpec = c.Spec
	a.outcomes.adjustOutcomesForEdit(old, next)
	next.UpdatedBy = a.Actor
	next.Rev = a.Index
	next.UpdatedAt = a.Now
	if next.Queued != 0 {
		next.QueuedRun = c.QueuedRunSpec // a queued tick uses the new definition
	}
	if c.TickCursor != 0 { // the timing is new or has changed
		hasOverdueTicks := old != nil && old.Next > old.TickCursor && old.Next <= c.TickCursor
		if hasOverdueTicks {
			a.recordSupersededTicks(old, next)
		}
		next.TickCursor = max(next.TickCursor, c.TickCursor)
		next.Next = c.NextTickAt
	}
	a.rows.Put(next.Key(), next)
	a.turns.recheck(next)

	detail := "changed"
	if old == nil {
		detail = "created"
	}
	a.Events.Emit(job.ScheduleSet, next.Key(), detail)

	r.Existing = old != nil
	if old != nil {
		a.afterEdit(old, next)
	}
	return nil
}

// checkScheduleIsCurrent rejects a command that was built from another version of the schedule than old,
// which may be nil.
func checkScheduleIsCurrent(old *model.Schedule, c *command.SetSchedule) *job.Error {
	if old == nil {
		if c.ExpectedRev != 0 {
			return fact.ScheduleNotFound.Reject()
		}
		return nil
	}

	// If the schedule recorded another tick after this command was built, c.NextTickAt is out of date.
	// Storing it could skip ticks without reporting them as missed.
	hasTickedSince := c.TickCursor != 0 && c.TickCursor < old.TickCursor
	if c.ExpectedRev != old.Rev || hasTickedSince {
		return errScheduleRevision(old)
	}
	return nil
}

// recordSupersededTicks is called when a schedule's timing changes. It records the overdue ticks of
// the old timing, which will now never fire. Ticks can be overdue because the schedule was paused
// or the cluster had no leader, for example.
//
// The recorded count is only a lower bound. An exact count would require evaluating the old cron
// expressions.
func (a *Applier) recordSupersededTicks(old, next *model.Schedule) {
	tick := model.Tick{
		Planned:           old.Next,
		Count:             1,
		CountIsLowerBound: true,
		Action:            job.TickChanged,
		Reason:            fact.TimingChanged.Text(),
	}
	if old.Paused || old.Next <= old.LastResumedAt {
		tick.Action = job.TickPaused
		tick.Reason = fact.TimingChangedInPause.Text()
	}
	a.outcomes.recordUnfiredTicks(next, tick)
}

// deleteSchedule deletes a schedule and its tick history.
func (a *Applier) deleteSchedule(c *command.DeleteSchedule) *job.Error {
	old, err := a.require(c.Name, c.ExpectedRev)
	if err != nil {
		return err
	}
	if len(old.Waiting) > maxWaitingPerCommand {
		return fact.ScheduleHasBacklog.Reject(c.Name, len(old.Waiting))
	}

	for seq := max(1, old.LastHistorySeq-job.MaxTicksKept+1); seq <= old.LastHistorySeq; seq++ {
		a.tickRows.Remove(record.TickKey{Schedule: old.Key(), Seq: seq})
	}
	a.rows.Remove(old.Key())
	a.turns.cancelWaiting(old)
	a.owners.Remove("schedule", a.Namespace, c.Name)
	a.Events.Emit(job.ScheduleDeleted, old.Key(), "")
	return nil
}
