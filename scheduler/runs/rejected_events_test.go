package runs

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestInvalidEventLeavesOneFailedRun(t *testing.T) {
	for name, trigger := range map[string]string{
		"condition":  `{event: {type: queue.paused, if: "${{ event.data.total > 0 }}"}}`,
		"expression": `{event: {type: queue.paused}, input: {n: "${{ event.data.total }}"}}`,
		"schema":     `{event: {type: queue.paused}, input: {n: "${{ event.subject.name }}"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, input: {n: {type: integer}}, triggers: ["+trigger+"], steps: [{job: one}]}", func(h *harness) {
				h.setWorkflow("follower", "triggers: [{event: {type: [run.submitted, run.ended]}}], steps: [{job: two}]")
				h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true})
				synctest.Wait()
				h.stopTerm()
				h.startTerm()
				h.executeJobsAndWant("[]")

				if runs := h.Machine.Workflow("w").Runs; runs[job.RunFailed] != 1 || runs.Open() != 0 {
					h.t.Fatalf("runs = %v, want one failed run", runs)
				}
				run := h.getRun(1)
				if run.Error.Kind != model.InvalidEventErrorKind || !strings.Contains(string(run.Event), `"mail"`) {
					h.t.Errorf("got the error %+v and the event %s", run.Error, run.Event)
				}
			})
		})
	}
}
