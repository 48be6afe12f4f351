package schedules

import (
	"cmp"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

func (a *Applier) pauseOrResumeSchedule(c *command.PauseSchedule) *job.Error {
	s, err := a.require(c.Name, c.ExpectedRev)
	if err != nil {
		return err
	}

	switch {
	case c.Paused:
		a.addPause(s, model.SchedulePause{Reason: c.Reason, Until: c.Until})
	case s.Paused:
		a.resume(s)
	}
	return nil
}

// startOrEndWindow adds a named pause, called a window, to the listed schedules, or removes it from them. A schedule
// can have several windows besides its own pause, whose window name is empty. If any schedule would have too many
// windows, none is changed.
func (a *Applier) startOrEndWindow(cmd *command.PauseSchedules, result *command.Result) *job.Error {
	for _, name := range cmd.Names {
		schedule := a.rows.Row(a.NamespacedKey(name))
		if schedule == nil || !cmd.Paused {
			continue
		}
		if otherWindows := a.pausesExcept(schedule, "", cmd.Window); len(otherWindows) >= job.MaxScheduleWindows {
			return fact.TooManyWindows.Reject(name, job.MaxScheduleWindows)
		}
	}

	for _, name := range cmd.Names {
		schedule := a.rows.Row(a.NamespacedKey(name))
		if schedule == nil {
			continue
		}

		switch {
		case cmd.Paused:
			a.addPause(schedule, model.SchedulePause{
				Window:     cmd.Window,
				Reason:     cmd.Reason,
				Until:      cmd.Until,
				FilterHash: cmd.FilterHash,
			})
			result.AffectedCount++
		case indexOfWindow(schedule.Pauses, cmd.Window) >= 0:
			a.setPauses(schedule, a.pausesExcept(schedule, cmd.Window))
			result.AffectedCount++
		}
	}
	return nil
}

func indexOfWindow(pauses []model.SchedulePause, window string) int {
	return slices.IndexFunc(pauses, func(p model.SchedulePause) bool { return p.Window == window })
}

// pausesExcept returns the unexpired pauses of s that belong to none of the windows.
func (a *Applier) pausesExcept(s *model.Schedule, windows ...string) []model.SchedulePause {
	return slices.DeleteFunc(s.PausesAt(a.LeaderClock), func(p model.SchedulePause) bool {
		return slices.Contains(windows, p.Window)
	})
}

// addPause adds pause to the pauses of s, or replaces the pause that has the same window
// unless that one ends later.
func (a *Applier) addPause(s *model.Schedule, pause model.SchedulePause) {
	pause.At = a.Now
	pause.By = a.Actor

	pauses := s.PausesAt(a.LeaderClock)
	if i := indexOfWindow(pauses, pause.Window); i >= 0 {
		if a.ShortensPause(pause.Until, pauses[i].Until) {
			return
		}
		pause.At = pauses[i].At
		pause.Overlapped = pauses[i].Overlapped
		pauses[i] = pause
	} else {
		for i := range pauses {
			pauses[i].Overlapped = pauses[i].Overlapped || pause.Window != ""
		}
		pauses = append(pauses, pause)
	}
	a.setPauses(s, pauses)
}

// setPauses replaces a schedule's pauses, and resumes it if there are none. Pausing discards a queued tick.
func (a *Applier) setPauses(old *model.Schedule, pauses []model.SchedulePause) {
	if len(pauses) == 0 {
		a.resume(old)
		return
	}

	// The schedule's summary fields describe the pause that ends last. A zero Until never ends.
	lastToEnd := slices.MaxFunc(pauses, func(x, y model.SchedulePause) int {
		return cmp.Compare(cmp.Or(x.Until, math.MaxInt64), cmp.Or(y.Until, math.MaxInt64))
	})
	next := a.withPause(old, lastToEnd)
	next.Paused = true
	next.Pauses = pauses

	if next.Queued != 0 {
		a.outcomes.recordUnfiredTicks(next, model.Tick{
			Planned: next.Queued,
			Count:   1,
			Action:  job.TickPaused,
			Reason:  fact.PausedWhileQueued.Text(),
		})
		next.Queued = 0
		next.QueuedRun = nil
	}

	a.rows.Put(next.Key(), next)
	a.Events.Emit(job.SchedulePaused, next.Key(), pauses[len(pauses)-1].Reason)
}

func (a *Applier) resume(old *model.Schedule) {
	next := a.withPause(old, model.SchedulePause{})
	next.Paused = false
	next.Pauses = nil
	next.LastResumedAt = a.LeaderClock
	if old.PausedUntil != 0 {
		// The pause may have expired long ago, while there was no leader. Ticks after its expiry
		// follow the catch-up policy.
		next.LastResumedAt = min(a.LeaderClock, max(old.PausedUntil, old.LastResumedAt))
	}

	a.rows.Put(next.Key(), next)
	a.Events.Emit(job.ScheduleResumed, next.Key(), "")
}

// withPause returns a new revision of a schedule whose pause fields describe pause.
func (a *Applier) withPause(old *model.Schedule, pause model.SchedulePause) *model.Schedule {
	next := new(*old)
	next.Rev = a.Index
	next.UpdatedAt = a.Now
	next.PausedAt = pause.At
	next.PausedBy = pause.By
	next.PauseReason = pause.Reason
	next.PausedUntil = pause.Until
	return next
}
