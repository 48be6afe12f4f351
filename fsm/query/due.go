package query

import (
	"context"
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
	sqlActiveJobs   = `SELECT id FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state IN (3, 4)`
	sqlLockHolders  = `SELECT id FROM jobs INDEXED BY jobs_held WHERE held_until >= 0`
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
//   - Jobs whose failure handler has yet to be created.
//   - Jobs that have children to cancel, or a child step that times out by then.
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
func (rd *Reader) scanTimeIndex(
	ctx context.Context, query string, until job.Time, limit int, dueTimeOf func(*model.Job) job.Time,
) (ids []job.ID, next job.Time, err error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()

	const noLimit = -1
	err = rd.live.DB.QueryRows(ctx, query, []any{noLimit}, func(r database.RowScanner) (bool, error) {
		var id, indexedAt int64
		if err := r.Scan(&id, &indexedAt); err != nil {
			return false, err
		}

		dueAt := job.Time(indexedAt)
		if j, ok := rd.live.Tables.Jobs.Peek(job.ID(id)); ok {
			if j == nil {
				return true, nil
			}
			dueAt = dueTimeOf(j)
			if dueAt == 0 {
				return true, nil
			}
		}

		if dueAt <= until && len(ids) < limit {
			ids = append(ids, job.ID(id))
			return true, nil
		}

		// The index orders a job that was postponed since the flush by its old time, and the jobs after it may
		// be due before its new time. Report the earlier time, so that the caller does not sleep past them.
		next = min(dueAt, job.Time(indexedAt))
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
	return rd.eachActiveJob(ctx, f, sqlActiveJobs)
}

func (rd *Reader) eachActiveJob(ctx context.Context, f func(*model.Job) error, query string, args ...any) error {
	ids, err := rd.ids(ctx, query, args...)
	if err != nil {
		return err
	}

	slices.Sort(ids)
	for _, id := range ids {
		j, err := rd.job(ctx, id)
		if j != nil && j.State.Active() {
			err = f(j)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// EachLockHolder calls f for each waiting or finished job that holds locks.
func (rd *Reader) EachLockHolder(ctx context.Context, f func(*model.Job)) error {
	ids, err := rd.ids(ctx, sqlLockHolders)
	if err != nil {
		return err
	}

	for _, id := range ids {
		j, err := rd.job(ctx, id)
		if err != nil {
			return err
		}
		if j != nil && len(j.HeldLocks()) > 0 {
			f(j)
		}
	}
	return nil
}
