//go:build linux

package chaos

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// uniqueJobType is that of jobs that no agent takes: whoever has made one ends it.
const uniqueJobType = "unique"

// submitDuplicates submits jobs that are unique by one of a few payloads, and cancels those that
// it has made, until ctx ends. Several of it race.
func (ha *harness) submitDuplicates(ctx context.Context, workerID uint64) {
	r := rand.New(rand.NewPCG(ha.seed, 500+workerID))
	for n := 0; ctxutil.Sleep(ctx, time.Duration(20+r.IntN(60))*time.Millisecond); n++ {
		c := ha.jobWorkload.newShuffledClient(r)
		j, err := c.Submit(ctx, api.Submission{
			Type: uniqueJobType, Payload: r.IntN(3), Unique: &api.UniquePolicy{OnConflict: job.OnConflict(r.IntN(2))},
		})
		if err == nil && r.IntN(3) == 0 { // the others find it
			_, _ = c.Cancel(ctx, j.ID, "chaos")
		}
	}
}

// checkUnique lists them on every node.
func (ha *harness) checkUnique(ctx context.Context) {
	created := 0
	for _, n := range ha.nodes {
		jobs, err := ha.listJobs(ctx, n, client.Filter{Types: []string{uniqueJobType}})
		if err != nil {
			ha.violations.add(13, "%v", err)
			continue
		}
		checkUniqueJobs(n.name, jobs, ha.violations)
		created = len(jobs)
	}
	ha.logf("%d jobs that were unique by one of 3 payloads", created)
}

// checkUniqueJobs looks at when jobs with the same payload were made and ended, by the time of
// the log, which never falls: invariant 13.
func checkUniqueJobs(node string, jobs []*job.Job, l *violationLog) {
	jobs = slices.SortedFunc(slices.Values(jobs), func(a, b *job.Job) int { return cmp.Compare(a.ID, b.ID) })
	last := map[string]*job.Job{}
	for _, j := range jobs {
		before := last[string(j.Payload)]
		if before != nil && (!before.State.Terminal() || before.FinishedAt > j.CreatedAt) {
			l.add(13, "%s has job %d, made at %s, beside job %d with the same payload, which is %s since %s", node, j.ID, j.CreatedAt, before.ID, before.State, before.FinishedAt)
		}
		last[string(j.Payload)] = j
	}
}
