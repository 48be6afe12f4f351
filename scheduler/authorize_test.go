package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestJobDisplacesOnlyJobsInItsScope(t *testing.T) {
	t.Parallel()
	for _, policy := range []job.WhenFull{job.CancelOldest, job.KeepNewest} {
		t.Run(policy.String(), func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				submit := func(scope string) job.ID {
					spec := concurrencyLimitedSpec("k", 1)
					spec.Concurrency[0].WhenFull, spec.DisplacementScope = policy, scope
					id := h.submitJob(spec)
					h.advanceClock(100 * time.Millisecond)
					return id
				}
				a := h.connectAgent("a", 10)
				running := submit("")
				a.acceptOnlyDispatch()
				bobs, annsFirst, annsSecond := submit("bob"), submit("ann"), submit("ann")
				if h.getJob(running).CancelRequested {
					h.t.Error("a job outside the scope was cancelled")
				}
				h.wantJobState(bobs, job.Pending)
				h.wantJobState(annsFirst, job.Cancelled)
				h.wantJobState(annsSecond, job.Pending)
			})
		})
	}
}
