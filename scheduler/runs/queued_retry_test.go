package runs

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// startFailedRun starts a run and makes its job of type "one" fail.
func (h *harness) startFailedRun() job.ID {
	h.t.Helper()
	h.failingJobTypes["one"] = true
	id := h.startRun("{}")
	h.executeJobsAndWantOutcome(id, job.RunFailed, "")
	h.failingJobTypes["one"] = false
	return id
}

// wantUnfinished checks that clients see the run as pending, can cancel it and cannot delete it.
func (h *harness) wantUnfinished(id job.ID) {
	h.t.Helper()
	if h.MustApply(&command.DeleteRuns{Runs: []job.ID{id}})[0].AffectedCount != 0 {
		h.t.Fatal("the retried run was deleted")
	}
	r := h.getRun(id)
	if v := r.ClientView(); v.State != job.RunPending || v.Error != nil || v.Outcome != 0 || v.FinishedAt != 0 {
		h.t.Errorf("status = %+v, want pending without a result", v.RunStatus)
	}
	if _, err := h.definitions.RouteMessage(h.t.Context(), r, &model.RunMessage{Kind: model.RunCancel}); err != nil {
		h.t.Errorf("cannot cancel the retried run: %v", err)
	}
}

func TestUnprocessedRetryMakesTheRunUnfinished(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{job: one}]}", false, func(h *harness) {
		id := h.startFailedRun()
		h.stopTerm()
		h.retryRun(id)
		h.wantUnfinished(id)
		h.startTerm()
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestQueuedRetryKeepsItsOptions(t *testing.T) {
	const source = `{workflow: w, timeout: 1h, input: {n: {type: integer, default: 1}}, concurrency: {limit: 1},
  steps: [{id: a, job: first, with: "${{ input.n }}"}, {job: one}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startFailedRun()
		holder := h.startRun("{}")
		synctest.Wait()
		h.sendRunMessage(holder, model.RunPause, "")
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunRetry, Step: "a"}})
		time.Sleep(2 * time.Hour) // the timeout must not run while the retry is queued
		h.wantUnfinished(id)
		h.stopTerm()
		h.Restore(h.Backup())
		h.startTerm()
		h.sendRunMessage(holder, model.RunResume, "")
		h.executeJobsAndWant("[first 1 one  first 1 one ]")
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestQueuedRetryCanBeCancelled(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, concurrency: {limit: 1}, steps: [{job: one}]}", func(h *harness) {
		id := h.startFailedRun()
		h.startRun("{}")
		synctest.Wait()
		h.retryRun(id)
		synctest.Wait()
		h.wantUnfinished(id)
		h.sendRunMessage(id, model.RunCancel, "")
		h.executeJobsAndWant("[one ]")
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		h.retryRun(id)
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestQueuedRetryRepeatsFailedCompensations(t *testing.T) {
	const source = "{workflow: w, concurrency: {limit: 1}, on_failure: compensate, steps: [{job: first, compensate: {job: one}}, {fail: original}]}"
	runTestOnce(t, source, false, func(h *harness) {
		id := h.startFailedRun()
		h.retryRun(id)
		h.executeJobsAndWant("[one ]")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "original")
	})
}

// The run that holds the key is newer than a full page of queued retries.
func TestManyQueuedRetriesRespectTheLimit(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestOnce(t, "{workflow: w, concurrency: {limit: 1}, steps: [{job: one}]}", false, func(h *harness) {
		var failed []job.ID
		for range waitingRunsPageSize + 2 {
			failed = append(failed, h.startFailedRun())
		}
		h.startRun("{}")
		synctest.Wait()
		for _, id := range failed {
			h.retryRun(id)
		}
		synctest.Wait()
		if runs := h.Machine.Workflow("w").Runs; runs[job.RunRunning] != 1 || int(runs[job.RunPending]) != len(failed) {
			h.t.Errorf("run counts = %v, want 1 running and %d pending", runs, len(failed))
		}
	})
}

func TestDroppedRetryReportsWhy(t *testing.T) {
	const source = "{workflow: w, input: {n: {type: integer, default: 1}}, concurrency: {limit: 1, when_full: drop}, steps: [{job: one}]}"
	runTestOnce(t, source, false, func(h *harness) {
		id := h.startFailedRun()
		holder := h.startRun("{}")
		synctest.Wait()
		h.retryRun(id)
		synctest.Wait()
		h.executeJobsAndWantOutcome(id, job.RunCancelled, fmt.Sprintf("the retry of run %d was cancelled before it started: "+
			"dropped because run %d is active with the same concurrency key", id, holder))
		h.retryRun(id)
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestDroppedRetryOfChildIsReportedByParent(t *testing.T) {
	runTestOnce(t, "{workflow: w, concurrency: {limit: 1, when_full: drop}, steps: [{job: one}]}", false, func(h *harness) {
		h.setWorkflow("parent", "steps: [{workflow: w}]")
		spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "parent", 0, job.JSON("{}"))
		if err != nil {
			h.t.Fatal(err)
		}
		h.failingJobTypes["one"] = true
		parent := h.MustApply(&command.StartRun{Spec: *spec})[0].Job
		h.executeJobsAndWantOutcome(parent, job.RunFailed, "")
		holder := h.startRun("{}")
		synctest.Wait()
		h.retryRun(parent)
		synctest.Wait()
		h.executeJobsAndWantOutcome(parent, job.RunFailed, fmt.Sprintf("dropped because run %d is active", holder))
	})
}
