package integrity

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// scheduleOpenJobs holds the state for verifying one schedule's unfinished jobs. A schedule stores
// a count and a list of its unfinished jobs. The checker compares the count and the list with the
// job rows as it reads them.
type scheduleOpenJobs struct {
	scheduleID       job.ID
	unmatchedCount   int64
	listedJobIDs     []job.ID
	confirmedOpenIDs []job.ID // the IDs from listedJobIDs whose job rows are in fact unfinished
	// listedWaiting is the schedule's Waiting field, and foundWaiting holds the rows that wait for an
	// earlier job or run of the schedule to finish.
	listedWaiting, foundWaiting []job.ID
}

func (c *checker) checkSchedules(ctx context.Context, v *dbView) error {
	c.scheduleByListedID = make(map[job.ID]model.Key)
	return database.EachNamedDoc(ctx, v, "schedules", func(key model.Key, schedule *model.Schedule) error {
		if problem := c.scheduleCorruption(key, schedule); problem != "" {
			return fmt.Errorf("schedule %.40q %s", key, problem)
		}

		c.reportIfProblem("schedule", key, scheduleAnomaly(schedule), scheduleRepairAdvice)
		c.openJobsBySchedule[key] = &scheduleOpenJobs{
			scheduleID:     schedule.ID,
			unmatchedCount: schedule.Open,
			listedJobIDs:   schedule.OpenJobs,
			listedWaiting:  schedule.Waiting,
		}
		for _, id := range schedule.OpenJobs {
			c.scheduleByListedID[id] = key
		}
		return nil
	})
}

const scheduleRepairAdvice = "delete it with `orrery schedule rm` and create it again"

// scheduleCorruption describes the first corrupt value in a schedule, or returns "" if there is
// none. See jobCorruption for what counts as corrupt.
func (c *checker) scheduleCorruption(key model.Key, s *model.Schedule) string {
	template := &s.Template
	switch {
	case s.Key() != key:
		return "does not match its key"
	case malformedJSON(template.Payload), outside(template.Priority, 0, job.MaxPriority):
		return "has a template with an unknown priority or a payload that is not JSON"
	case outside(s.ID, 1, c.lastID) || s.LastJob > c.lastID:
		return "contains an ID that was never issued"
	case s.Rev > c.lastLogIndex:
		return "has a revision beyond the last log entry"
	case s.CatchUp.Policy > job.CatchUpAll || s.Overlap > job.OverlapCancelRunning:
		return "has an unknown policy"
	case s.CatchUp.Max < 0 || s.Jitter < 0 || s.LastHistorySeq < 0:
		return "has a negative count or duration"
	}
	return ""
}

// scheduleAnomaly describes the first rule that a stored schedule breaks, or returns "". It does
// not check the cron expression or the time zone. If either is invalid, the schedule already shows
// a warning and does not fire.
func scheduleAnomaly(s *model.Schedule) string {
	t := &s.Template
	return cmp.Or(
		validationProblem(model.ValidateScheduleSpec(&s.ScheduleSpec)),
		problemIf(job.ValidateName(s.Name) != "", problemInvalidName),
		problemIf(min(t.Delay, t.ExpiresIn) < 0 || max(t.Delay, t.ExpiresIn) > job.MaxDuration, "has a delay that is out of range"),
		problemIf(!allTimesInRange(
			s.Start, s.End, s.CreatedAt, s.UpdatedAt, s.IntervalAnchor, s.PausedAt, s.PausedUntil, s.LastResumedAt,
			s.UnknownThrough, s.TickCursor, s.Next, s.Queued, s.LastTick,
		), problemBadTimestamp),
	)
}

