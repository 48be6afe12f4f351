package query

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

const sqlFinishedJobs = `SELECT id, state, finished_at, coalesce(retention, 0), created_at, coalesce(keyed, 0), place
	FROM jobs NOT INDEXED WHERE id > ? AND state >= 5 ORDER BY id LIMIT ?`

// FinishedJob holds the fields of a finished job that retention needs.
type FinishedJob struct {
	ID         job.ID
	State      job.State
	FinishedAt job.Time
	// Retention is the retention period set on this job, or 0 if the default for the job's state
	// applies.
	Retention job.Duration
	CreatedAt job.Time
	// HasIdempotencyKey reports whether the job was submitted with an idempotency key. Before
	// schema version 3, the jobs table has no column for this flag. On those versions, the field is
	// false for every job read from that table.
	HasIdempotencyKey bool
	// UniqueUntil is the time when a unique job stops blocking duplicate submissions. It is 0 if
	// the job has no uniqueness period.
	UniqueUntil job.Time
	// Queue is the key of the job's queue. Queue and Type may be empty unless
	// FinishedJobsQuery.WithQueueAndType is set.
	Queue model.Key
	Type  string
}

// decodeKeyRetentionColumn sets HasIdempotencyKey and UniqueUntil from the "keyed" column.
func (j *FinishedJob) decodeKeyRetentionColumn(keyed int64) {
	j.HasIdempotencyKey, j.UniqueUntil = keyed&1 != 0, job.Time(keyed>>1)
}

// IDRangeStart returns the first ID of the job's ID range; see package segment.
func (j *FinishedJob) IDRangeStart() job.ID { return segment.RangeStart(j.ID) }

// FinishedJobsQuery holds the parameters of FinishedJobs.
type FinishedJobsQuery struct {
	// AfterID selects jobs with greater IDs, and Limit is the maximum number of jobs to return.
	AfterID job.ID
	Limit   int
	// Now is the current time. MinRetention is the shortest default retention period that applies
	// to any completed job. The query uses both to skip segments whose jobs are all too recent to
	// delete.
	Now          job.Time
	MinRetention job.Duration
	// WithQueueAndType requests the Queue and Type fields of each job.
	WithQueueAndType bool
	// SkipRange, if not nil, is called for each segment of completed jobs, and returns true to skip
	// the segment. The first argument is the start of the segment's ID range. The second is the
	// latest finish time among the segment's jobs.
	SkipRange func(block job.ID, newest job.Time) bool
}

// FinishedJobs returns a page of finished jobs in ID order. It also returns the AfterID for the
// next page, or 0 on the last page.
func (rd *Reader) FinishedJobs(ctx context.Context, q FinishedJobsQuery) (rows []FinishedJob, next job.ID, err error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	query, d := sqlFinishedJobs, rd.live.DB
	if !q.WithQueueAndType {
		query = strings.Replace(query, "place", "''", 1)
	}
	query = record.AdaptQueryToSchema(d.SchemaVersion(), query)
	if d.SchemaVersion() < schema.VersionSettings {
		query = strings.Replace(query, "coalesce(keyed, 0)", "0", 1)
	}
	add := func(e FinishedJob) (more bool) {
		rows = append(rows, e)
		return len(rows) < q.Limit
	}
	err = d.InReadTx(ctx, func(db database.Queryer) error {
		scan := segment.Scan{DB: db, Ascending: true, StartAfterID: q.AfterID, SkipSegments: d.SchemaVersion() < schema.VersionSegments, NoSegmentIndex: d.SchemaVersion() < schema.VersionSegmentIndex, SkipRange: q.SkipRange}
		scan.SegmentWhereSQL, scan.SegmentWhereArgs = " AND (finished_from <= ? OR due <= ?)", []any{int64(q.Now.Add(-q.MinRetention)), int64(q.Now)}
		scan.Visit = func(p *segment.PackedJob) (bool, error) {
			j, err := p.Decode()
			if err != nil {
				return false, err
			}
			e := FinishedJob{ID: j.ID, State: j.State, FinishedAt: j.FinishedAt, Retention: j.Retention, CreatedAt: j.CreatedAt, Queue: j.QueueKey(), Type: j.Type}
			e.decodeKeyRetentionColumn(record.KeyFlagAndExpiryColumn(j))
			return add(e), nil
		}
		return scan.MergeWithRows(ctx, query, []any{int64(q.AfterID), q.Limit}, func(r database.RowScanner) (job.ID, func() (bool, error), error) {
			var e FinishedJob
			var keyed int64
			var queueType string
			err := r.Scan(&e.ID, &e.State, &e.FinishedAt, &e.Retention, &e.CreatedAt, &keyed, &queueType)
			e.Queue, e.Type = record.SplitQueueTypeColumn(queueType)
			e.decodeKeyRetentionColumn(keyed)
			return e.ID, func() (bool, error) { return add(e), nil }, err
		})
	})
	if err != nil {
		return nil, 0, rd.live.HandleReadError(err)
	}
	if len(rows) == q.Limit {
		next = rows[q.Limit-1].ID
	}
	return rows, next, nil
}
