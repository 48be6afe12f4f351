package runs

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// startRunOf starts a run of the named workflow, and executes jobs until none is left.
func (h *harness) startRunOf(name, input string) job.ID {
	h.t.Helper()
	spec, err := h.definitions.NewRunSpec(h.t.Context(), "", name, 0, job.JSON(input))
	if err != nil {
		h.t.Fatal(err)
	}
	id := h.MustApply(&command.StartRun{Spec: *spec})[0].Job
	h.executeAllJobs()
	return id
}

// startQueuedRollback makes a run of "w" roll back its child while another run holds the child's
// concurrency key. The holder finishes when it receives the signal "release".
func (h *harness) startQueuedRollback(policy string) (parent, child, holder job.ID) {
	h.t.Helper()
	h.setWorkflow("deploy", "concurrency: {when_full: "+policy+`}, input: {hold: {type: boolean, default: false}},
  steps: [{job: install, compensate: {job: uninstall}}, {if: "${{ input.hold }}", wait: release}]`)
	parent = h.startRunOf("w", "{}")
	holder = h.startRunOf("deploy", `{"hold":true}`)
	h.sendRunMessage(parent, model.RunCancel, "")
	h.executeJobsAndWant("[]")
	child = h.getRun(parent).Step("child").Run
	h.executeJobsAndWantOutcome(child, job.RunPending, "")
	return parent, child, holder
}

const parentOfDeploy = "{workflow: w, on_failure: compensate, steps: [{id: child, workflow: deploy}, {wait: never}]}"

func TestRollbackOfChildWaitsForConcurrencyKey(t *testing.T) {
	for _, policy := range []string{"queue", "cancel_oldest", "keep_newest", "drop"} {
		t.Run(policy, func(t *testing.T) {
			runTestOnce(t, parentOfDeploy, false, func(h *harness) {
				parent, child, holder := h.startQueuedRollback(policy)
				h.sendRunMessage(child, model.RunCancel, "")
				h.sendRunMessage(parent, model.RunCancel, "")
				h.MustApply(&command.DeleteRuns{Runs: []job.ID{parent, child}})
				h.stopTerm()
				h.Restore(h.Backup())
				h.startTerm()
				h.executeJobsAndWant("[]")
				h.executeJobsAndWantOutcome(child, job.RunPending, "")

				h.MustApply(&command.SendRunMessage{Run: holder, Message: model.RunMessage{Kind: model.RunSignal, Name: "release"}})
				h.executeJobsAndWant("[uninstall ]")
				h.executeJobsAndWantOutcome(holder, job.RunCompleted, "")
				h.executeJobsAndWantOutcome(parent, job.RunCancelled, "")
			})
		})
	}
}

func TestNewerRunDoesNotReplaceQueuedRollback(t *testing.T) {
	runTestOnce(t, parentOfDeploy, false, func(h *harness) {
		parent, _, holder := h.startQueuedRollback("cancel_oldest")
		newer := h.startRunOf("deploy", "{}")
		h.executeJobsAndWantOutcome(holder, job.RunCancelled, "")
		h.executeJobsAndWantOutcome(parent, job.RunCancelled, "")
		h.executeJobsAndWantOutcome(newer, job.RunCompleted, "")
	})
}

func TestQueuedRollbackCanBeTerminated(t *testing.T) {
	runTestOnce(t, parentOfDeploy, false, func(h *harness) {
		parent, child, holder := h.startQueuedRollback("queue")
		h.MustApply(&command.SendRunMessage{Run: parent, Message: model.RunMessage{Kind: model.RunCancel, Terminate: true}})
		h.executeJobsAndWantOutcome(child, job.RunCancelled, "terminated")
		h.MustApply(&command.SendRunMessage{Run: holder, Message: model.RunMessage{Kind: model.RunSignal, Name: "release"}})
		h.executeJobsAndWant("[]")
	})
}

func TestRollbacksOfSiblingsShareTheConcurrencyKey(t *testing.T) {
	const source = "{workflow: w, on_failure: compensate, steps: [{foreach: [1, 2, 3], workflow: deploy}, {wait: never}]}"
	runTestInBothModes(t, source, func(h *harness) {
		h.setWorkflow("deploy", "concurrency: {limit: 1}, steps: [{job: install, compensate: {job: uninstall}}]")
		parent := h.startRunOf("w", "{}")
		h.sendRunMessage(parent, model.RunCancel, "")
		for range 3 {
			synctest.Wait()
			if n := len(h.executePendingJobs()); n != 1 {
				h.t.Fatalf("%d compensations ran concurrently, want 1", n)
			}
		}
		h.executeJobsAndWantOutcome(parent, job.RunCancelled, "")
	})
}

// routeErrorCode returns the code with which the API rejects m, or "" if it accepts m.
func (h *harness) routeErrorCode(id job.ID, m model.RunMessage) string {
	h.t.Helper()
	_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(id), &m)
	if e, ok := errors.AsType[*job.Error](err); ok {
		return e.Code
	} else if err != nil {
		h.t.Fatal(err)
	}
	return ""
}

func (h *harness) wantErrorKind(id job.ID, kind string) {
	h.t.Helper()
	e := h.getRun(id).Error
	if e == nil || e.Kind != kind || strings.Contains(e.Step+e.Message, job.CompensationPrefix) || strings.Count(e.Message, "compensation failed") > 1 {
		h.t.Fatalf("run %d has the error %+v, want the kind %s, no internal step IDs and no repetition", id, e, kind)
	}
}

