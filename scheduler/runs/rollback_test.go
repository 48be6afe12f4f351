package runs

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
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

func TestFailedRollbackOfChildIsReportedAndCanBeRetried(t *testing.T) {
	for name, steps := range map[string]string{
		"lost race": "{mode: race, parallel: {a: [{id: child, workflow: inner}], b: [{job: other}, {job: other}]}}",
		"ignored":   "{id: child, workflow: inner, on_error: continue, retry: {max_attempts: 2}}",
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, steps: ["+steps+"]}", func(h *harness) {
				last := map[string]string{"lost race": "{wait: never}", "ignored": "{fail: original}"}[name]
				h.setWorkflow("inner", "concurrency: {limit: 1}, on_failure: compensate, steps: [{job: install, compensate: {job: uninstall}}, "+last+"]")
				h.failingJobTypes["uninstall"] = true
				parent := h.startRunOf("w", "{}")
				child := h.getRun(parent).Step("child").Run
				want := fmt.Sprintf("the rollback of child run %d failed", child)
				h.executeJobsAndWantOutcome(parent, job.RunFailed, want)
				h.retryRun(parent)
				h.executeJobsAndWantOutcome(parent, job.RunFailed, want)

				h.failingJobTypes["uninstall"] = false
				routeRetry := func() error {
					_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(child), &model.RunMessage{Kind: model.RunRetry})
					return err
				}
				if err := routeRetry(); err != nil {
					h.t.Fatal(err)
				}
				h.retryRun(child)
				h.executeJobsAndWant("[uninstall ]")
				if routeRetry() == nil {
					h.t.Error("the child accepts a retry after its rollback has completed")
				}
				h.retryRun(parent)
				h.executeJobsAndWantOutcome(parent, job.RunCompleted, "")
			})
		})
	}
}
