package scheduler

import (
	"errors"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// TestDryRun compares each prediction with the result of submitting the job.
func TestDryRun(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		dryRun := func(s model.Spec) (agent string, kinds []api.ReasonKind) {
			t.Helper()
			s.Type = "work"
			model.NormalizeSpec(&s)
			result, err := h.scheduler.DryRun(h.t.Context(), "", &s)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range result.Reasons {
				kinds = append(kinds, r.Kind)
			}
			return result.Agent, kinds
		}
		check := func(s model.Spec, agent string, want ...api.ReasonKind) {
			t.Helper()
			got, kinds := dryRun(s)
			if got != agent || !slices.Equal(kinds, want) {
				t.Errorf("got agent %q and reasons %v, want %q and %v", got, kinds, agent, want)
			}
			id := h.submitJob(s)
			if dispatched := h.getJob(id).State.Active(); dispatched != (agent != "") {
				t.Errorf("job %d is %s, which contradicts the prediction", id, h.getJob(id).State)
			}
		}
		check(model.Spec{}, "", api.ReasonNoAgent)
		h.connectAgent("x", 3)
		check(model.Spec{}, "x") // x also receives the pending job that the previous check submitted
		check(concurrencyLimitedSpec("k", 1), "x")
		check(concurrencyLimitedSpec("k", 1), "", api.ReasonLimitFull, api.ReasonAgentBusy)
		h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
		h.connectAgent("y", 9)
		check(model.Spec{}, "", api.ReasonQueuePaused)
		h.mustApply(&command.PauseQueue{Queue: "default"})
		if agent, reasons := dryRun(model.Spec{}); agent != "y" || reasons != nil {
			t.Errorf("got agent %q and reasons %v, want y and no reasons", agent, reasons)
		}
		h.scheduler.activeTerm.Load().mu.Lock()
		keys := len(h.scheduler.activeTerm.Load().limiters.semaphores)
		h.scheduler.activeTerm.Load().mu.Unlock()
		if _, reasons := dryRun(concurrencyLimitedSpec("never", 1)); reasons != nil || len(h.scheduler.activeTerm.Load().limiters.semaphores) != keys {
			t.Errorf("got reasons %v, want no reasons and no new semaphore", reasons)
		}
		h.stopTerm()
		if _, err := h.scheduler.DryRun(h.t.Context(), "", &model.Spec{}); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("without a leader: got %v, want ErrNotLeader", err)
		}
	})
}