// startRunWithFailingChildRollback starts a run of "w". The workflow "inner" fails, and so does its
// rollback. The workflows "wrapper" and "saga" run it as a child.
func (h *harness) startRunWithFailingChildRollback() job.ID {
	h.t.Helper()
	h.setWorkflow("inner", "concurrency: {limit: 1}, on_failure: compensate, steps: [{job: install, compensate: {job: uninstall}}, {job: check}]")
	h.setWorkflow("wrapper", "concurrency: {when_full: drop}, steps: [{workflow: inner}]")
	h.setWorkflow("saga", "on_failure: compensate, steps: [{workflow: inner}]")
	h.failingJobTypes["check"], h.failingJobTypes["uninstall"] = true, true
	id := h.startRunOf("w", "{}")
	h.wantErrorKind(id, "compensation_failed")
	return id
}

func TestRetryCompletesRollbackOfChildBeforeResuming(t *testing.T) {
	for name, fields := range map[string]string{
		"handled":      "steps: [{id: a, workflow: inner, on_error: continue, retry: {max_attempts: 2}, catch: [{steps: [{job: handle}]}]}]",
		"tolerated":    "steps: [{id: a, foreach: [1], tolerate: 1, steps: [{workflow: wrapper}]}]",
		"nested sagas": "steps: [{id: a, workflow: saga}]",
		"finally":      "steps: [{id: a, set: 1}], finally: [{workflow: inner}]",
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, "+fields+"}", false, func(h *harness) {
				id := h.startRunWithFailingChildRollback()
				if code := h.routeErrorCode(id, model.RunMessage{Kind: model.RunRetry, Step: "a"}); code != "rollback_incomplete" {
					h.t.Errorf("a retry from a step returned %q, want rollback_incomplete", code)
				}
				if child := h.getRun(id).Step("a").Run; child != 0 && h.routeErrorCode(child, model.RunMessage{Kind: model.RunRetry}) != "run_is_child" {
					h.t.Error("the child can be retried directly")
				}
				h.retryRun(id)
				h.executeJobsAndWant("[uninstall ]")
				h.wantErrorKind(id, "compensation_failed")

				clear(h.failingJobTypes)
				h.retryRun(id)
				h.executeJobsAndWant("[uninstall ]")
				h.wantErrorKind(id, "rolled_back")

				h.retryRun(id)
				h.executeJobsAndWant("[install  check ]")
				h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
			})
		})
	}
}

func TestWorkflowCanBeDeletedAfterRollbackOfChildCompletes(t *testing.T) {
	runTestOnce(t, "{workflow: w, on_failure: compensate, steps: [{workflow: saga}]}", false, func(h *harness) {
		id := h.startRunWithFailingChildRollback()
		clear(h.failingJobTypes)
		h.retryRun(id)
		h.executeJobsAndWant("[uninstall ]")
		h.wantErrorKind(id, "rolled_back")
		if names := h.getRun(id).UndeletableWorkflows(); names != nil {
			h.t.Errorf("the run still retains %v", names)
		}
	})
}

func TestCompensationWorkflowDoesNotRestartOverItsFailedRollback(t *testing.T) {
	for name, loop := range map[string]string{"plain": "", "loop": "foreach: [1], "} {
		t.Run(name, func(t *testing.T) {
			source := "{workflow: w, on_failure: compensate, steps: [{" + loop + "job: one, compensate: {workflow: inner}}, {fail: original}]}"
			runTestOnce(t, source, false, func(h *harness) {
				id := h.startRunWithFailingChildRollback()
				h.retryRun(id)
				h.executeJobsAndWant("[uninstall ]")
				clear(h.failingJobTypes)
				h.retryRun(id)
				h.executeJobsAndWant("[uninstall  install  check ]")
				h.executeJobsAndWantOutcome(id, job.RunFailed, "original")
				h.wantErrorKind(id, "fail")
			})
		})
	}
}

func TestStepCannotClaimThatCompensationFailed(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{fail: {kind: compensation_failed}, on_error: continue}]}", false, func(h *harness) {
		h.executeJobsAndWantOutcome(h.startRunOf("w", "{}"), job.RunCompleted, "")
	})
}

func TestChildOfAbortedRunCanBeTerminated(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: child, workflow: inner}]}", false, func(h *harness) {
		h.setWorkflow("inner", "steps: [{wait: first}], finally: [{delay: 1h}]")
		parent := h.getRun(h.startRunOf("w", "{}"))
		child, terminate := parent.Step("child").Run, model.RunMessage{Kind: model.RunCancel, Terminate: true}
		abort := workflow.Abort(parent, h.definitions.readOnlyEnv(h.t.Context(), parent), &job.RunError{Kind: "internal"})
		h.MustApply(&command.AdvanceRun{
			Run: parent.ID, ExpectedTransitionCount: parent.TransitionCount, Transition: abort.RunTransition,
			MessagesToRuns: []command.MessageToRun{{Run: child, Message: model.RunMessage{Kind: model.RunCancel}}},
		})
		h.executeJobsAndWantOutcome(child, job.RunFinishing, "")
		if code := h.routeErrorCode(child, terminate); code != "" {
			h.t.Fatalf("the termination was rejected with %s", code)
		}
		h.MustApply(&command.SendRunMessage{Run: child, Message: terminate})
		h.executeJobsAndWantOutcome(child, job.RunCancelled, "terminated")

		// The first retry receives the child's result, and the second one replaces the child.
		h.setWorkflow("inner", "steps: [{job: one}]")
		h.retryRun(parent.ID)
		h.executeJobsAndWantOutcome(parent.ID, job.RunFailed, "terminated")
		h.retryRun(parent.ID)
		h.executeJobsAndWantOutcome(parent.ID, job.RunCompleted, "")
	})
}
