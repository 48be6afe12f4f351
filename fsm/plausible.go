package fsm

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

// latest is the last moment that a row may speak of: a hundred years, the longest delay,
// after the last one that a user can write.
const latest = job.Time(253402300799999) + job.Time(job.MaxDuration)

// areTimes reports whether all are moments, or not set.
func areTimes(list ...job.Time) bool {
	for _, t := range list {
		if t < 0 || t > latest {
			return false
		}
	}
	return true
}

// jobFault says in a clause what apply could not have stored of a job up to a log index;
// "" means nothing.
func jobFault(j *job.Job, index uint64) string {
	spec := *j.Spec
	spec.RunAt, spec.ExpiresAt = 0, 0 // they may have passed each other since
	if j.Collected == nil {
		spec.Collect = nil // what it has become is a payload as any
	}
	if u := spec.Unique; u != nil && u.OnConflict == job.ConflictReplace {
		spec.Unique = new(*u) // a submission that has replaced one which depends on others
		spec.Unique.OnConflict = job.ConflictReturn
	}
	if faults := spec.Check(); len(faults) > 0 {
		return "has what no job can have: " + faults[0].Error()
	}
	switch {
	case j.State < job.Scheduled || j.State > job.Expired:
		return "is in no state that there is"
	case len(j.Payload) > 0 && !j.Payload.Valid() || len(j.Result) > 0 && !j.Result.Valid():
		return "has a payload or a result that is no JSON"
	case !areTimes(j.RunAt, j.ExpiresAt, j.CreatedAt, j.ReadyAt, j.StartedAt, j.FinishedAt, j.Tick):
		return "has a time that is in no year"
	case len(j.Trail) > job.MaxTrail, len(j.Trail) > 0 && j.Trail[len(j.Trail)-1] > index, uint64(j.Fence) > index:
		return "changed after the backup was made"
	case j.Collected != nil && (j.State != job.Scheduled || j.Collect == nil || !listOf(j.Collected).Valid()):
		return "has collected what it can't have"
	case j.AttemptsDropped < 0 || len(j.Attempts) > job.MaxAttemptsKept:
		return "has more attempts than are kept"
	case j.State == job.Scheduled && j.ReadyAt == 0 && len(j.WaitingFor) == 0 && !j.Steps.Waits():
		return "waits for nothing"
	case j.Paused != nil && (j.State != job.Scheduled || !areTimes(j.Paused.At, j.Paused.Until)):
		return "is paused as no job can be"
	}
	return attemptsFault(j)
}

// attemptsFault does it for the attempts: all have ended but the last one of a job that
// an agent has, and that one is the job's.
func attemptsFault(j *job.Job) string {
	n := len(j.Attempts)
	if n > 0 && j.Attempts[n-1].Fence != j.Fence || n == 0 && j.State.Active() {
		return "has lost its newest attempt"
	}
	for i := range j.Attempts {
		at := &j.Attempts[i]
		open := i == n-1 && j.State.Active()
		switch {
		case i > 0 && at.Fence < j.Attempts[i-1].Fence:
			return "has attempts that are not in order"
		case open != (at.Outcome == 0), at.Outcome > job.OutcomeSnoozed:
			return fmt.Sprintf("is %s, which its attempt %d contradicts", j.State, at.Number)
		case open && at.Agent != j.Agent:
			return "is with another agent than its attempt"
		case !areTimes(at.DispatchedAt, at.FinishedAt):
			return "has a time that is in no year"
		}
	}
	return ""
}

func (c *crossCheck) readSchedules(ctx context.Context, s *contents) error {
	if s.version < schemaSchedules {
		return nil
	}
	return named(ctx, s, "SELECT name, doc FROM schedules", func(key job.Key, x *job.Schedule) error {
		if fault := c.scheduleFault(key, x); fault != "" {
			return fmt.Errorf("schedule %.40q %s", key, fault)
		}
		c.schedules[key] = &openCount{id: x.ID, open: x.Open, listed: x.OpenJobs}
		return nil
	})
}

// scheduleFault says in a clause what apply could not have stored of a schedule. Times
// and zone may be such as this program doesn't understand, in a cluster as well: the
// schedule says so, and fires nothing.
func (c *crossCheck) scheduleFault(key job.Key, x *job.Schedule) string {
	if faults := x.Check(); len(faults) > 0 {
		return "has what no schedule can have: " + faults[0].Error()
	}
	switch {
	case x.Key() != key || job.CheckName(x.Name) != "":
		return "has another name"
	case len(x.Template.Payload) > 0 && !x.Template.Payload.Valid():
		return "makes jobs with a payload that is no JSON"
	case x.ID < 1 || x.ID > c.lastID || x.LastJob > c.lastID:
		return "has an id that was never given"
	case x.Rev > c.index:
		return "was changed after the backup was made"
	case x.CatchUp.Policy > job.CatchUpAll || x.Overlap > job.OverlapCancelRunning:
		return "has a policy that there isn't"
	case x.Template.Delay < 0 || x.Template.Delay > job.MaxDuration || x.Template.ExpiresIn < 0 || x.Template.ExpiresIn > job.MaxDuration:
		return "has a delay that is longer than a hundred years"
	case !areTimes(x.Start, x.End, x.CreatedAt, x.UpdatedAt, x.Anchor, x.PausedAt, x.PausedUntil, x.PausedThrough, x.Cursor, x.Next, x.Queued, x.LastTick):
		return "has a time that is in no year"
	case x.Open < 0 || len(x.OpenJobs) > job.MaxOpenJobs || x.Seq < 0:
		return "has counters that are none"
	}
	return ""
}

