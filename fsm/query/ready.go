package query

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// Queries on pending jobs. Like the queries in due.go, they reflect only the last flush.
const (
	// These two queries continue reading the jobs of one priority from a ReadyCursor. The first reads
	// the remaining jobs that have the same ready time, and the second reads jobs with later ready
	// times. One query with the condition (ready_at, id) > (?, ?) would be slow, because SQLite
	// would scan all jobs with the same ready time.
	sqlReadyAtSameTime = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority = ?
		AND ready_at = ? AND id > ? ORDER BY id`
	sqlReadyAtLaterTime = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority = ?
		AND ready_at > ? ORDER BY ready_at, id`
	sqlReadyAtLowerPriority = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority < ?
		ORDER BY priority DESC, ready_at, id`
	// Two queries find the next group. The first looks for the next constraint key (column
	// "claims") within the current queue and type. The second looks for the next queue and type
	// (column "place"). A single query with the condition (place, claims) > (?, ?) would be slow,
	// because SQLite would scan all jobs of the current queue and type.
	sqlNextConstraintKey = `SELECT place, claims FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims > ? ORDER BY claims LIMIT 1`
	sqlNextReadyGroup    = `SELECT place, claims FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place > ? AND place < ? ORDER BY place, claims LIMIT 1`
	sqlOldestReady       = `SELECT priority, ready_at FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority < ? ORDER BY priority DESC, ready_at LIMIT 1`
)

// maxQueueTypeColumn is a string that sorts after every value in the "place" column. That column
// holds a job's queue and type.
const maxQueueTypeColumn = "\x7f"

// ReadyCursor is a cursor in the order in which pending jobs are dispatched. It points just past the
// job with the given priority, ready time and ID. The zero value points before the first job.
type ReadyCursor struct {
	Priority int
	ReadyAt  job.Time
	ID       job.ID
}

// readyCursorOf returns the position of a job in the dispatch order.
func readyCursorOf(j *model.Job) ReadyCursor { return ReadyCursor{j.Priority, j.ReadyAt, j.ID} }

// ReadyGroup identifies the pending jobs with the same queue, type and constraints.
type ReadyGroup struct {
	Queue         model.Key
	Type          string
	ConstraintKey model.ConstraintKey
}

// ReadyGroupOf returns the group of a job.
func ReadyGroupOf(j *model.Job) ReadyGroup {
	return ReadyGroup{j.QueueKey(), j.Type, j.ConstraintKey()}
}

// queryArgs returns the query arguments that identify the group, followed by the given extra
// arguments.
func (g *ReadyGroup) queryArgs(more ...any) []any {
	return append([]any{record.QueueTypeColumn(g.Queue, g.Type), record.ConstraintKeyColumn(g.ConstraintKey)}, more...)
}

// advanceReadyGroup advances g to the next group of pending jobs, and reports whether there is one.
// Groups are ordered by the "place" column, which holds the queue and type. Only groups whose place
// is less than the "end" argument are considered.
func (rd *Reader) advanceReadyGroup(ctx context.Context, g *ReadyGroup, end string) (found bool, err error) {
	if g.Type != "" {
		// The key is passed as a non-nil slice, so that an empty key is not bound as NULL.
		found, err = rd.seekReadyGroup(ctx, g, sqlNextConstraintKey,
			record.QueueTypeColumn(g.Queue, g.Type), append([]byte{}, g.ConstraintKey...))
	}
	if err == nil && !found {
		found, err = rd.seekReadyGroup(ctx, g, sqlNextReadyGroup, record.QueueTypeColumn(g.Queue, g.Type), end)
	}
	return found, err
}

func (rd *Reader) seekReadyGroup(ctx context.Context, g *ReadyGroup, query string, args ...any) (found bool, err error) {
	err = rd.live.QueryRows(ctx, query, args, func(r database.RowScanner) (bool, error) {
		found = true
		var queueType string
		var constraintKey []byte
		err := r.Scan(&queueType, &constraintKey)
		g.Queue, g.Type = record.SplitQueueTypeColumn(queueType)
		g.ConstraintKey = model.ConstraintKey(constraintKey)
		return true, err
	})
	return found, err
}

// NextReadyGroup advances g to the next group of pending jobs, and reports whether there is one.
// The groups of a queue are returned consecutively. Pass the zero ReadyGroup to start at the
// beginning, or set only its Queue field to start at that queue.
func (rd *Reader) NextReadyGroup(ctx context.Context, g *ReadyGroup) (found bool, err error) {
	return rd.advanceReadyGroup(ctx, g, maxQueueTypeColumn)
}

// OldestReadyTime returns the time at which the oldest pending job of a queue became ready, or 0 if
// there is none.
//
// It needs about one index seek for each priority in each ReadyGroup, and stops after roughly the
// given number of seeks. In a queue with many groups, it may therefore miss the oldest job.
func (rd *Reader) OldestReadyTime(ctx context.Context, queue model.Key, seeks int) (job.Time, error) {
	return rd.OldestReadyTimeOfType(ctx, queue, "", seeks)
}

// OldestReadyTimeOfType is like OldestReadyTime, for the jobs of one type. "" selects all types.
func (rd *Reader) OldestReadyTimeOfType(
	ctx context.Context, queue model.Key, typ string, seeks int,
) (oldest job.Time, err error) {
	scan := func(r database.RowScanner, c *ReadyCursor) error { return r.Scan(&c.Priority, &c.ReadyAt) }
	group := ReadyGroup{Queue: queue, Type: typ}

	// Within a group, each seek finds the oldest job of the next lower priority. When there is none, move on
	// to the next group.
	for belowPriority := job.MaxPriority + 1; seeks > 0; seeks-- {
		first, err := collect(ctx, rd, scan, sqlOldestReady, group.queryArgs(belowPriority)...)
		if err != nil {
			return 0, err
		}
		if len(first) > 0 {
			belowPriority = first[0].Priority
			oldest = min(cmp.Or(oldest, first[0].ReadyAt), first[0].ReadyAt)
			continue
		}

		found, err := rd.advanceReadyGroup(ctx, &group, record.QueueUpperBound(queue))
		if err != nil || !found || !zeroOrEqual(typ, group.Type) {
			return oldest, err
		}
		belowPriority = job.MaxPriority + 1
		seeks-- // for advanceReadyGroup
	}
	return oldest, nil
}

// ReadyJob is the part of a pending job that the scheduler keeps in memory.
type ReadyJob struct {
	ReadyCursor
	// StartDeadline is the deadline for the first start; 0 means none.
	StartDeadline job.Time
	// MemoryBytes is the approximate size of the job in memory.
	MemoryBytes int
	// NeedsFreeSlot is set if the job must not be prefetched.
	NeedsFreeSlot bool
	// AtMostOnce is set if the job has only one attempt.
	AtMostOnce bool
}

// ReadyJobOf returns the ReadyJob for a job.
func ReadyJobOf(j *model.Job) ReadyJob {
	return ReadyJob{
		ReadyCursor:   readyCursorOf(j),
		StartDeadline: record.StartDeadline(j),
		MemoryBytes:   record.JobSize(j),
		NeedsFreeSlot: j.NeedsFreeSlot() || j.WasInterrupted(),
		AtMostOnce:    j.MaxAttempts == 1,
	}
}

// ReadyJobs returns up to limit pending jobs of a group, starting after the given position. The
// jobs are ordered by descending priority and then by age. If it returns fewer than limit jobs,
// there are no more.
//
// A job is omitted if its group or position has changed since the last flush. The event feed
// reports such changes.
func (rd *Reader) ReadyJobs(ctx context.Context, group ReadyGroup, after ReadyCursor, limit int) ([]ReadyJob, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	table := rd.live.Tables.Jobs
	release := table.RetainFlushedRows()
	defer release()

	var jobs []ReadyJob
	add := func(r database.RowScanner) (bool, error) {
		j, err := database.DecodeRow[model.Job](r)
		if err != nil {
			return false, err
		}

		indexed := readyCursorOf(j)
		j = table.CacheIfAbsent(j.ID, j)
		isUnchanged := j != nil && j.State == job.Pending && ReadyGroupOf(j) == group && readyCursorOf(j) == indexed
		if isUnchanged {
			jobs = append(jobs, ReadyJobOf(wording.Job(j)))
		}
		return len(jobs) < limit, nil
	}

	if after == (ReadyCursor{}) {
		after.Priority = job.MaxPriority + 1
	}
	// Continue in dispatch order: first the jobs with the same ready time, then later ready times at
	// the same priority, then lower priorities.
	queries := []conditions{
		{sqlReadyAtSameTime, group.queryArgs(after.Priority, after.ReadyAt, after.ID)},
		{sqlReadyAtLaterTime, group.queryArgs(after.Priority, after.ReadyAt)},
		{sqlReadyAtLowerPriority, group.queryArgs(after.Priority)},
	}
	for _, q := range queries {
		if len(jobs) >= limit {
			break
		}
		if err := rd.live.DB.QueryRows(ctx, record.WithJobPayloads(q.sql), q.args, add); err != nil {
			return nil, rd.live.HandleReadError(err)
		}
	}
	return jobs, nil
}
