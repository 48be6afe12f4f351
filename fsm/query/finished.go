package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// sqlFinishedJobs merges job rows and segments. A segment has the state 0.
const sqlFinishedJobs = `SELECT finished_at, id, state, coalesce(retention, 0), created_at, coalesce(keyed, 0), place
	FROM jobs INDEXED BY jobs_finished WHERE state >= 5 AND (finished_at, id) > (?, ?)
	UNION ALL SELECT finished_to, id, 0, 0, 0, 0, '' FROM segments INDEXED BY segments_finished WHERE (finished_to, id) > (?, ?)
	ORDER BY 1, 2`

// FinishedJob holds the fields of a finished job that retention needs.
type FinishedJob struct {
	ID         job.ID
	State      job.State
	FinishedAt job.Time
	// Retention is the retention period set on this job, or 0 if the default for the job's state
	// applies.
	Retention job.Duration
	CreatedAt job.Time
	// HasIdempotencyKey reports whether the job was submitted with an idempotency key.
	HasIdempotencyKey bool
	// UniqueUntil is the time when a unique job stops blocking duplicate submissions. It is 0 if
	// the job has no uniqueness period.
	UniqueUntil job.Time
	// Queue is the key of the job's queue.
	Queue model.Key
	Type  string
}

// decodeKeyRetentionColumn sets HasIdempotencyKey and UniqueUntil from the "keyed" column.
func (j *FinishedJob) decodeKeyRetentionColumn(keyed int64) {
	j.HasIdempotencyKey, j.UniqueUntil = keyed&1 != 0, job.Time(keyed>>1)
}

// FinishedCursor is a position in the results of FinishedJobs. The zero value is the start.
type FinishedCursor struct {
	FinishedAt job.Time
	ID         job.ID
}

// FinishedJobs returns a page of flushed finished jobs, oldest first, and the position after the page.
// A page with fewer than limit jobs is the last one; its cursor can be used later to continue. The
// result is empty before schema.VersionCompactStorage.
//
// The jobs of a segment are returned together, at the position of the job that finished last, so a
// page can exceed limit by one segment. Rewriting a segment can move it across a cursor: packing can
// repeat jobs, and deleting the newest job of a segment can hide the others from that cursor.
func (rd *Reader) FinishedJobs(ctx context.Context, after FinishedCursor, limit int) (rows []FinishedJob, next FinishedCursor, err error) {
	if next = after; rd.live.SchemaVersion() < schema.VersionCompactStorage {
		return nil, next, nil
	}
	addPacked := func(j *model.Job) error {
		e := FinishedJob{ID: j.ID, State: j.State, FinishedAt: j.FinishedAt, Retention: j.Retention, CreatedAt: j.CreatedAt, Queue: j.QueueKey(), Type: j.Type}
		e.decodeKeyRetentionColumn(record.KeyFlagAndExpiryColumn(j))
		rows = append(rows, e)
		return nil
	}
	at, id := int64(after.FinishedAt), int64(after.ID)
	err = rd.inReadTx(ctx, func(tx database.Queryer) error {
		return database.QueryRows(ctx, tx, sqlFinishedJobs, []any{at, id, at, id}, func(r database.RowScanner) (bool, error) {
			var e FinishedJob
			var keyed int64
			var queueType string
			if err := r.Scan(&e.FinishedAt, &e.ID, &e.State, &e.Retention, &e.CreatedAt, &keyed, &queueType); err != nil {
				return false, err
			}
			if next = (FinishedCursor{e.FinishedAt, e.ID}); e.State == 0 {
				err := segment.EachJob(ctx, tx, e.ID, addPacked)
				return len(rows) < limit, err
			}
			e.Queue, e.Type = record.SplitQueueTypeColumn(queueType)
			e.decodeKeyRetentionColumn(keyed)
			rows = append(rows, e)
			return len(rows) < limit, nil
		})
	})
	if err != nil {
		return nil, after, err
	}
	return rows, next, nil
}
