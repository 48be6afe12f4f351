package runs

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// proposeAndWantRejected proposes c and checks the code of its rejection.
func (h *harness) proposeAndWantRejected(c command.Command, code string) {
	h.t.Helper()
	results, err := h.Propose(h.t.Context(), command.Item{Command: c})
	if err != nil {
		h.t.Fatal(err)
	}
	if e := results[0].Err; e == nil || e.Code != code {
		h.t.Fatalf("%T: error = %v, want %s", c, e, code)
	}
}

func TestOpenChildRunPreventsWorkflowDeletion(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{workflow: other}]}", false, func(h *harness) {
		h.setWorkflow("other", "steps: [{foreach: [1], steps: [{job: one}]}]")
		id := h.startRun("{}")
		synctest.Wait()
		h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "other"}, "workflow_has_active_runs")

		h.stopTerm()
		h.Restore(h.Backup())
		h.startTerm()
		if w := h.Machine.Workflow("other"); w.Runs != (job.RunCounts{}) || w.OpenChildRunCount != 2 {
			h.t.Errorf("run counts = %v and open child runs = %d, want no runs and 2 open child runs", w.Runs, w.OpenChildRunCount)
		}
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		h.MustApply(&command.DeleteWorkflow{Name: "other"})
	})
}

func TestRetryOfChildOfDeletedWorkflowFailsStep(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one}]")
		h.failingJobTypes["one"] = true
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "")
		h.MustApply(&command.DeleteWorkflow{Name: "other"})

		// Propose a transition that sets the failed child back to running, as if it had been
		// computed before the child's workflow was deleted. The state machine must reject it.
		child := h.getRun(h.getRun(id).Step("a").Run)
		reopen := &command.AdvanceRun{Run: child.ID, ExpectedTransitionCount: child.TransitionCount, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunRunning}}}
		h.proposeAndWantRejected(reopen, "workflow_not_found")

		h.retryRun(id)
		h.executeJobsAndWantOutcome(id, job.RunFailed, `workflow "other" not found`)
	})
}

func TestChildStartAfterWorkflowDeletionFailsStep(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one}]")
		h.stopTerm()
		r := h.getRun(h.startRun("{}"))
		x := h.mustPlan(r)
		h.MustApply(&command.DeleteWorkflow{Name: "other"}, x.command)
		if child := h.getRun(r.ID).Step("a").Run; child != 0 {
			h.t.Errorf("run %d of the deleted workflow was started", child)
		}
		h.startTerm()
		h.executeJobsAndWantOutcome(r.ID, job.RunFailed, `workflow "other" not found`)
	})
}

func TestPossibleRollbackPreventsWorkflowDeletion(t *testing.T) {
	const source = "{workflow: w, on_failure: compensate, steps: [{workflow: plain}, {foreach: [1, 2], steps: [{workflow: middle}]}, {wait: {signal: go}}]}"
	runTestInBothModes(t, source, func(h *harness) {
		h.setWorkflow("plain", "steps: [{job: one}]")
		h.setWorkflow("middle", "steps: [{workflow: inner}]")
		h.setWorkflow("inner", "steps: [{job: two, compensate: {job: undo}}]")
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunRunning, "")
		h.stopTerm()
		h.Restore(h.Backup())
		h.startTerm()

		h.MustApply(&command.DeleteWorkflow{Name: "plain"})
		h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "middle"}, "workflow_has_active_runs")
		h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "inner"}, "workflow_has_active_runs")
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		h.executeJobsAndWant("[undo  undo ]")
		h.MustApply(&command.DeleteWorkflow{Name: "middle"}, &command.DeleteWorkflow{Name: "inner"})
	})
}

// A retried run prevents its child's workflow from being deleted while the run is active. This must
// apply only to the original workflow. If the original was deleted before the retry, a new workflow
// with the same name must remain deletable.
func TestRetriedRunRetainsOnlyTheOriginalWorkflow(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{workflow: other}, {job: two}]}", false, func(h *harness) {
		const other = "steps: [{job: one, compensate: {job: undo}}]"
		h.setWorkflow("other", other)
		h.failingJobTypes["two"] = true
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "")
		h.retryRun(id)
		synctest.Wait()
		h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "other"}, "workflow_has_active_runs")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "")

		h.MustApply(&command.DeleteWorkflow{Name: "other"})
		h.retryRun(id)
		synctest.Wait()
		h.setWorkflow("other", other)
		h.executeJobsAndWantOutcome(id, job.RunFailed, "")
		if n := h.Machine.Workflow("other").RetainingRunCount; n != 0 {
			h.t.Errorf("the new workflow is retained by %d runs, want 0", n)
		}
	})
}

func TestFailedCompensationPreventsWorkflowDeletion(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, on_failure: compensate, steps: [{workflow: other}, {job: two}]}", func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one, compensate: {job: undo}}]")
		h.failingJobTypes["two"], h.failingJobTypes["undo"] = true, true
		retried, deleted := h.startRun("{}"), h.startRun("{}")
		h.executeJobsAndWantOutcome(retried, job.RunFailed, "compensation failed for")
		h.MustApply(&command.DeleteRuns{Runs: []job.ID{deleted}})
		h.stopTerm()
		h.Restore(h.Backup())
		h.startTerm()
		h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "other"}, "workflow_has_active_runs")

		h.failingJobTypes["undo"] = false
		h.retryRun(retried)
		h.executeJobsAndWant("[undo ]")
		h.MustApply(&command.DeleteWorkflow{Name: "other"})
	})
}

