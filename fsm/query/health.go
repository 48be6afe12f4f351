package query

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Queries for the health checks. They do not see changes that have not been flushed to SQLite, and
// read at most healthSampleSize rows.
const (
	healthSampleSize = 100

	sqlFirstPendingJobs = `SELECT id, ready_at, claims FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state = ? ORDER BY id LIMIT ?`
	sqlNewestFinished   = `SELECT id, coalesce(finished_at, 0), NULL FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state = ? ORDER BY id DESC LIMIT ?`

	sqlOrderedConstraints = `SELECT claims FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? ORDER BY claims`
	sqlSameConstraints    = `SELECT (` + sqlOrderedConstraints + ` LIMIT 1) IS (` + sqlOrderedConstraints + ` DESC LIMIT 1)`
)

// sampledJob is a row of the queries above.
type sampledJob struct {
	id            job.ID
	at            job.Time
	constraintKey []byte
}

func (rd *Reader) sample(ctx context.Context, query string, queue model.Key, jobType string, state job.State, size int) ([]sampledJob, error) {
	scan := func(r database.RowScanner, j *sampledJob) error { return r.Scan(&j.id, &j.at, &j.constraintKey) }
	return collect(ctx, rd, scan, query, record.QueueTypeColumn(queue, jobType), state, size)
}

// PendingTypes iterates over the types of a queue's pending jobs.
func (rd *Reader) PendingTypes(ctx context.Context, queue model.Key) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for g := (ReadyGroup{Queue: queue}); ; {
			found, err := rd.seekReadyGroup(ctx, &g, sqlNextReadyGroup, record.QueueTypeColumn(queue, g.Type), record.QueueUpperBound(queue))
			if err = cmp.Or(err, ctx.Err()); err != nil {
				yield("", err)
				return
			}
			if !found || !yield(g.Type, nil) {
				return
			}
		}
	}
}

// PendingGroup describes pending jobs that have the same agent selector and pinned version.
type PendingGroup struct {
	Selector, PinnedVersion string
	Count                   int64
	// Job is the job that has waited longest, and ReadyAt is when it became ready or was resumed.
	Job     job.ID
	ReadyAt job.Time
}

// FirstPendingJobs groups the sampleSize earliest submitted pending jobs of a queue and type by their selector and pin.
// The group that has waited longest comes first.
func (rd *Reader) FirstPendingJobs(ctx context.Context, queue model.Key, jobType string, sampleSize int) (groups []PendingGroup, err error) {
	candidates, err := rd.sample(ctx, sqlFirstPendingJobs, queue, jobType, job.Pending, sampleSize)
	slices.SortStableFunc(candidates, func(a, b sampledJob) int { return cmp.Compare(a.at, b.at) })
	for _, c := range candidates {
		constraints, err := model.ConstraintKey(c.constraintKey).Constraints()
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(groups, func(g PendingGroup) bool {
			return g.Selector == constraints.AgentSelector && g.PinnedVersion == constraints.PinnedVersion
		})
		if i < 0 {
			i, groups = len(groups), append(groups, PendingGroup{Selector: constraints.AgentSelector, PinnedVersion: constraints.PinnedVersion, ReadyAt: record.NeverReadyTime})
		}
		g := &groups[i]
		if g.Count++; c.at >= g.ReadyAt {
			continue
		}
		j, err := rd.job(ctx, c.id) // only the document shows whether the job was paused or lost an attempt
		if err != nil {
			return nil, err
		}
		if j != nil && j.WaitingSince() < g.ReadyAt {
			g.Job, g.ReadyAt = j.ID, j.WaitingSince()
		}
	}
	groups = slices.DeleteFunc(groups, func(g PendingGroup) bool { return g.Job == 0 }) // removed since the first query
	slices.SortStableFunc(groups, func(a, b PendingGroup) int { return cmp.Compare(a.ReadyAt, b.ReadyAt) })
	return groups, err
}

