package scheduler

import (
	"context"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// fakeStore replaces the state machine in tests of single components.
type fakeStore struct {
	nextRateStarts map[model.Key]int64
	stickyAgents   map[model.Key]string
}

func (s *fakeStore) RateLimiter(key model.Key) record.RateLimiterRow {
	return record.RateLimiterRow{NextStartMicros: s.nextRateStarts[key]}
}

func (s *fakeStore) StickyAgent(key model.Key) string { return s.stickyAgents[key] }
func (*fakeStore) Type(model.Key) *model.Type         { return nil }
func (*fakeStore) Now() job.Time                      { return 0 }
func (*fakeStore) LastEntryTime() job.Time            { return 0 }

func (*fakeStore) Job(context.Context, job.ID) (*model.Job, error) { return nil, job.ErrJobNotFound }

// testAttempt returns an attempt of job 1 on a new agent.
func testAttempt() *attempt {
	return &attempt{jobID: 1, fence: 1, jobType: "work", agent: newAgentRegistry().add("a"), phase: phaseRunning}
}

// testJob returns a pending job of type "work" in the default queue.
func testJob(id job.ID, spec model.Spec) *model.Job {
	return &model.Job{ID: id, Fence: 1, ReadyAt: job.Time(id), State: job.Pending, Spec: new(specWithTestDefaults(spec))}
}

// addDefaultAgent adds an agent that serves the jobs of testJob.
func addDefaultAgent(m *dispatchMatcher, id string, slots int) *agent {
	return addTestAgent(m, id, slots, []string{"default"}, []string{"work"})
}

// wantMatches runs the matcher and compares its decisions, written as "job→agent".
func wantMatches(t *testing.T, m *dispatchMatcher, want ...string) {
	t.Helper()
	if got := matchJobAgentPairs(m); !slices.Equal(got, want) {
		t.Fatalf("matched %v, want %v", got, want)
	}
}
