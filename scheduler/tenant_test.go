package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// runOneAtATime runs n jobs of 100 ms each, and counts them by tenant.
func (f *fakeAgent) runOneAtATime(n int) map[string]int {
	counts := map[string]int{}
	for range n {
		d := f.acceptOnlyDispatch()
		counts[f.harness.getJob(d.Job).FairnessKey]++
		f.harness.advanceClock(100 * time.Millisecond)
		f.completeAttempt(d)
	}
	return counts
}

func TestBlockedTenantEarnsNoCredit(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.setSetting("max_lost", 0) // disables prefetching
		for range 30 {
			h.submitJob(model.Spec{FairnessKey: "x"})
			h.submitJob(model.Spec{FairnessKey: "y"})
		}
		a := h.connectAgent("a", 1)
		a.runOneAtATime(4)
		h.mustApply(&command.PauseLimit{Key: "y", Paused: true})
		a.runOneAtATime(15)
		h.mustApply(&command.PauseLimit{Key: "y"})
		if counts := a.runOneAtATime(12); counts["x"] < 5 || counts["y"] < 5 {
			t.Errorf("the tenants ran %v jobs, want about 6 each", counts)
		}
	})
}

func TestTenantsShareRateLimitByWeight(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.setSetting("max_lost", 0) // disables prefetching
		h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "x", Weight: 3}})
		h.connectAgent("a", 100)
		ids := map[string][]job.ID{}
		for range 20 {
			for _, name := range []string{"x", "y"} {
				ids[name] = append(ids[name], h.submitJob(model.Spec{FairnessKey: name, Rate: []job.Rate{{Key: "r", N: 10, Per: job.Second}}}))
			}
		}
		h.advanceClock(1550 * time.Millisecond)
		if x, y := len(h.filterActiveJobIDs(ids["x"]...)), len(h.filterActiveJobIDs(ids["y"]...)); x < 11 || y < 3 {
			t.Errorf("the tenants started %d and %d jobs, want about 12 and 4", x, y)
		}
	})
}

func TestTenantsWithOneJobDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.setSetting("max_lost", 0) // disables prefetching
		a := h.connectAgent("a", 1)
		var steady []job.ID
		for range 3 {
			steady = append(steady, h.submitJob(model.Spec{FairnessKey: "steady"}))
		}
		for i := range 30 {
			h.submitJob(model.Spec{FairnessKey: "once" + job.ID(i).String()})
			if i >= 2 {
				h.advanceClock(100 * time.Millisecond)
				a.completeAttempt(a.acceptOnlyDispatch())
			}
		}
		h.wantJobState(steady[2], job.Completed)
	})
}
