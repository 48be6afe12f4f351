package runs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTerminateEndsCleanupThatCannotBeCancelled(t *testing.T) {
	for name, fields := range map[string]string{
		"finally":         "steps: [{log: a}], finally: [{delay: 1000h}, {job: one}]",
		"finally of step": "steps: [{log: a, finally: [{delay: 1000h}]}]",
		"loop in finally": "steps: [{fail: planned}], finally: [{foreach: [1, 2], steps: [{workflow: stuck}]}]",
		"compensation":    "on_failure: compensate, steps: [{job: one, compensate: {workflow: stuck}}, {fail: planned}], finally: [{job: one}]",
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, "+fields+"}", false, func(h *harness) {
				h.setWorkflow("stuck", "steps: [{log: a}], finally: [{delay: 1000h}]")
				id := h.startRun("{}")
				h.executeAllJobs()
				h.sendRunMessage(id, model.RunCancel, "")
				synctest.Wait()
				if lines, err := h.definitions.ExplainRun(h.t.Context(), h.getRun(id)); err != nil || !strings.Contains(fmt.Sprint(lines), "orrery run terminate") {
					h.t.Errorf("explanation = %q, %v; want the advice to terminate the run", lines, err)
				}

				h.stopTerm()
				h.sendRunMessage(id, model.RunCancel, "") // must not make the termination redundant
				h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel, Terminate: true}})
				h.startTerm()
				h.executeJobsAndWant("[]")
				h.executeJobsAndWantOutcome(id, job.RunCancelled, "the run was terminated")

				_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(id), &model.RunMessage{Kind: model.RunRetry})
				if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "terminated" {
					h.t.Errorf("retry: error = %v, want the code terminated", err)
				}
				if h.MustApply(&command.DeleteRuns{Runs: []job.ID{id}})[0].AffectedCount != 1 {
					h.t.Error("the terminated run was not deleted")
				}
				h.MustApply(&command.DeleteWorkflow{Name: "stuck"}) // rejected if a child run is unfinished
			})
		})
	}
}

func TestChildCannotBeTerminatedDirectly(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(h *harness) {
		h.setWorkflow("other", "steps: [{delay: 1h}]")
		id := h.startRun("{}")
		synctest.Wait()
		_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(h.getRun(id).Step("a").Run), &model.RunMessage{Kind: model.RunCancel, Terminate: true})
		if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "run_is_child" || e.Hint != "terminate run "+id.String()+" instead" {
			h.t.Errorf("error = %+v, want run_is_child with a hint that names run %d", err, id)
		}
	})
}
