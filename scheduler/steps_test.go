package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestPollingAWaitWritesNothing(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{MaxAttempts: 5})
		d := a.acceptOnlyDispatch()
		proposed := 0
		h.setProposeHook(func(items []command.Item) error {
			for _, it := range items {
				if it.Command.Kind() == command.KindSaveStep {
					proposed++
				}
			}
			return nil
		})
		poll := func() {
			a.sendMessages(wire.Message{Step: &wire.Step{Job: id, Fence: d.Fence, Name: "w", Wait: &wire.StepWait{Signal: "go"}}})
			h.advanceClock(100 * time.Millisecond)
		}
		for range 5 {
			poll()
		}
		h.mustApply(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON("1")})
		for range 5 {
			poll()
		}
		if steps := h.getJob(id).Steps; proposed != 2 || steps.Finished("w") == nil {
			t.Errorf("got %d proposals and steps %+v; want one proposal to start the wait and one to end it", proposed, steps)
		}
	})
}
