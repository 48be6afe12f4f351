package jobs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// LogApplier owns the logs of attempts. A log starts in its job's row, and moves to chunks permanently
// when it grows too long. The methods identify an attempt by its index in j.Attempts. It also owns
// the stored output of jobs, which uses the same tables (output.go).
type LogApplier struct {
	*entry.Context
	chunks         *rowcache.Table[int64, model.LogChunk]
	heads          *rowcache.Table[record.AttemptKey, record.LogManifest]
	storedBytes    *tables.StoredBytesTable
	lastLogLineSeq func(ctx context.Context, j *model.Job, i int) (int64, error)

	jobs *store.Jobs

	lastChunkID *int64
}

func (a *LogApplier) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.appendLog), entry.NoResult(a.appendOutput)}
}

// LateLogGraceMillis is how long after the end of an attempt its log lines are still accepted. The
// time is measured with the timestamps of Raft log entries.
const LateLogGraceMillis = 60_000

// appendLog stores lines of an attempt's log. Half of the log's size limit is reserved for the
// earliest lines, which are never evicted. The other half holds the latest lines. When the log
// exceeds the limit, lines in the middle are evicted and counted as dropped.
func (a *LogApplier) appendLog(c *command.AppendLog, r *command.Result) *job.Error {
	old, i, err := a.requireLogAttempt(c)
	if err != nil {
		return err
	}

	j := old.Clone()
	lastSeq, jobChanged := a.Append(j, i, c.Lines)
	r.Job = c.Job
	r.LastLogLineSeq = lastSeq
	a.LoggedJobs = append(a.LoggedJobs, c.Job)
	if jobChanged {
		a.jobs.Put(old, j) // log lines do not need an event or a new revision
	}
	return nil
}

// requireLogAttempt returns the job and the index of the attempt that wrote the log lines in c. It
// normally returns a rejection if the attempt is no longer active.
//
// Late lines are accepted for LateLogGraceMillis after the attempt finishes, provided that c.Agent
// names the agent that ran the attempt.
func (a *LogApplier) requireLogAttempt(c *command.AppendLog) (*model.Job, int, *job.Error) {
	j, err := a.jobs.Require(c.Job)
	if err != nil {
		return nil, 0, err
	}
	if c.Agent == "" && j.Fence == c.Fence && j.State.Active() {
		return j, len(j.Attempts) - 1, nil
	}

	for i := range j.Attempts {
		attempt := &j.Attempts[i]
		isWriter := c.Agent != "" && attempt.Agent == c.Agent && attempt.Fence == c.Fence
		if isWriter && a.acceptsLateReports(j, attempt) {
			return j, i, nil
		}
	}
	return nil, 0, fact.StaleFence.Reject()
}

// acceptsLateReports reports whether an attempt of j may still add log lines and output.
func (a *LogApplier) acceptsLateReports(j *model.Job, attempt *job.Attempt) bool {
	return !j.Trimmed && (attempt.FinishedAt == 0 || a.Now-attempt.FinishedAt <= LateLogGraceMillis)
}
