package fsm

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// validTimes reports whether all are moments, or not set.
func validTimes(list ...job.Time) bool {
	for _, t := range list {
		if t < 0 || t > record.MaxTimestamp {
			return false
		}
	}
	return true
}

// jobCorruption describes a value that apply cannot have stored in a job up to a log index and that
// a node cannot run with. It returns "" if there is none.
func jobCorruption(j *job.Job, index uint64) string {
	n := len(j.Attempts)
	switch {
	case j.State < job.Scheduled || j.State > job.Expired:
		return "has an unknown state"
	case j.Priority < 0 || j.Priority > job.MaxPriority:
		return "has an unknown priority"
	case len(j.Payload) > 0 && !j.Payload.Valid(), len(j.Result) > 0 && !j.Result.Valid(), j.Collected != nil && !record.CollectedPayload(j.Collected).Valid():
		return "has a payload or result that is not JSON"
	case len(j.EventIndexes) > 0 && j.EventIndexes[len(j.EventIndexes)-1] > index, uint64(j.Fence) > index:
		return "changed after the backup was made"
	case j.State.Active() && (n == 0 || j.Attempts[n-1].Fence != j.Fence), j.AttemptsDropped < 0:
		return "has lost its newest attempt"
	case slices.ContainsFunc(j.Attempts, func(at job.Attempt) bool { return at.Outcome > job.OutcomeSnoozed }):
		return "has an attempt with an unknown outcome"
	}
	return ""
}

// jobAnomaly describes the first rule that a stored job breaks, or returns "".
func jobAnomaly(j *job.Job) string {
	spec := *j.Spec
	spec.RunAt, spec.ExpiresAt = 0, 0 // they may have passed each other since
	if j.Collected == nil {
		spec.Collect = nil // what it has become is a payload as any
	}
	if u := spec.Unique; u != nil && u.OnConflict == job.ConflictReplace {
		spec.Unique = new(*u) // a submission that has replaced one which depends on others
		spec.Unique.OnConflict = job.ConflictReturn
	}
	switch problem := validationProblem(spec.Validate()); {
	case problem != "":
		return problem
	case !validTimes(j.RunAt, j.ExpiresAt, j.CreatedAt, j.ReadyAt, j.StartedAt, j.FinishedAt, j.Tick):
		return problemTimestamp
	case j.Collected != nil && (j.State != job.Scheduled || j.Collect == nil):
		return "holds collected payloads but is not collecting"
	case len(j.Attempts) > job.MaxAttemptsKept || len(j.EventIndexes) > job.MaxEventIndexes:
		return "has more history than is normally kept"
	case j.State == job.Scheduled && j.ReadyAt == 0 && len(j.WaitingFor) == 0 && !j.Steps.Waiting():
		return "is scheduled but has no start time or dependency"
	case j.Paused != nil && (j.State != job.Scheduled || !validTimes(j.Paused.At, j.Paused.Until)):
		return "has an invalid pause"
	}
	return attemptsAnomaly(j)
}

// attemptsAnomaly checks that a job's attempts are in order, and that only the last attempt of an
// active job is unfinished.
func attemptsAnomaly(j *job.Job) string {
	n := len(j.Attempts)
	for i := range j.Attempts {
		at := &j.Attempts[i]
		open := i == n-1 && j.State.Active()
		switch {
		case i > 0 && at.Fence < j.Attempts[i-1].Fence, i == n-1 && at.Fence != j.Fence:
			return "has attempts that are not in order"
		case open != (at.Outcome == 0):
			return fmt.Sprintf("is %s, which contradicts its attempt %d", j.State, at.Number)
		case open && at.Agent != j.Agent:
			return "names a different agent than its current attempt"
		case !validTimes(at.DispatchedAt, at.FinishedAt):
			return problemTimestamp
		}
	}
	return ""
}

func (c *consistencyChecker) checkSchedules(ctx context.Context, s *dbView) error {
	if s.version < schema.Schedules {
		return nil
	}
	return eachNamedDoc(ctx, s, "SELECT name, doc FROM schedules", func(key job.Key, x *job.Schedule) error {
		if fault := c.scheduleCorruption(key, x); fault != "" {
			return fmt.Errorf("schedule %.40q %s", key, fault)
		}
		c.reportKey("schedule", key, scheduleAnomaly(x), repairSchedule)
		c.schedules[key] = &scheduleOpenJobs{id: x.ID, open: x.Open, listed: x.OpenJobs}
		return nil
	})
}

const repairSchedule = "delete it with `orrery schedule rm` and create it again"

// scheduleCorruption is like jobCorruption, for a schedule.
func (c *consistencyChecker) scheduleCorruption(key job.Key, x *job.Schedule) string {
	switch t := &x.Template; {
	case x.Key() != key:
		return "has another name"
	case len(t.Payload) > 0 && !t.Payload.Valid(), t.Priority < 0 || t.Priority > job.MaxPriority:
		return "has a template with an unknown priority or a payload that is not JSON"
	case x.ID < 1 || x.ID > c.lastID || x.LastJob > c.lastID:
		return "has an id that was never given"
	case x.Rev > c.index:
		return "was changed after the backup was made"
	case x.CatchUp.Policy > job.CatchUpAll || x.Overlap > job.OverlapCancelRunning:
		return "has an unknown policy"
	case x.CatchUp.Max < 0 || x.Jitter < 0 || x.Seq < 0:
		return "has a negative count or duration"
	}
	return ""
}

