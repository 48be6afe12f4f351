package runs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
)

func TestRunKeepsTheConcurrencyOfItsVersion(t *testing.T) {
	const steps = "steps: [{wait: go}]"
	const queue, cancelOldest = "concurrency: {when_full: queue}, ", "concurrency: {when_full: cancel_oldest}, "
	for _, tt := range []struct {
		name, before, after string
		wantOld, wantNew    job.RunState
		wantExplanation     string
	}{
		{"limit added", "", queue, job.RunRunning, job.RunRunning, ""},
		{"cancel_oldest added", queue, cancelOldest, job.RunRunning, job.RunPending, "has a different policy"},
		{"cancel_oldest removed", cancelOldest, queue, job.RunCancelled, job.RunRunning, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, "+tt.before+steps+"}", false, func(h *harness) {
				oldID := h.startRun("{}")
				synctest.Wait()
				h.setWorkflow("w", tt.after+steps)
				newID := h.startRun("{}")
				synctest.Wait()
				oldRun, newRun := h.getRun(oldID), h.getRun(newID)
				if oldRun.State != tt.wantOld || newRun.State != tt.wantNew {
					h.t.Errorf("states = %s and %s, want %s and %s", oldRun.State, newRun.State, tt.wantOld, tt.wantNew)
				}
				lines, err := h.definitions.ExplainRun(h.t.Context(), newRun)
				if err != nil || !strings.Contains(fmt.Sprint(lines), tt.wantExplanation) {
					h.t.Errorf("explanation = %q, %v; want it to contain %q", lines, err, tt.wantExplanation)
				}
			})
		})
	}
}
