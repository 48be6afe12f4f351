package scheduler

import (
	"errors"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// TestDryRun compares what is said of a job with what becomes of it.
func TestDryRun(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		foresee := func(s job.Spec) (agent string, kinds []ReasonKind) {
			t.Helper()
			s.Type = "work"
			model.NormalizeSpec(&s)
			x, err := b.s.DryRun(t.Context(), "", &s)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range x.Reasons {
				kinds = append(kinds, r.Kind)
			}
			return x.Agent, kinds
		}
		check := func(s job.Spec, agent string, want ...ReasonKind) {
			t.Helper()
			got, kinds := foresee(s)
			if got != agent || !slices.Equal(kinds, want) {
				t.Errorf("agent %q, %v; want %q, %v", got, kinds, agent, want)
			}
			id := b.submit(s)
			if begun := b.job(id).State.Active(); begun != (agent != "") {
				t.Errorf("job %d is %s", id, b.job(id).State)
			}
		}
		check(job.Spec{}, "", NoAgent)
		b.agent("x", 3)
		check(job.Spec{}, "x") // beside the first, which it gets as well
		check(limitedSpec("k", 1), "x")
		check(limitedSpec("k", 1), "", LimitFull, AgentBusy)
		b.record(&command.SetQueue{Queue: "default", Paused: true})
		b.agent("y", 9)
		check(job.Spec{}, "", QueuePaused)
		b.record(&command.SetQueue{Queue: "default"})
		if agent, why := foresee(job.Spec{}); agent != "y" || why != nil {
			t.Errorf("agent %q, %v", agent, why)
		}
		b.s.term.Load().mu.Lock()
		keys := len(b.s.term.Load().limiters.semaphores)
		b.s.term.Load().mu.Unlock()
		if _, why := foresee(limitedSpec("never", 1)); why != nil || len(b.s.term.Load().limiters.semaphores) != keys {
			t.Errorf("%v, and the key is counted now", why)
		}
		b.stop()
		if _, err := b.s.DryRun(t.Context(), "", &job.Spec{}); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("without a leader: %v", err)
		}
	})
}
