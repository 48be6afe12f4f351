package runs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestChildCannotBeRetriedDirectly(t *testing.T) {
	const source = "{workflow: w, on_failure: compensate, steps: [{id: a, job: one, compensate: {workflow: inner}}, {id: b, workflow: middle}]}"
	runTestOnce(t, source, false, func(h *harness) {
		h.setWorkflow("middle", "steps: [{id: c, foreach: [1], steps: [{id: d, workflow: inner}]}]")
		h.setWorkflow("inner", "steps: [{job: two}]")
		h.failingJobTypes["two"] = true
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "compensation failed for")
		child := h.getRun(id).Step("b").Run
		iteration := h.getRunItem(child, "c", 1).Child
		for run, code := range map[job.ID]string{
			child:                             "run_is_child",
			iteration:                         "run_is_iteration",
			h.getRun(iteration).Step("d").Run: "run_is_child",
			h.getRun(id).Step("~a").Run:       "run_is_child",
		} {
			_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(run), &model.RunMessage{Kind: model.RunRetry})
			if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != code || !strings.Contains(e.Hint, fmt.Sprintf("run %d instead", id)) {
				h.t.Errorf("retry of run %d: error = %+v, want %s with a hint that names run %d", run, err, code, id)
			}
		}
	})
}

func TestChildOfPausedParentCannotBeResumed(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(h *harness) {
		h.setWorkflow("other", "steps: [{delay: 1h}, {job: one}]")
		id := h.startRun("{}")
		synctest.Wait()
		child := h.getRun(id).Step("a").Run
		h.sendRunMessage(child, model.RunPause, "")
		h.sendRunMessage(child, model.RunResume, "") // allowed, because the parent is running
		h.sendRunMessage(id, model.RunPause, "")
		synctest.Wait()
		h.proposeAndWantRejected(&command.SendRunMessage{Run: child, Message: model.RunMessage{Kind: model.RunResume}}, "parent_paused")

		h.sendRunMessage(id, model.RunResume, "")
		time.Sleep(2 * time.Hour)
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestChildsOwnPauseOutlastsTheParents(t *testing.T) {
	for _, childFirst := range []bool{true, false} {
		runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(h *harness) {
			h.setWorkflow("other", "steps: [{delay: 1h}]")
			id := h.startRun("{}")
			synctest.Wait()
			send := func(run job.ID, kind model.RunMessageKind) {
				h.sendRunMessage(run, kind, "")
				synctest.Wait()
			}
			child := h.getRun(id).Step("a").Run
			if childFirst {
				send(child, model.RunPause)
			}
			send(id, model.RunPause)
			if !childFirst {
				send(child, model.RunPause)
			}
			send(id, model.RunResume)
			h.executeJobsAndWantOutcome(child, job.RunPaused, "")

			send(id, model.RunPause)
			send(id, model.RunCancel) // a cancellation ends both pauses
			h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		})
	}
}

func TestChildWithAnAncestorsConcurrencyKey(t *testing.T) {
	const self = `{if: "${{ input.n == 0 }}", workflow: w, with: {n: 1}`
	for name, tt := range map[string]struct {
		fields  string
		state   job.RunState
		message string
	}{
		"finally":       {"concurrency: {limit: 1}, steps: [{job: one}], finally: [" + self + "}]", job.RunFailed, "could deadlock"},
		"loop":          {"concurrency: {limit: 2}, steps: [{foreach: [1], steps: [" + self + "}]}]", job.RunFailed, "could deadlock"},
		"indirect":      {"concurrency: {limit: 1}, steps: [{workflow: other}]", job.RunFailed, "could deadlock"},
		"detached":      {"concurrency: {limit: 1}, steps: [" + self + ", wait: false}]", job.RunCompleted, ""},
		"different key": {`concurrency: {key: "k${{ input.n }}"}, steps: [` + self + "}]", job.RunCompleted, ""},
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, input: {n: {type: integer}}, "+tt.fields+"}", func(h *harness) {
				h.setWorkflow("other", "steps: [{workflow: w, with: {n: 1}}]")
				h.executeJobsAndWantOutcome(h.startRun(`{"n":0}`), tt.state, tt.message)
			})
		})
	}
}

func TestErrorOfDroppedChildIncludesTheReason(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{workflow: child}]}", false, func(h *harness) {
		h.setWorkflow("child", "concurrency: {limit: 1, when_full: drop}, steps: [{delay: 1h}]")
		h.wantStateSoon(h.startRun("{}"), job.RunRunning)
		h.executeJobsAndWantOutcome(h.startRun("{}"), job.RunFailed, "was cancelled: dropped because run 2 is active")
	})
}
