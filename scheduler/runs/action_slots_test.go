package runs

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestSlowRunsLeaveSlotsInTheirNamespace(t *testing.T) {
	runTestOnce(t, requestLoop(requestSteps["notify"]), false, func(h *harness) {
		h.restartWithSlowServer(64)
		for range 20 {
			h.wantStateSoon(h.startRun(`{"n":25,"text":"slow"}`), job.RunRunning)
		}
		h.wantStateSoon(h.startRun(`{"n":3,"text":"fast"}`), job.RunCompleted)
	})
}

func TestCallsInFlightAreLimited(t *testing.T) {
	runTestOnce(t, requestLoop(requestSteps["call"]), false, func(h *harness) {
		server := h.restartWithSlowServer(1000, func(c *Config) { c.MaxCalls = 16 })
		h.wantStateSoon(h.startRun(`{"n":20,"text":"slow"}`), job.RunRunning)
		if n := server.requests.Load(); n != 4 {
			h.t.Errorf("%d calls are in flight, want a quarter of 16", n)
		}
	})
}