// DeadLetterCount describes the recent dead letters of one type in one queue.
type DeadLetterCount struct {
	Queue, Type       string
	Count             int64
	CountIsLowerBound bool
	// Job is one of the dead letters. FirstFailedAt is zero if Count is a lower bound.
	Job           job.ID
	FirstFailedAt job.Time
}

// deadLetterTotals sums the counters for the dead letters of one queue and type.
type deadLetterTotals struct {
	queue, jobType string
	all            int64
	// old and recent count the jobs in the error groups whose failures are all old, or all recent.
	old, recent   int64
	firstFailedAt job.Time                // of the recent groups
	newest        *record.DeadLetterGroup // the group with the latest recent failure, or nil
}

// RecentDeadLetters counts the jobs of a namespace that have failed since the given time and are still in
// the dead-letter queue. complete is false if some dead letters have a type without counters.
func (rd *Reader) RecentDeadLetters(ctx context.Context, namespace string, since job.Time) (list []DeadLetterCount, complete bool, err error) {
	totals, complete := rd.sumDeadLetters(namespace, since)
	for _, t := range totals {
		if t.old >= t.all && t.newest == nil {
			continue
		}
		d, err := rd.countRecentDeadLetters(ctx, namespace, t, since)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return list, false, err
		}
		if d.Count > 0 {
			list = append(list, d)
		}
	}
	return list, complete, nil
}

func (rd *Reader) sumDeadLetters(namespace string, since job.Time) (totals map[[2]string]*deadLetterTotals, complete bool) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	before, counted := rd.countDeadLetters(namespace), int64(0)
	totals = map[[2]string]*deadLetterTotals{}
	for _, row := range rd.live.Tables.TypeCounts.InNamespace(namespace) {
		if n := row.CountsByState[job.Failed] + row.CountsByState[job.TimedOut]; n > 0 {
			totals[[2]string{row.Queue, row.Type}] = &deadLetterTotals{queue: row.Queue, jobType: row.Type, all: n}
			counted += n
		}
	}
	rd.live.Tables.ErrorGroups.Each(func(_ model.Key, g *record.DeadLetterGroup) {
		t := totals[[2]string{g.Queue, g.Type}]
		switch {
		case g.Namespace != namespace || t == nil || g.Count == 0:
			return
		case g.LastFailedAt < since:
			t.old += g.Count
			return
		case g.FirstFailedAt >= since:
			t.recent, t.firstFailedAt = t.recent+g.Count, min(cmp.Or(t.firstFailedAt, g.FirstFailedAt), g.FirstFailedAt)
		}
		if t.newest == nil || g.LastFailedAt > t.newest.LastFailedAt {
			t.newest = g
		}
	})
	return totals, counted >= min(before, rd.countDeadLetters(namespace)) // the counters can change while they are read
}

// countRecentDeadLetters combines the counters with a sample of the jobs. The counters alone are not
// enough, because an error group can hold both old and recent dead letters.
func (rd *Reader) countRecentDeadLetters(ctx context.Context, namespace string, t *deadLetterTotals, since job.Time) (DeadLetterCount, error) {
	d := DeadLetterCount{Queue: t.queue, Type: t.jobType}
	var examined int64
	for _, state := range []job.State{job.Failed, job.TimedOut} {
		jobs, err := rd.sample(ctx, sqlNewestFinished, model.KeyOf(namespace, t.queue), t.jobType, state, healthSampleSize)
		for _, j := range jobs {
			if examined++; j.at >= since {
				d.Count, d.Job, d.FirstFailedAt = d.Count+1, max(d.Job, j.id), min(cmp.Or(d.FirstFailedAt, j.at), j.at)
			}
		}
		if err != nil {
			return d, err
		}
	}
	switch {
	case t.old+t.recent == t.all:
		d.Count, d.FirstFailedAt = t.recent, t.firstFailedAt
	case examined < t.all:
		d.Count, d.FirstFailedAt, d.CountIsLowerBound = max(d.Count, t.recent), 0, true
	}
	if d.Job != 0 || t.newest == nil {
		return d, nil
	}
	// The sample misses a job that was submitted long before it failed.
	j, err := rd.job(ctx, t.newest.NewestJob)
	if j != nil && j.State.DeadLetter() && j.Queue == t.queue {
		d.Count, d.Job = max(d.Count, 1), j.ID
	}
	return d, err
}