func TestFailedCompensationPreventsDeletionOfOwnWorkflow(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, on_failure: compensate, steps: [{foreach: [1], steps: [{job: one, compensate: {job: undo}}]}, {fail: x}]}", func(h *harness) {
		h.failingJobTypes["undo"] = true
		retried, deleted := h.startRun("{}"), h.startRun("{}")
		h.executeJobsAndWantOutcome(retried, job.RunFailed, "compensation failed for")
		h.MustApply(&command.DeleteRuns{Runs: []job.ID{deleted}})
		h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "w"}, "workflow_has_active_runs")

		h.failingJobTypes["undo"] = false
		h.retryRun(retried)
		h.executeJobsAndWant("[undo ]")
		h.MustApply(&command.DeleteWorkflow{Name: "w"})
	})
}

// A compensation refers to its workflow by name, so a rollback can continue with a new workflow of
// that name.
func TestRollbackContinuesAfterCompensationWorkflowIsRecreated(t *testing.T) {
	for _, started := range []bool{false, true} {
		runTestOnce(t, "{workflow: w, on_failure: compensate, steps: [{job: one, compensate: {workflow: other}}, {fail: x}]}", false, func(h *harness) {
			h.setWorkflow("other", "steps: [{job: broken}]")
			h.failingJobTypes["broken"] = true
			id := h.startRun("{}")
			if started {
				h.executeJobsAndWantOutcome(id, job.RunFailed, "compensation failed for")
			}
			h.MustApply(&command.DeleteWorkflow{Name: "other"})
			if started {
				h.retryRun(id)
			}
			h.executeJobsAndWantOutcome(id, job.RunFailed, `workflow "other" not found`)

			h.setWorkflow("other", "steps: [{job: undo}]")
			h.retryRun(id)
			h.executeJobsAndWant("[undo ]")
		})
	}
}

// A child run cannot be resumed after its workflow was deleted, so a plain retry replaces it.
func TestRetryReplacesChildOfRecreatedWorkflow(t *testing.T) {
	for name, step := range map[string]string{
		"step":      "{workflow: other}",
		"item":      "{workflow: other, foreach: [1]}",
		"repeat":    `{workflow: other, repeat: {until: "${{ true }}"}}`,
		"iteration": "{foreach: [1], steps: [{workflow: other}]}",
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, steps: [{job: before}, "+step+"]}", func(h *harness) {
				h.setWorkflow("other", "steps: [{job: broken}]")
				h.failingJobTypes["broken"] = true
				id := h.startRun("{}")
				h.executeJobsAndWantOutcome(id, job.RunFailed, "")
				h.MustApply(&command.DeleteWorkflow{Name: "other"})
				h.setWorkflow("other", "steps: [{job: fixed}]")

				h.retryRun(id)
				h.executeJobsAndWant("[fixed ]")
				h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
			})
		})
	}
}

func TestRetryIsRejectedIfRollbackNeedsDeletedWorkflow(t *testing.T) {
	for name, tt := range map[string]struct{ fields, want string }{
		"child":       {"on_failure: compensate, steps: [{workflow: other}, {id: z, job: one}]", "child_workflow_deleted"},
		"descendant":  {"on_failure: compensate, steps: [{foreach: [1], steps: [{workflow: middle}]}, {id: z, job: one}]", "child_workflow_deleted"},
		"no rollback": {"steps: [{workflow: other}, {id: z, job: one}]", ""},
		"rolled back": {"on_failure: compensate, steps: [{workflow: saga, on_error: continue}, {id: z, job: one}]", ""},
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, finally: [{job: broken}], "+tt.fields+"}", false, func(h *harness) {
				const other = "steps: [{job: one, compensate: {job: undo}}]"
				h.setWorkflow("other", other)
				h.setWorkflow("middle", "steps: [{workflow: other}]")
				h.setWorkflow("saga", "on_failure: compensate, steps: [{workflow: other}, {fail: x}]")
				h.failingJobTypes["broken"] = true
				id := h.startRun("{}")
				h.executeJobsAndWantOutcome(id, job.RunFailed, "")
				wantCode := func(from, want string) {
					h.t.Helper()
					if got := h.routeErrorCode(id, model.RunMessage{Kind: model.RunRetry, Step: from}); got != want {
						h.t.Errorf("a retry from %q returned %q, want %q", from, got, want)
					}
				}
				wantCode("z", "")
				h.MustApply(&command.DeleteWorkflow{Name: "other"})
				wantCode("z", tt.want)
				h.setWorkflow("other", other)
				wantCode("z", tt.want)
				wantCode("", "") // only the finally steps run again

				aborted := *h.getRun(id)
				aborted.Error = &job.RunError{Kind: "internal", Message: "aborted"}
				if _, err := h.definitions.RouteMessage(h.t.Context(), &aborted, &model.RunMessage{Kind: model.RunRetry}); (err != nil) != (tt.want != "") {
					h.t.Errorf("a retry after an abort returned %v, want the code %q", err, tt.want)
				}
			})
		})
	}
}

func TestRetryOfRunOfDeletedWorkflowSuggestsNewRun(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{fail: x}]}", false, func(h *harness) {
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "")
		h.MustApply(&command.DeleteWorkflow{Name: "w"})
		h.setWorkflow("w", "steps: [{job: one}]")
		_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(id), &model.RunMessage{Kind: model.RunRetry})
		if e, ok := errors.AsType[*job.Error](err); !ok || !strings.Contains(e.Hint, "start a new run") {
			h.t.Errorf("error = %#v, want a hint to start a new run", err)
		}
	})
}
