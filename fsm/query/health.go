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
// read a limited number of rows.
const (
	healthSampleSize = 100

	sqlFirstPendingJobs = `SELECT id, ready_at, claims FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state = ? ORDER BY id LIMIT ?`

	sqlOldestRunningJobs = `SELECT id FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state = 4 ORDER BY id LIMIT ?`

	// The jobs have the same constraints if the first and the last in the order of constraints do.
	sqlOrderedConstraints = `SELECT claims FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? ORDER BY claims`
	sqlSameConstraints    = `SELECT (` + sqlOrderedConstraints + ` LIMIT 1) IS (` + sqlOrderedConstraints + ` DESC LIMIT 1)`
)

// sampledJob is a row of the queries above.
type sampledJob struct {
	id            job.ID
	at            job.Time
	constraintKey []byte
}

func (rd *Reader) sample(
	ctx context.Context, query string, queue model.Key, jobType string, state job.State, size int,
) ([]sampledJob, error) {
	scan := func(r database.RowScanner, j *sampledJob) error { return r.Scan(&j.id, &j.at, &j.constraintKey) }
	return collect(ctx, rd, scan, query, record.QueueTypeColumn(queue, jobType), state, size)
}

// PendingTypes iterates over the types of a queue's pending jobs.
func (rd *Reader) PendingTypes(ctx context.Context, queue model.Key) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		group := ReadyGroup{Queue: queue}
		for {
			place := record.QueueTypeColumn(queue, group.Type)
			found, err := rd.seekReadyGroup(ctx, &group, sqlNextReadyGroup, place, record.QueueUpperBound(queue))
			err = cmp.Or(err, ctx.Err())
			if err != nil {
				yield("", err)
				return
			}
			if !found || !yield(group.Type, nil) {
				return
			}
		}
	}
}

// PendingGroup describes pending jobs that have the same agent selector, pinned version and resources.
type PendingGroup struct {
	Selector, PinnedVersion string
	Resources               job.Resources
	Count                   int64
	// Job is the job that has waited longest, and ReadyAt is when it became ready or was resumed.
	Job     job.ID
	ReadyAt job.Time
}

// FirstPendingJobs groups the sampleSize earliest submitted pending jobs of a queue and type by their demands on an agent.
// The group that has waited longest comes first.
func (rd *Reader) FirstPendingJobs(
	ctx context.Context, queue model.Key, jobType string, sampleSize int,
) (groups []PendingGroup, err error) {
	candidates, err := rd.sample(ctx, sqlFirstPendingJobs, queue, jobType, job.Pending, sampleSize)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(candidates, func(a, b sampledJob) int { return cmp.Compare(a.at, b.at) })

	for _, candidate := range candidates {
		constraints, err := model.ConstraintKey(candidate.constraintKey).Constraints()
		if err != nil {
			return nil, err
		}

		i := slices.IndexFunc(groups, func(g PendingGroup) bool {
			return g.Selector == constraints.AgentSelector && g.PinnedVersion == constraints.PinnedVersion &&
				slices.Equal(g.Resources, constraints.Resources)
		})
		if i < 0 {
			i = len(groups)
			groups = append(groups, PendingGroup{
				Selector:      constraints.AgentSelector,
				Resources:     constraints.Resources,
				PinnedVersion: constraints.PinnedVersion,
				ReadyAt:       record.NeverReadyTime,
			})
		}

		group := &groups[i]
		group.Count++
		if candidate.at >= group.ReadyAt {
			continue
		}

		// The indexed time is only a lower bound, because a job keeps its position after a pause or a lost
		// attempt. Read the job to learn when its wait began.
		j, err := rd.job(ctx, candidate.id)
		if err != nil {
			return nil, err
		}
		if j != nil && j.WaitingSince() < group.ReadyAt {
			group.Job = j.ID
			group.ReadyAt = j.WaitingSince()
		}
	}

	// A group has no job if its jobs were deleted after the sample was taken.
	groups = slices.DeleteFunc(groups, func(g PendingGroup) bool { return g.Job == 0 })
	slices.SortStableFunc(groups, func(a, b PendingGroup) int { return cmp.Compare(a.ReadyAt, b.ReadyAt) })
	return groups, nil
}

// SampleSize returns how many jobs to examine of each of n combinations of queue and type. The
// combinations share a budget, so that a check stays cheap if there are many.
func SampleSize(n int) int {
	const budget, minSize = 2000, 3
	return min(max(budget/max(n, 1), minSize), healthSampleSize)
}

// PendingJobsAreAlike reports whether all pending jobs of a queue and type have the same constraints.
func (rd *Reader) PendingJobsAreAlike(ctx context.Context, queue model.Key, jobType string) (bool, error) {
	place := record.QueueTypeColumn(queue, jobType)
	alike, err := collect(ctx, rd, database.Column[int64], sqlSameConstraints, place, place)
	return slices.Contains(alike, 1), err
}

// EachOldestRunningJob calls f for up to limit running jobs in ID order, until f returns an error.
func (rd *Reader) EachOldestRunningJob(ctx context.Context, limit int, f func(*model.Job) error) error {
	return rd.eachActiveJob(ctx, f, sqlOldestRunningJobs, limit)
}