// checkTicks checks each schedule's tick history. The history must have no gaps, and its last entry
// must be the one that the schedule records as its latest.
func (c *checker) checkTicks(ctx context.Context, v *dbView) error {
	if err := c.checkOrphanedTicks(ctx, v); err != nil {
		return err
	}

	newestSeq := make(map[model.Key]int64)
	err := v.forEachRow(ctx, sqlTickRows, func(r database.RowScanner) error {
		var key model.Key
		var seq int64
		tick, err := database.DecodeRow[model.Tick](r, &key, &seq)
		if err != nil {
			return err
		}

		if tick.Seq != seq || outside(tick.Action, job.TickFired, job.TickUnknown) {
			return fmt.Errorf("history entry %d of schedule %.40q has the wrong number or an unknown action", seq, key)
		}

		previous, hasPrevious := newestSeq[key]
		hasGap := hasPrevious && seq != previous+1
		if hasGap || tick.Job > c.lastID || !allTimesInRange(tick.Planned, tick.Through, tick.At) {
			c.reportIfProblem("schedule", key, fmt.Sprintf("has a gap or an invalid value at history entry %d", seq), scheduleRepairAdvice)
		}
		newestSeq[key] = seq
		return nil
	})
	if err != nil {
		return err
	}

	return database.EachNamedDoc(ctx, v, "schedules", func(key model.Key, schedule *model.Schedule) error {
		if newestSeq[key] != schedule.LastHistorySeq {
			c.reportIfProblem("schedule", key, "has an incomplete history", scheduleRepairAdvice)
		}
		return nil
	})
}

const sqlTickRows = "SELECT schedule, seq, doc FROM ticks ORDER BY schedule, seq"

// checkOrphanedTicks reports the history entries of deleted schedules.
func (c *checker) checkOrphanedTicks(ctx context.Context, v *dbView) error {
	const fromOrphans = " FROM ticks WHERE schedule NOT IN (SELECT name FROM schedules)"
	var orphans int64
	err := v.QueryRowContext(ctx, "SELECT count(*)"+fromOrphans).Scan(&orphans)
	if err != nil || orphans == 0 {
		return err
	}

	c.reportAnomaly("schedule history", fmt.Sprintf("has %d entries that belong to deleted schedules", orphans), restoreRepairAdvice)
	c.corrections = append(c.corrections, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "DELETE"+fromOrphans)
		return err
	})
	return nil
}

// reconcileSchedules reports each schedule whose record of unfinished jobs disagrees with the rows.
func (c *checker) reconcileSchedules() {
	for _, key := range slices.Sorted(maps.Keys(c.openJobsBySchedule)) {
		open := c.openJobsBySchedule[key]
		slices.Sort(open.foundWaiting)
		sameWaiting := slices.Equal(open.foundWaiting, slices.Sorted(slices.Values(open.listedWaiting)))
		if !sameWaiting || open.unmatchedCount != 0 || len(open.confirmedOpenIDs) != len(open.listedJobIDs) {
			c.reportIfProblem("schedule", key, "has an incorrect count or list of unfinished jobs", restoreRepairAdvice)
			addCorrection(&c.Findings, "schedules", "name", []any{key}, func(schedule *model.Schedule) bool {
				schedule.Open -= open.unmatchedCount
				schedule.Waiting = open.foundWaiting
				schedule.OpenJobs = slices.Sorted(slices.Values(open.confirmedOpenIDs))
				return true
			})
		}
	}
}

// subtractStraggler subtracts an unfinished child job or run from the schedule that lists it, if any. When
// a schedule's job or run finishes before its descendants, the schedule can list and count them instead.
func (c *checker) subtractStraggler(id job.ID) {
	c.subtractFromSchedule(c.scheduleByListedID[id], id, false)
}

// subtractFromSchedule subtracts an unfinished job or run from a schedule's count. It ignores a job or run
// whose ID is lower than the schedule's, because an earlier schedule with the same name created it.
func (c *checker) subtractFromSchedule(key model.Key, id job.ID, awaitsTurn bool) {
	if s := c.openJobsBySchedule[key]; s != nil && id > s.scheduleID {
		s.unmatchedCount--
		if awaitsTurn {
			s.foundWaiting = append(s.foundWaiting, id)
		}
		if slices.Contains(s.listedJobIDs, id) {
			s.confirmedOpenIDs = append(s.confirmedOpenIDs, id)
		}
	}
}
