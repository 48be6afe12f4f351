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
		dryRun := func(s job.Spec) (agent string, kinds []ReasonKind) {
			t.Helper()
			s.Type = "work"
			model.NormalizeSpec(&s)
			x, err := b.scheduler.DryRun(t.Context(), "", &s)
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
			got, kinds := dryRun(s)
			if got != agent || !slices.Equal(kinds, want) {
				t.Errorf("agent %q, %v; want %q, %v", got, kinds, agent, want)
			}
			id := b.submit(s)
			if dispatched := b.job(id).State.Active(); dispatched != (agent != "") {
				t.Errorf("job %d is %s", id, b.job(id).State)
			}
		}
		check(job.Spec{}, "", NoAgent)
		b.connectAgent("x", 3)
		check(job.Spec{}, "x") // beside the first, which it gets as well
		check(limitedSpec("k", 1), "x")
		check(limitedSpec("k", 1), "", LimitFull, AgentBusy)
		b.mustApply(&command.SetQueue{Queue: "default", Paused: true})
		b.connectAgent("y", 9)
		check(job.Spec{}, "", QueuePaused)
		b.mustApply(&command.SetQueue{Queue: "default"})
		if agent, reasons := dryRun(job.Spec{}); agent != "y" || reasons != nil {
			t.Errorf("agent %q, %v", agent, reasons)
		}
		b.scheduler.term.Load().mu.Lock()
		keys := len(b.scheduler.term.Load().limiters.semaphores)
		b.scheduler.term.Load().mu.Unlock()
		if _, reasons := dryRun(limitedSpec("never", 1)); reasons != nil || len(b.scheduler.term.Load().limiters.semaphores) != keys {
			t.Errorf("%v, and the key is counted now", reasons)
		}
		b.stop()
		if _, err := b.scheduler.DryRun(t.Context(), "", &job.Spec{}); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("without a leader: %v", err)
		}
	})
}