// ExpiredCount describes the recently expired jobs of one type in one queue.
type ExpiredCount struct {
	Count             int64
	CountIsLowerBound bool
	NewestJob         job.ID
}

// RecentlyExpired counts the jobs that have expired since the given time, among the sampleSize newest
// expired jobs of a queue and type.
func (rd *Reader) RecentlyExpired(ctx context.Context, queue model.Key, jobType string, since job.Time, sampleSize int) (e ExpiredCount, err error) {
	jobs, err := rd.sample(ctx, sqlNewestFinished, queue, jobType, job.Expired, sampleSize)
	for _, j := range jobs {
		if j.at >= since {
			e.Count, e.NewestJob = e.Count+1, max(e.NewestJob, j.id)
		}
	}
	e.CountIsLowerBound = e.Count == int64(sampleSize)
	return e, err
}

// RecentlyFinished returns the jobs that have finished since the given time, among the 100 newest jobs
// of a queue, type and state.
func (rd *Reader) RecentlyFinished(ctx context.Context, queue model.Key, jobType string, state job.State, since job.Time) (ids []job.ID, err error) {
	if state == job.Completed {
		return rd.recentlyCompleted(ctx, queue, jobType, since)
	}
	jobs, err := rd.sample(ctx, sqlNewestFinished, queue, jobType, state, healthSampleSize)
	for _, j := range jobs {
		if j.at >= since {
			ids = append(ids, j.id)
		}
	}
	return ids, err
}

// recentlyCompleted implements RecentlyFinished for completed jobs, most of which are in segments.
// It examines only the segments of the last million IDs, so its cost does not grow with history.
func (rd *Reader) recentlyCompleted(ctx context.Context, queue model.Key, jobType string, since job.Time) (ids []job.ID, err error) {
	namespace, name := queue.Split()
	f := model.JobFilter{Namespace: namespace, Queues: []string{name}, Types: []string{jobType}, States: []job.State{job.Completed}}
	s := &jobSearch{filter: &f, maxJobs: healthSampleSize, maxBytes: maxJobPageBytes}
	err = rd.withSearch(ctx, s, func() error {
		for _, c := range s.cursors {
			if scan := c.segmentScan; scan != nil {
				scan.SegmentWhereSQL = " AND id >= (SELECT max(id) FROM segments) - 1000000 AND finished_to >= ?" + scan.SegmentWhereSQL
				scan.SegmentWhereArgs = append([]any{since}, scan.SegmentWhereArgs...)
			}
		}
		for range healthSampleSize {
			j, _, _, err := s.nextMatch(ctx)
			if err != nil || j == nil {
				return err
			}
			if j.FinishedAt >= since {
				ids = append(ids, j.ID)
			}
		}
		return nil
	})
	return ids, err
}

// SampleSize returns how many jobs to examine of each of n combinations of queue and type. The
// combinations share a budget, so that a check stays cheap if there are many.
func SampleSize(n int) int { return min(max(2000/max(n, 1), 3), healthSampleSize) }

// PendingJobsAreAlike reports whether all pending jobs of a queue and type have the same constraints.
func (rd *Reader) PendingJobsAreAlike(ctx context.Context, queue model.Key, jobType string) (bool, error) {
	place := record.QueueTypeColumn(queue, jobType)
	alike, err := collect(ctx, rd, database.Column[int64], sqlSameConstraints, place, place)
	return slices.Contains(alike, 1), err
}
