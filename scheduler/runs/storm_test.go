package runs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTriggersResumeWhenChainHasRoom(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{emit: {type: a.ping}}, {delay: 1m}, {emit: {type: a.ping}}]}", false, func(h *harness) {
		h.setWorkflow("other", "triggers: [{event: {type: a.ping}}], steps: [{log: x}]")
		h.stopTerm()
		root := h.startRun("{}")
		// This run uses all of the chain's open steps until it finishes.
		spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "other", 0, job.JSON("{}"))
		if err != nil {
			h.t.Fatal(err)
		}
		spec.StepCount = job.MaxChainOpenSteps
		filler := h.MustApply(&command.StartRun{Spec: *spec, TriggeringRunID: root})[0].Job
		h.sendRunMessage(filler, model.RunPause, "")
		h.startTerm()
		time.Sleep(time.Second)
		if w := h.Machine.Workflow("other"); !strings.Contains(w.TriggerError, "steps in unfinished runs") {
			h.t.Fatalf("trigger error = %q, want a chain limit error", w.TriggerError)
		}
		h.sendRunMessage(filler, model.RunResume, "")
		time.Sleep(2 * time.Minute)
		if got := h.Machine.Workflow("other").Runs[job.RunCompleted]; got != 2 {
			h.t.Errorf("%d runs completed, want the filler and one triggered run", got)
		}
	})
}

func TestDescendantsWaitForAncestorCancellation(t *testing.T) {
	const source = `{workflow: w, steps: [{foreach: [1, 2, 3], limit: 3, steps: [{foreach: [1, 2], limit: 2, steps: [
		{delay: 1m}, {foreach: [1, 2], steps: [{wait: x}]}]}]}], finally: [{foreach: [1, 2], steps: [{job: cleanup}]}]}`
	runTestOnce(t, source, false, func(h *harness) {
		root := h.startRun("{}")
		before := len(h.allRuns())
		// Delay the root's transition until the timers of its grandchildren have expired.
		h.delayTransitions(root, 2*time.Minute)
		h.sendRunMessage(root, model.RunCancel, "")
		time.Sleep(90 * time.Second)
		if after := len(h.allRuns()); after != before {
			h.t.Errorf("%d runs started after the cancellation", after-before)
		}
		time.Sleep(time.Minute)
		if got := fmt.Sprint(h.executeAllJobs()); got != "[cleanup  cleanup ]" {
			h.t.Errorf("executed jobs = %s, want two cleanups", got)
		}
		synctest.Wait()
		if r := h.getRun(root); r.State != job.RunCancelled || !h.service.activeTerm.Load().stops.isEmpty() {
			h.t.Errorf("the run is %s, want it cancelled with no cancellation pending", r.State)
		}
	})
}
