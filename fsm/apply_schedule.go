package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// requireSchedule returns a schedule, or a rejection if the schedule does not exist. If rev is
// nonzero, it also returns a rejection unless the schedule has that revision.
func (a *entryApplier) requireSchedule(name string, rev uint64) (*model.Schedule, *job.Error) {
	s := a.tables.Schedules.Row(a.namespacedKey(name))
	switch {
	case s == nil:
		return nil, job.ErrScheduleNotFound
	case rev != 0 && rev != s.Rev:
		return nil, errScheduleRevision(s)
	}
	return s, nil
}

func errScheduleRevision(s *model.Schedule) *job.Error {
	return errRevisionConflict("schedule", s.Name, s.Rev)
}

// setSchedule creates a schedule or replaces its definition.
func (a *entryApplier) setSchedule(c *command.SetSchedule, r *command.Result) *job.Error {
	old := a.tables.Schedules.Row(a.namespacedKey(c.Name))
	if err := a.checkLocalSchedule(old, c); err != nil {
		return err
	}
	var next *model.Schedule
	if old == nil {
		if c.ExpectedRev != 0 {
			return job.ErrScheduleNotFound
		}
		a.lastIssuedID++
		next = &model.Schedule{ID: a.lastIssuedID, Namespace: a.namespace, Name: c.Name, CreatedAt: a.now, IntervalAnchor: c.IntervalAnchor}
	} else {
		if c.ExpectedRev != old.Rev {
			return errScheduleRevision(old)
		}
		if c.TickCursor != 0 && c.TickCursor < old.TickCursor {
			// The schedule recorded another tick after this command was built, so c.NextTickAt is
			// out of date. Storing it could skip ticks without reporting them as missed.
			return errScheduleRevision(old)
		}
		if c.TickCursor == 0 && model.ScheduleSpecsEqual(&old.ScheduleSpec, &c.Spec) {
			r.Existing = true
			return nil // the definition is unchanged; the command was proposed only to record its request ID
		}
		next = new(*old)
	}
	next.ScheduleSpec = c.Spec
	a.adjustOutcomesForEdit(old, next)
	next.UpdatedBy, next.FormerTypes = a.actor, formerTypes(old, &c.Spec)
	next.Rev, next.UpdatedAt = a.index, a.now
	if next.Queued != 0 {
		next.QueuedRun = c.QueuedRunSpec // a queued tick uses the new definition
	}
	switch {
	case c.TickCursor == 0:
	case old != nil && old.Agent != "":
		a.editLocalTimes(next, c)
	default:
		if old != nil && old.Next > old.TickCursor && old.Next <= c.TickCursor {
			a.recordSupersededTicks(old, next)
		}
		next.TickCursor, next.Next = max(next.TickCursor, c.TickCursor), c.NextTickAt
	}
	a.tables.Schedules.Put(next.Key(), next)
	detail := "changed"
	if old == nil {
		detail = "created"
	}
	a.events.emit(job.ScheduleSet, next.Key(), detail)
	r.Existing = old != nil
	return nil
}

// recordSupersededTicks is called when a schedule's timing changes. It records the overdue ticks of
// the old timing, which will now never fire. Ticks can be overdue because the schedule was paused
// or the cluster had no leader, for example.
//
// The recorded count is only a lower bound. An exact count would require evaluating the old cron
// expressions.
func (a *entryApplier) recordSupersededTicks(old, next *model.Schedule) {
	t := model.Tick{Planned: old.Next, Count: 1, CountIsLowerBound: true, Action: job.TickChanged, Reason: "the schedule's timing changed before the tick fired"}
	if old.Paused || old.Next <= old.LastResumedAt {
		t.Action, t.Reason = job.TickPaused, "the schedule's timing changed while the tick was blocked by a pause"
	}
	a.recordUnfiredTicks(next, t)
}

