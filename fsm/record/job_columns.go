package record

import (
	"database/sql/driver"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
)

// baseJobColumns are the columns of jobs in schema version 1.
const baseJobColumns = "id, state, queue, type, priority, ready_at, created_at, finished_at, expires_at, retention, agent, error_kind, tags, correlation_id, doc"

// DocColumn is where bindJob has the document, and plainColumns are what every job has.
const DocColumn = 14

// JobColumns lists the columns of jobs in the order of bindJob.
func JobColumns(version int) string {
	columns := baseJobColumns
	if version >= schema.Policies {
		columns = strings.Replace(columns, "queue", "place", 1)
	}
	if version >= schema.Schedules {
		columns += ", schedule"
	}
	if version >= schema.Settings {
		columns += ", keyed"
	}
	if version >= schema.Policies {
		columns += ", batch, error_group, claims"
	}
	return columns
}

// BindJob projects the columns of a job in the order of jobColumns.
func BindJob(args []driver.NamedValue, j *job.Job, doc []byte) {
	args[0].Value = int64(j.ID)
	args[1].Value = int64(j.State)
	args[2].Value = string(j.QueueKey())
	args[3].Value = j.Type
	args[4].Value = int64(j.Priority)
	args[5].Value = int64(IndexedReadyAt(j))
	args[6].Value = int64(j.CreatedAt)
	args[7].Value = NullIfZero(int64(j.FinishedAt))
	args[8].Value = NullIfZero(int64(NextCheckTime(j)))
	args[9].Value = NullIfZero(int64(j.Retention))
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
	args[DocColumn].Value = doc
	if len(args) > 15 { // since schema 2; before it no schedule has made a job
		args[15].Value = NullIfZero(string(j.ScheduleKey()))
	}
	if len(args) > 16 { // since schema 3
		args[16].Value = NullIfZero(KeyedColumn(j))
	}
	if len(args) > 17 { // since schema 6
		args[2].Value = PlaceColumn(j.QueueKey(), j.Type)
		args[17].Value = NullIfZero(int64(j.Batch))
		args[18].Value = nil
		if j.ErrorGroup != "" {
			args[18].Value = string(job.KeyOf(j.Namespace, j.ErrorGroup))
		}
		args[19].Value = ClaimsColumn(job.ConstraintKeyOf(j.Spec))
	}
}

// PlaceColumn is the column place: what a job is found by, whether it waits or is listed. No name
// has a blank, which comes before all that they have.
func PlaceColumn(queue job.Key, typ string) string { return string(queue) + " " + typ }

// SplitPlace is the reverse of placeColumn.
func SplitPlace(place string) (queue job.Key, typ string) {
	q, typ, _ := strings.Cut(place, " ")
	return job.Key(q), typ
}

// EndOfQueue comes behind all places of a queue, and before those of the next one.
func EndOfQueue(queue job.Key) string { return string(queue) + "!" }

// ClaimsColumn is NULL for none.
func ClaimsColumn(k job.ConstraintKey) any {
	if k == "" {
		return nil
	}
	return []byte(k)
}

// AdaptToSchema is a query about jobs for the schema that a database has: before there was place,
// queue was a column, and no job had claims. That is so until all nodes have this version, so
// it need not be fast.
func AdaptToSchema(version int, query string) string {
	if version >= schema.Policies {
		return query
	}
	return strings.NewReplacer("place", "(queue || ' ' || type)", "claims", "NULL").Replace(query)
}

// KeyedColumn says for how long a job must be kept for the sake of its keys: 1 is for that of an
// idempotency key, and twice a time is until then; see Ended.
func KeyedColumn(j *job.Job) (n int64) {
	if j.IdempotencyKey != "" {
		n = 1
	}
	return n | int64(DedupKeyExpiry(j))<<1
}

// MaxTimestamp is the last moment that a row may speak of: a hundred years, the longest delay,
// after the last one that a user can write.
const MaxTimestamp = job.Time(253402300799999) + job.Time(job.MaxDuration)

// NeverReady is behind every time that there is.
const NeverReady = MaxTimestamp + 1

// IndexedReadyAt is where the indexes have a job among those of its state: what is ready by how long
// it waits, and what is scheduled by when it is to be looked at. One that waits for others, or
// is paused without an end, comes behind all that wait for their time.
func IndexedReadyAt(j *job.Job) job.Time {
	at := j.WakesAt()
	if at == 0 && j.State == job.Scheduled {
		return NeverReady
	}
	return at
}

// NextCheckTime is when the leader is to look at a job, 0 for never: at its deadline, and at once
// when it has ended and others are still to be told.
func NextCheckTime(j *job.Job) job.Time {
	if j.NotifyingDependents() {
		return 1
	}
	return StartDeadline(j)
}

// StartDeadline is when a job expires, 0 when no deadline counts (any more).
func StartDeadline(j *job.Job) job.Time {
	if j.ExpiresAt == 0 || !j.State.Waiting() || j.EverStarted() {
		return 0
	}
	return j.ExpiresAt
}

// NullIfZero is nil for the zero value: NULL takes no room in a row.
func NullIfZero[T int64 | string](v T) driver.Value {
	var zero T
	if v == zero {
		return nil
	}
	return v
}
