package query

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// testRules multiplies a period by the lengths of a job's queue and type, and by its state.
type testRules struct{ period, keyLifetime job.Duration }

func (r testRules) JobRetention(queue model.Key, jobType string, state job.State) job.Duration {
	return r.period * job.Duration(len(queue)*len(jobType)*int(state))
}
func (r testRules) NamespaceRetention(string, job.State) job.Duration { return r.period }
func (r testRules) IdempotencyKeyLifetime() job.Duration              { return r.keyLifetime }

func TestExpiredJobsMatchTheRules(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	duration := func() job.Duration { return job.Duration(1+rng.IntN(15)) * 10 * job.Minute }
	var jobs []*model.Job
	for id := job.ID(1); id <= expiryPageSize+testenv.NormalOrLong[job.ID](400, 2000); id++ {
		j := testJob(id, job.Cancelled, nil)
		j.Queue, j.Type, j.FinishedAt = "q", "t", 1
		if jobs = append(jobs, j); id <= expiryPageSize+10 {
			continue // more than a page of rows with equal times
		}
		j.State = []job.State{job.Completed, job.Completed, job.Failed}[rng.IntN(3)]
		j.Queue, j.Type = "qq"[rng.IntN(2):], "ttt"[2*rng.IntN(2):]
		j.CreatedAt = job.Time(duration())
		j.FinishedAt = j.CreatedAt.Add(duration())
		if rng.IntN(3) == 0 {
			j.Retention = duration()
		}
		if rng.IntN(3) == 0 {
			j.IdempotencyKey = id.String()
		}
		if rng.IntN(3) == 0 {
			j.Unique = &model.Unique{Period: 2 * duration()}
		}
	}
	rd := newTestReader(t, jobs...)
	for range testenv.NormalOrLong(4, 12) {
		rules, now := testRules{duration() / 20, 2 * duration()}, job.Time(3*duration())
		var got, want []job.ID
		for _, j := range jobs {
			keep := j.Retention
			if keep == 0 {
				keep = rules.JobRetention(j.QueueKey(), j.Type, j.State)
			}
			if j.FinishedAt.Add(keep) <= now && record.DedupKeyExpiry(j) <= now && (j.IdempotencyKey == "" || j.CreatedAt.Add(rules.keyLifetime) <= now) {
				want = append(want, j.ID)
			}
		}
		err := rd.EachExpiredJob(t.Context(), &Sweep{Now: now, Rules: rules}, func(ids ...job.ID) error {
			got = append(got, ids...)
			return nil
		})
		if slices.Sort(got); err != nil || !slices.Equal(got, want) {
			t.Errorf("rules %+v at %d: got %d jobs, want %d; error: %v", rules, now, len(got), len(want), err)
		}
	}
}
