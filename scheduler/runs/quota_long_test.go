//go:build long

package runs

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// Each of these tests stores 256 MiB to reach the ceiling.

func TestStoredBytesCeilingStopsStepsWithoutJobs(t *testing.T) {
	steps := strings.Repeat(`{set: {a: "${{ input.a }}"}}, `, 400)
	runTestInBothModes(t, "{workflow: w, steps: ["+steps+"]}", func(h *harness) {
		h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 1 << 20}})
		id := h.startRun(`{"a":"` + strings.Repeat("x", 900_000) + `"}`)
		h.executeJobsAndWantOutcome(id, job.RunFailed, job.QuotaStoredBytes)
	})
}

func TestStoredBytesCeilingLimitsOutputsOfStartedRuns(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: ["+strings.Repeat("{workflow: other, needs: []}, ", 900)+"]}", func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one}], output: "+strings.Repeat("x", 400_000))
		h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 1 << 20}})
		h.executeJobsAndWantOutcome(h.startRun("{}"), job.RunFailed, "cannot store the run's output")
	})
}
