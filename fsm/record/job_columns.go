package record

import (
	"cmp"
	"database/sql/driver"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// JobColumnsSQL lists the columns of the jobs table, in the order that BindJobColumns uses.
const JobColumnsSQL = "id, state, place, type, priority, ready_at, created_at, finished_at, expires_at, retention, " +
	"agent, error_kind, tags, correlation_id, doc, schedule, keyed, batch, error_group, claims, pinned_version, retry, held_until"

// DocColumnIndex is the position of the document among the values of BindJobColumns.
const DocColumnIndex = 14

// BindJobColumns sets args to the column values of a job. args must have one element for each
// column in JobColumnsSQL.
func BindJobColumns(args []driver.NamedValue, j *model.Job, doc []byte) {
	args[0].Value = int64(j.ID)
	args[1].Value = int64(j.State)
	args[2].Value = QueueTypeColumn(j.QueueKey(), j.Type)
	args[3].Value = j.Type
	args[4].Value = int64(j.Priority)
	args[5].Value = int64(IndexedReadyAt(j))
	args[6].Value = int64(j.CreatedAt)
	args[7].Value = NullIfZero(int64(j.FinishedAt))
	args[8].Value = NullIfZero(int64(ExpiryOrNotifyTime(j)))
	args[9].Value = NullIfZero(int64(OwnRetention(j)))

	args[10].Value = nil
	if j.Agent != "" {
		args[10].Value = string(j.AgentKey())
	}

	args[11].Value, args[12].Value = nil, nil
	if j.Error != nil {
		args[11].Value = NullIfZero(j.Error.Kind)
	}
	if len(j.Tags) > 0 {
		args[12].Value = "|" + strings.Join(j.Tags, "|") + "|"
	}

	args[13].Value = NullIfZero(j.CorrelationID)
	args[DocColumnIndex].Value = doc
	args[15].Value = NullIfZero(string(j.ScheduleKey()))
	args[16].Value = NullIfZero(keyFlagAndExpiryColumn(j))
	args[17].Value = NullIfZero(int64(j.Batch))

	args[18].Value = nil
	if j.ErrorGroup != "" {
		args[18].Value = string(model.KeyOf(j.Namespace, j.ErrorGroup))
	}

	args[19].Value = ConstraintKeyColumn(j.ConstraintKey())
	args[20].Value = NullIfZero(j.PinnedVersion)

	// The column "retry" indexes the jobs for two filters: 1 for retrying jobs, and 2 for owned jobs.
	switch {
	case j.Retrying():
		args[21].Value = int64(1)
	case j.Owned():
		args[21].Value = int64(2)
	default:
		args[21].Value = nil
	}

	// The column "held_until" also indexes the jobs that hold locks outside an attempt, whose time is usually zero, and
	// with -1 the dead letters that owe a rollback.
	holdsLocks := j.State.Waiting() && len(j.HeldLocks()) > 0
	switch {
	case j.OwesRollback():
		args[22].Value = int64(-1)
	case j.KeepsKeys():
		args[22].Value = int64(0)
	case holdsLocks || j.HeldUntil != 0 && !j.State.Terminal():
		args[22].Value = int64(j.HeldUntil)
	default:
		args[22].Value = nil
	}
}

// QueueTypeColumn returns the value of the "place" column, which indexes jobs by queue and type.
// The separator is a space, which sorts before every character allowed in a name.
func QueueTypeColumn(queue model.Key, typ string) string { return string(queue) + " " + typ }

// SplitQueueTypeColumn is the inverse of QueueTypeColumn.
func SplitQueueTypeColumn(column string) (queue model.Key, typ string) {
	q, typ, _ := strings.Cut(column, " ")
	return model.Key(q), typ
}

// QueueUpperBound returns the exclusive upper bound for a range scan of one queue in the "place"
// column. For the queue "mail", the bound is "mail!". It sorts after all of that queue's values,
// such as "mail send", and before the next queue's values.
func QueueUpperBound(queue model.Key) string { return string(queue) + "!" }

// ConstraintKeyColumn returns the value of the "claims" column, which is NULL for a job without
// constraints.
func ConstraintKeyColumn(k model.ConstraintKey) any {
	if k == "" {
		return nil
	}
	return []byte(k)
}

// keyFlagAndExpiryColumn returns the value of the "keyed" column. Bit 0 is set if the job has an
// idempotency key, and the remaining bits hold KeptUntil.
func keyFlagAndExpiryColumn(j *model.Job) (n int64) {
	if j.IdempotencyKey != "" {
		n = 1
	}
	return n | int64(KeptUntil(j))<<1
}

// KeptUntil returns the time before which no retention period deletes a job, or 0. It is the end of the job's
// uniqueness period or of its workflow's retention. The latter ends early if the size limit trims the job.
func KeptUntil(j *model.Job) job.Time {
	until := DedupKeyExpiry(j)
	if j.MinRetention != 0 && j.FinishedAt != 0 && !j.Trimmed {
		until = max(until, j.FinishedAt.Add(j.MinRetention))
	}
	return until
}

// MaxTimestamp is the latest valid time that a row may contain. It is the end of the year 9999 plus
// the longest allowed delay.
const MaxTimestamp = job.Time(253402300799999) + job.Time(job.MaxDuration)

// NeverReadyTime is later than every valid time.
const NeverReadyTime = MaxTimestamp + 1

// IndexedReadyAt returns the value of the ready_at column. The column orders pending jobs by age
// and scheduled jobs by due time. A job has no due time while it waits for other jobs or is paused
// indefinitely. For such a job, the value is NeverReadyTime.
func IndexedReadyAt(j *model.Job) job.Time {
	at := j.WakesAt()
	if at == 0 && j.State == job.Scheduled {
		return NeverReadyTime
	}
	return at
}

// ExpiryOrNotifyTime returns the value of the expires_at column, which is the time when the leader
// must next check the job. If the job still has dependents to notify, children to cancel or a failure handler
// to create, the value is 1, which means immediately. Otherwise, it is the deadline for the job's start or for
// one of its child steps, or 0 if there is none.
func ExpiryOrNotifyTime(j *model.Job) job.Time {
	if j.NotifyingDependents() || j.CancellingChildren() || j.AwaitsFailureHandler() {
		return 1
	}
	return cmp.Or(StartDeadline(j), j.StepDeadline())
}

// StartDeadline returns the time at which a waiting job expires, or 0 if no deadline applies.
func StartDeadline(j *model.Job) job.Time {
	if j.ExpiresAt == 0 || !j.State.Waiting() || j.EverStarted() {
		return 0
	}
	return j.ExpiresAt
}

// NullIfZero returns nil for the zero value, because NULL takes no space in a row.
func NullIfZero[T int64 | string](v T) driver.Value {
	var zero T
	if v == zero {
		return nil
	}
	return v
}

// OwnRetention returns the retention period that overrides the rules for a job, or 0. It is -1 for a
// trimmed job that is kept only until its keys expire.
func OwnRetention(j *model.Job) job.Duration {
	if j.Trimmed && !IsUniqueByState(j) {
		return -1
	}
	return j.Retention
}

// IsUniqueByState reports whether a finished job blocks duplicates for as long as it is stored.
func IsUniqueByState(j *model.Job) bool {
	return j.Unique != nil && j.Unique.Period == 0 && j.Unique.States&job.StatesOf(j.State) != 0
}
