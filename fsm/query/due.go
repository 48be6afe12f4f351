package query

import (
	"context"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// The scheduler uses these queries. SQLite has only the state as of the last flush, which has two
// consequences:
//   - A returned row may be out of date. The functions below use the job's latest version from
//     memory, and omit the job if it no longer matches.
//   - The queries miss jobs that started to match after the last flush. To see those jobs, call
//     Flush first or follow the event feed.
const (
	sqlDueJobs      = `SELECT id, ready_at FROM jobs INDEXED BY jobs_due WHERE state = 1 ORDER BY ready_at, id LIMIT ?`
	sqlExpiringJobs = `SELECT id, expires_at FROM jobs INDEXED BY jobs_expiring WHERE expires_at > 0 ORDER BY expires_at, id LIMIT ?`
	sqlActiveJobs   = `SELECT id, doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state = `
	sqlActiveOrder  = ` AND id > ? ORDER BY id LIMIT ?`
)

// DueJobIDs returns the IDs of scheduled jobs whose due time is <= until. The limit argument caps
// the number of IDs. The second result is the due time of the next scheduled job, or 0 if there is
// none.
func (rd *Reader) DueJobIDs(ctx context.Context, until job.Time, limit int) (due []job.ID, next job.Time, err error) {
	due, next, err = rd.scanTimeIndex(ctx, sqlDueJobs, until, limit, func(j *model.Job) job.Time {
		if j.State != job.Scheduled {
			return 0
		}
		return record.IndexedReadyAt(j)
	})
	if next == record.NeverReadyTime {
		next = 0
	}
	return due, next, err
}

// JobIDsDueForCheck returns up to "limit" IDs of these jobs:
//   - Waiting jobs whose start deadline is at or before the time "until".
//   - Finished jobs that still have dependents to notify.
//
// It also returns the next deadline, or 0 if there is none.
func (rd *Reader) JobIDsDueForCheck(ctx context.Context, until job.Time, limit int) (ids []job.ID, next job.Time, err error) {
	return rd.scanTimeIndex(ctx, sqlExpiringJobs, until, limit, record.ExpiryOrNotifyTime)
}

// scanTimeIndex reads jobs from an index that is ordered by time, earliest first. It returns the
// jobs that are due by the given time, and the time at which the next job is due.
//
// The index reflects only the last flush. If a job is in memory, scanTimeIndex therefore passes it
// to the callback to get its current time. The callback returns 0 to skip the job.
func (rd *Reader) scanTimeIndex(ctx context.Context, query string, until job.Time, limit int, at func(*model.Job) job.Time) (ids []job.ID, next job.Time, err error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	err = rd.live.DB.QueryRows(ctx, query, []any{-1}, func(r database.RowScanner) (bool, error) {
		var id, t int64
		if err := r.Scan(&id, &t); err != nil {
			return false, err
		}
		when := job.Time(t)
		if j, ok := rd.live.Tables.Jobs.Peek(job.ID(id)); ok {
			if j == nil {
				return true, nil
			}
			if when = at(j); when == 0 {
				return true, nil
			}
		}
		if when <= until && len(ids) < limit {
			ids = append(ids, job.ID(id))
			return true, nil
		}
		next = when
		return false, nil
	})
	if err != nil {
		return nil, 0, rd.live.HandleReadError(err)
	}
	return ids, next, nil
}

// EachActiveJob calls f for every dispatched or running job in ID order, until f returns an error.
// Jobs that were dispatched since the last flush may be missed.
func (rd *Reader) EachActiveJob(ctx context.Context, f func(*model.Job) error) error {
	const page = 1000
	for after := job.ID(0); ; {
		rows, err := rd.ActiveJobs(ctx, after, page)
		if err != nil || len(rows) == 0 {
			return err
		}
		for _, j := range rows {
			after = j.ID
			if err := f(j); err != nil {
				return err
			}
		}
	}
}

// maxActivePageBytes is a soft limit on the total size of a page of active jobs. One query reads
// the dispatched jobs, and another reads the running jobs. Each query stops once it has read at
// least half of this limit.
const maxActivePageBytes = 4 << 20

// ActiveJobs returns a page of dispatched or running jobs whose IDs are greater than the given ID.
// If the jobs are large, the page may have fewer than limit jobs. An empty page means that there
// are no more jobs.
func (rd *Reader) ActiveJobs(ctx context.Context, after job.ID, limit int) ([]*model.Job, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	t := rd.live.Tables.Jobs
	unpin := t.PinFlushedRows()
	defer unpin()
	for {
		parts := [2][]*model.Job{}
		end := job.ID(math.MaxInt64) // if a query reaches its byte limit, the page must end at the last ID that it read
		for i, s := range []string{"3", "4"} {
			size := 0
			err := rd.live.DB.QueryRows(ctx, record.WithJobPayloads(sqlActiveJobs+s+sqlActiveOrder), []any{int64(after), limit}, func(r database.RowScanner) (bool, error) {
				j, err := database.DecodeRow[model.Job](r, new(int64))
				if err != nil {
					return false, err
				}
				parts[i] = append(parts[i], j)
				if size += record.JobSize(j); size >= maxActivePageBytes/2 {
					end = min(end, j.ID)
					return false, nil
				}
				return true, nil
			})
			if err != nil {
				return nil, rd.live.HandleReadError(err)
			}
		}
		merged := mergeByID(parts[0], parts[1], limit)
		merged = slices.DeleteFunc(merged, func(j *model.Job) bool { return j.ID > end })
		if len(merged) == 0 {
			return nil, nil
		}
		after = merged[len(merged)-1].ID
		jobs := merged[:0]
		for _, j := range merged {
			if j = t.CacheIfAbsent(j.ID, j); j != nil && j.State.Active() {
				jobs = append(jobs, j)
			}
		}
		if len(jobs) > 0 {
			return jobs, nil
		}
	}
}

// mergeByID merges two lists that are sorted by ID, and returns at most limit jobs.
func mergeByID(a, b []*model.Job, limit int) []*model.Job {
	out := make([]*model.Job, 0, min(limit, len(a)+len(b)))
	for len(out) < limit && len(a)+len(b) > 0 {
		if len(b) == 0 || len(a) > 0 && a[0].ID < b[0].ID {
			out, a = append(out, a[0]), a[1:]
		} else {
			out, b = append(out, b[0]), b[1:]
		}
	}
	return out
}
