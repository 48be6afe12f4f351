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
	runWithHarness(t, Config{}, func(b *harness) {
		dryRun := func(s job.Spec) (agent string, kinds []WaitReasonKind) {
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
		check := func(s job.Spec, agent string, want ...WaitReasonKind) {
			t.Helper()
			got, kinds := dryRun(s)
			if got != agent || !slices.Equal(kinds, want) {
				t.Errorf("agent %q, %v; want %q, %v", got, kinds, agent, want)
			}
			id := b.submitJob(s)
			if dispatched := b.getJob(id).State.Active(); dispatched != (agent != "") {
				t.Errorf("job %d is %s", id, b.getJob(id).State)
			}
		}
		check(job.Spec{}, "", NoAgent)
		b.connectAgent("x", 3)
		check(job.Spec{}, "x") // beside the first, which it gets as well
		check(concurrencyLimitedSpec("k", 1), "x")
		check(concurrencyLimitedSpec("k", 1), "", LimitFull, AgentBusy)
		b.mustApply(&command.SetQueue{Queue: "default", Paused: true})
		b.connectAgent("y", 9)
		check(job.Spec{}, "", QueuePaused)
		b.mustApply(&command.SetQueue{Queue: "default"})
		if agent, reasons := dryRun(job.Spec{}); agent != "y" || reasons != nil {
			t.Errorf("agent %q, %v", agent, reasons)
		}
		b.scheduler.activeTerm.Load().mu.Lock()
		keys := len(b.scheduler.activeTerm.Load().limiters.semaphores)
		b.scheduler.activeTerm.Load().mu.Unlock()
		if _, reasons := dryRun(concurrencyLimitedSpec("never", 1)); reasons != nil || len(b.scheduler.activeTerm.Load().limiters.semaphores) != keys {
			t.Errorf("%v, and the key is counted now", reasons)
		}
		b.stopTerm()
		if _, err := b.scheduler.DryRun(t.Context(), "", &job.Spec{}); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("without a leader: %v", err)
		}
	})
}