// readTicks reads the histories: each has its newest entries, up to what is kept.
func (c *crossCheck) readTicks(ctx context.Context, s *contents) error {
	if s.version < schemaSchedules {
		return nil
	}
	const query = `SELECT count(*) FROM ticks WHERE schedule NOT IN (SELECT name FROM schedules)`
	var stray int64
	switch err := s.QueryRowContext(ctx, query).Scan(&stray); {
	case err != nil:
		return err
	case stray > 0:
		return errors.New("there is a history of a schedule that is not there")
	}
	newest := make(map[job.Key]int64)
	err := s.each(ctx, sqlTickRows, func(r row) error {
		var key job.Key
		var seq int64
		doc, err := r.scanDoc(&key, &seq)
		if err != nil {
			return err
		}
		t, err := decodeDoc[job.Tick](doc)
		if err != nil {
			return err
		}
		last, again := newest[key]
		if t.Seq != seq || again && seq != last+1 || t.Action < job.TickFired || t.Action > job.TickUnknown || t.Job > c.lastID ||
			!areTimes(t.Planned, t.Through, t.At) {
			return fmt.Errorf("entry %d of the history of schedule %.40q is none", seq, key)
		}
		newest[key] = seq
		return nil
	})
	if err != nil {
		return err
	}
	return named(ctx, s, "SELECT name, doc FROM schedules", func(key job.Key, x *job.Schedule) error {
		if newest[key] != x.Seq {
			return fmt.Errorf("the history of schedule %.40q does not end where the schedule says", key)
		}
		return nil
	})
}

const sqlTickRows = "SELECT schedule, seq, doc FROM ticks ORDER BY schedule, seq"

func (c *crossCheck) readAgents(ctx context.Context, s *contents) error {
	return named(ctx, s, "SELECT id, doc FROM agents", func(id job.Key, a *job.Agent) error {
		switch {
		case a.Key() != id || job.CheckName(a.ID) != "":
			return fmt.Errorf("agent %.40q has another id", id)
		case a.Status < job.AgentReady || a.Status > job.AgentLeft:
			return fmt.Errorf("agent %.40q is in no status that there is", id)
		case a.Slots < 0 || a.Slots > job.MaxSlots:
			return fmt.Errorf("agent %.40q has more slots than an agent can have", id)
		case a.SessionIndex > c.index || !areTimes(a.FirstSeenAt, a.ConnectedAt, a.DisconnectedAt):
			return fmt.Errorf("agent %.40q connected after the backup was made", id)
		}
		return nil
	})
}

func (c *crossCheck) readSettings(ctx context.Context, s *contents) error {
	if s.version < schemaSettings {
		return nil
	}
	return named(ctx, s, "SELECT name, doc FROM settings", func(name job.Key, x *job.SettingsRow) error {
		switch fault := x.Check(); {
		case fault != "":
			return fmt.Errorf("the settings have %s", fault)
		case name != settingsKey || x.Rev > c.index || !areTimes(x.UpdatedAt):
			return fmt.Errorf("the settings are those of %.40q, changed at %d", name, x.Rev)
		}
		return nil
	})
}

// readRequests reads what is remembered of requests: their clock only goes forward, never
// faster than time, and they name ids that were given.
func (c *crossCheck) readRequests(ctx context.Context, s *contents) error {
	var before job.Duration
	return s.each(ctx, sqlReadRequests, func(r row) error {
		var index int64
		doc, err := r.scanDoc(&index)
		if err != nil {
			return err
		}
		good := index > 0 && uint64(index) <= c.index //nolint:gosec // positive
		at, err := decodeAnswers(index, doc, func(at requestTime, x *answer) {
			good = good && x.until >= at.clock && x.until-at.clock <= longestKeep && c.given(&x.result, x.count)
		})
		if err != nil {
			return err
		}
		if !good || at.clock < before || at.clock > job.Duration(at.time) || !areTimes(at.time) {
			return fmt.Errorf("the request ids of log entry %d are none that were recorded", index)
		}
		before = at.clock
		return nil
	})
}

// longestKeep is how long a request may be remembered. No version kept it for so long.
const longestKeep = max(job.Day, command.RequestKeep)

// given reports whether the job that the result of count parts begins with was given, and
// those that follow it. Jobs of a result may be such as were only asked for.
func (c *crossCheck) given(r *command.Result, count uint32) bool {
	return r.Job >= 0 && r.Job <= c.lastID && (count == 1 || r.Job+job.ID(count)-1 <= c.lastID)
}