// scheduleAnomaly is like jobAnomaly, for a schedule. Cron expressions and time zones are not
// checked here: a schedule that cannot read them shows a warning and does not fire.
func scheduleAnomaly(x *job.Schedule) string {
	t := &x.Template
	return cmp.Or(
		validationProblem(x.Validate()),
		problemIf(job.ValidateName(x.Name) != "", problemName),
		problemIf(min(t.Delay, t.ExpiresIn) < 0 || max(t.Delay, t.ExpiresIn) > job.MaxDuration, "has a delay that is out of range"),
		problemIf(!validTimes(x.Start, x.End, x.CreatedAt, x.UpdatedAt, x.IntervalAnchor, x.PausedAt, x.PausedUntil, x.PausedThrough, x.Cursor, x.Next, x.Queued, x.LastTick), problemTimestamp),
	)
}

// checkTicks reads the histories: each has its newest entries, up to what is kept.
func (c *consistencyChecker) checkTicks(ctx context.Context, s *dbView) error {
	if s.version < schema.Schedules {
		return nil
	}
	const strays = " FROM ticks WHERE schedule NOT IN (SELECT name FROM schedules)"
	var stray int64
	switch err := s.QueryRowContext(ctx, "SELECT count(*)"+strays).Scan(&stray); {
	case err != nil:
		return err
	case stray > 0:
		c.report("schedule history", fmt.Sprintf("has %d entries of deleted schedules", stray), repairByRestore)
		c.corrections = append(c.corrections, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "DELETE"+strays)
			return err
		})
	}
	newest := make(map[job.Key]int64)
	err := s.each(ctx, sqlTickRows, func(r database.Row) error {
		var key job.Key
		var seq int64
		doc, err := r.ScanDoc(&key, &seq)
		if err != nil {
			return err
		}
		t, err := record.DecodeDoc[job.Tick](doc)
		if err != nil {
			return err
		}
		last, again := newest[key]
		if t.Seq != seq || t.Action < job.TickFired || t.Action > job.TickUnknown {
			return fmt.Errorf("history entry %d of schedule %.40q has the wrong number or an unknown action", seq, key)
		}
		if again && seq != last+1 || t.Job > c.lastID || !validTimes(t.Planned, t.Through, t.At) {
			c.reportKey("schedule", key, fmt.Sprintf("has a gap or an invalid value at history entry %d", seq), repairSchedule)
		}
		newest[key] = seq
		return nil
	})
	if err != nil {
		return err
	}
	return eachNamedDoc(ctx, s, "SELECT name, doc FROM schedules", func(key job.Key, x *job.Schedule) error {
		c.reportKey("schedule", key, problemIf(newest[key] != x.Seq, "has an incomplete history"), repairSchedule)
		return nil
	})
}

const sqlTickRows = "SELECT schedule, seq, doc FROM ticks ORDER BY schedule, seq"

func (c *consistencyChecker) checkAgents(ctx context.Context, s *dbView) error {
	return eachNamedDoc(ctx, s, "SELECT id, doc FROM agents", func(id job.Key, a *job.Agent) error {
		switch {
		case a.Key() != id:
			return fmt.Errorf("agent %.40q has another id", id)
		case a.Status < job.AgentReady || a.Status > job.AgentLeft:
			return fmt.Errorf("agent %.40q is in no status that there is", id)
		case a.Slots < 0 || a.Slots > job.MaxSlots:
			return fmt.Errorf("agent %.40q has more slots than an agent can have", id)
		case a.SessionIndex > c.index:
			return fmt.Errorf("agent %.40q connected after the backup was made", id)
		}
		problem := cmp.Or(problemIf(job.ValidateName(a.ID) != "", problemName), problemIf(!validTimes(a.FirstSeenAt, a.ConnectedAt, a.DisconnectedAt), problemTimestamp))
		c.reportKey("agent", id, problem, "stop the agent and run `orrery agents rm`")
		return nil
	})
}

func (c *consistencyChecker) checkSettings(ctx context.Context, s *dbView) error {
	if s.version < schema.Settings {
		return nil
	}
	return eachNamedDoc(ctx, s, "SELECT name, doc FROM settings", func(name job.Key, x *job.SettingsRow) error {
		switch fault := x.Validate(); {
		case fault != "":
			return fmt.Errorf("the settings have %s", fault)
		case name != record.SettingsKey || max(x.Rev, x.RestoreIndex) > c.index:
			return fmt.Errorf("the settings are those of %.40q, changed at %d", name, x.Rev)
		}
		if problem := x.OutOfRange(); problem != "" {
			c.report("settings", "have "+problem, "store an allowed value with `orrery settings set` or `orrery settings reset`")
		}
		return nil
	})
}

func (c *consistencyChecker) checkRequests(ctx context.Context, s *dbView) error {
	return requestlog.Check(ctx, s, c.index, c.lastID)
}
