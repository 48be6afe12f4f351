package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// maxReleasableScan limits the held jobs, and the active jobs, that ReleasableJobs reads.
	maxReleasableScan = 20_000

	sqlHeldJobs   = `SELECT id, place, '' FROM jobs INDEXED BY jobs_held WHERE held_until > ? LIMIT ?`
	sqlLeasedJobs = `SELECT id, place, coalesce(agent, '') FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state IN (3, 4) AND held_until IS NULL LIMIT ?`
)

// ReleasableJobs counts the unfinished jobs of one queue and type that are held or, if Held is not set,
// whose agent is gone.
type ReleasableJobs struct {
	Queue  model.Key
	Type   string
	Held   bool
	Count  int64
	Oldest job.ID
}

// ReleasableJobs returns the jobs that only wait for a hold or a lease to end, as of the last flush.
func (rd *Reader) ReleasableJobs(
	ctx context.Context, now job.Time, isGone func(agent model.Key) bool,
) (groups []ReleasableJobs, _ error) {
	type row struct {
		id           job.ID
		place, agent string
	}
	scan := func(r database.RowScanner, j *row) error { return r.Scan(&j.id, &j.place, &j.agent) }

	held, err := collect(ctx, rd, scan, sqlHeldJobs, int64(now), maxReleasableScan)
	if err != nil {
		return nil, err
	}
	leased, err := collect(ctx, rd, scan, sqlLeasedJobs, maxReleasableScan)
	if err != nil {
		return nil, err
	}

	addGroups := func(rows []row, areHeld bool) {
		indexByPlace := map[string]int{}
		for _, j := range rows {
			if !areHeld && !isGone(model.Key(j.agent)) {
				continue
			}
			if _, ok := indexByPlace[j.place]; !ok {
				indexByPlace[j.place] = len(groups)
				queue, jobType := record.SplitQueueTypeColumn(j.place)
				groups = append(groups, ReleasableJobs{Queue: queue, Type: jobType, Held: areHeld, Oldest: j.id})
			}

			group := &groups[indexByPlace[j.place]]
			group.Count++
			group.Oldest = min(group.Oldest, j.id)
		}
	}
	addGroups(held, true)
	addGroups(leased, false)
	return groups, nil
}
