package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestResentStepFailureCountsOnce(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{MaxAttempts: 2})
		d := a.acceptOnlyDispatch()
		fail := func(attempt int) *job.Step {
			a.sendMessages(wire.Message{Step: &wire.Step{Job: id, Fence: d.Fence, Name: "s", Attempt: attempt, Error: &wire.Failure{Kind: "error"}}})
			h.advanceClock(100 * time.Millisecond)
			return h.getJob(id).Steps.Finished("s")
		}
		for range 3 {
			if step := fail(1); step != nil {
				t.Fatalf("the first attempt ended the step: %+v", step)
			}
		}
		if step := fail(2); step == nil || step.Attempts != 2 || h.getJob(id).Failures != 0 {
			t.Errorf("got %+v and %d failures of the job, want two failures of the step only", step, h.getJob(id).Failures)
		}
	})
}