// pauseOrResumeSchedule pauses or resumes a schedule. Pausing discards a queued tick.
func (a *entryApplier) pauseOrResumeSchedule(c *command.PauseSchedule) *job.Error {
	old, err := a.requireSchedule(c.Name, c.ExpectedRev)
	if err != nil {
		return err
	}
	if !c.Paused && !old.Paused {
		return nil
	}
	next := new(*old)
	next.Rev, next.UpdatedAt = a.index, a.now
	next.Paused, next.PauseReason, next.PausedUntil, next.PausedBy = c.Paused, c.Reason, c.Until, a.actor
	t := job.ScheduleResumed
	if c.Paused {
		t = job.SchedulePaused
		if !old.Paused {
			next.PausedAt = a.now
		}
		if next.Queued != 0 {
			a.recordUnfiredTicks(next, model.Tick{Planned: next.Queued, Count: 1, Action: job.TickPaused, Reason: "the schedule was paused while the tick was queued"})
			next.Queued, next.QueuedRun = 0, nil
		}
	} else {
		next.PausedAt, next.PauseReason, next.PausedUntil, next.PausedBy = 0, "", 0, ""
		next.LastResumedAt = a.leaderClock
		if old.PausedUntil != 0 {
			// The pause may have expired long ago, while there was no leader. Ticks after its expiry
			// follow the catch-up policy.
			next.LastResumedAt = min(a.leaderClock, max(old.PausedUntil, old.LastResumedAt))
		}
	}
	a.tables.Schedules.Put(next.Key(), next)
	a.events.emit(t, next.Key(), c.Reason)
	return nil
}

// deleteSchedule deletes a schedule and its tick history.
func (a *entryApplier) deleteSchedule(c *command.DeleteSchedule) *job.Error {
	old, err := a.requireSchedule(c.Name, c.ExpectedRev)
	if err != nil {
		return err
	}
	for seq := max(1, old.LastHistorySeq-job.MaxTicksKept+1); seq <= old.LastHistorySeq; seq++ {
		a.tables.Ticks.Remove(record.TickKey{Schedule: old.Key(), Seq: seq})
	}
	a.tables.Schedules.Remove(old.Key())
	a.removeOwner("schedule", a.namespace, c.Name)
	a.events.emit(job.ScheduleDeleted, old.Key(), "")
	return nil
}

// appendTickHistory adds a tick to a schedule's history, keeping the latest job.MaxTicksKept. It
// modifies s, which the caller must store.
func (a *entryApplier) appendTickHistory(s *model.Schedule, t model.Tick) {
	s.LastHistorySeq++
	t.Seq, t.At = s.LastHistorySeq, a.now
	a.tables.Ticks.Put(record.TickKey{Schedule: s.Key(), Seq: s.LastHistorySeq}, &t)
	if gone := s.LastHistorySeq - job.MaxTicksKept; gone > 0 {
		a.tables.Ticks.Remove(record.TickKey{Schedule: s.Key(), Seq: gone})
	}
}

// trackScheduleOpenJob is called when a job changes from old to next. If a schedule created the
// job, it updates that schedule's record of open (unfinished) jobs.
func (a *entryApplier) trackScheduleOpenJob(old, next *model.Job) {
	if next.OwningSchedule() == "" || old.State.Terminal() == next.State.Terminal() {
		return
	}
	a.updateScheduleOpenJobs(next.ScheduleKey(), next.ID, next.State.Terminal(), func(s *model.Schedule) { a.recordJobResult(s, next) })
}

// updateScheduleOpenJobs updates a schedule's record of its unfinished jobs and workflow runs. If
// ended is true, the given job or run has finished, and recordResult is called with the new row.
// Otherwise, a retry has reopened the job or run.
//
// If the schedule has a queued tick, that tick becomes ready to fire when no unfinished job or run
// remains.
func (a *entryApplier) updateScheduleOpenJobs(key model.Key, id job.ID, ended bool, recordResult func(*model.Schedule)) {
	row := a.tables.Schedules.Row(key)
	if row == nil || id < row.ID {
		return // the schedule was deleted, and possibly recreated, after it created this job
	}
	s := new(*row)
	if ended {
		s.Open--
		s.OpenJobs = withoutID(s.OpenJobs, id)
		recordResult(s)
		if s.Open == 0 && s.Queued != 0 {
			a.schedulesReadyToFire = append(a.schedulesReadyToFire, s.Key())
		}
	} else { // retried or redriven
		a.addOpenJobToSchedule(s, id)
	}
	a.tables.Schedules.Put(s.Key(), s)
}

// addOpenJobToSchedule records that a schedule has another unfinished job or workflow run. The
// count in s.Open is exact, but s.OpenJobs keeps only the latest job.MaxOpenJobs IDs.
func (a *entryApplier) addOpenJobToSchedule(s *model.Schedule, id job.ID) {
	if s.Open == 0 {
		editOutcomes(s).OpenSince = a.leaderClock
	}
	s.Open++
	s.OpenJobs = appendKeepingLast(s.OpenJobs, id, job.MaxOpenJobs)
}
