package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRetryOfAnOlderRunIsCancelledByTheKeyPolicy(t *testing.T) {
	for _, policy := range []string{"cancel_oldest", "keep_newest", "drop"} {
		t.Run(policy, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, concurrency: {when_full: "+policy+"}, steps: [{job: one}]}", false, func(h *harness) {
				h.failingJobTypes["one"] = true
				old := h.startRun("{}")
				h.executeJobsAndWantOutcome(old, job.RunFailed, "")
				h.failingJobTypes["one"] = false
				newer := h.startRun("{}")
				synctest.Wait()

				h.retryRun(old)
				synctest.Wait()
				if r := h.getRun(old); r.State != job.RunCancelled || r.Reason == "" || len(r.Inbox) > 0 {
					h.t.Errorf("old run is %s with reason %q and %d pending messages, want cancelled with a reason and no messages", r.State, r.Reason, len(r.Inbox))
				}
				h.executeJobsAndWant("[one ]")
				h.executeJobsAndWantOutcome(newer, job.RunCompleted, "")

				h.retryRun(old) // the key is free now
				h.executeJobsAndWantOutcome(old, job.RunCompleted, "")
			})
		})
	}
}

// TestRetryWithAFullKeySettles retries a workflow run that needs a concurrency key, either for
// itself or for its child run. Another run holds the key's only slot. The test checks that the
// retry writes only a few log entries, and that later runs can still use the key.
func TestRetryWithAFullKeySettles(t *testing.T) {
	for _, policy := range []string{"queue", "cancel_oldest", "keep_newest", "drop"} {
		for _, retried := range []string{"keyed", "w"} {
			t.Run(policy+"/"+retried, func(t *testing.T) {
				runTestOnce(t, "{workflow: w, steps: [{workflow: keyed}]}", false, func(h *harness) {
					h.setWorkflow("keyed", "concurrency: {when_full: "+policy+"}, steps: [{job: one}]")
					checkRetryWithAFullKey(h, retried, policy == "queue")
				})
			})
		}
	}
}

func checkRetryWithAFullKey(h *harness, retried string, queues bool) {
	start := func(name string) job.ID {
		spec, err := h.definitions.NewRunSpec(h.t.Context(), "", name, 0, nil)
		if err != nil {
			h.t.Fatal(err)
		}
		defer synctest.Wait()
		return h.MustApply(&command.StartRun{Spec: *spec})[0].Job
	}
	h.failingJobTypes["one"] = true
	old := start(retried)
	h.executeJobsAndWantOutcome(old, job.RunFailed, "")
	h.failingJobTypes["one"] = false
	holder := start("keyed")

	before, _ := h.Machine.AppliedPosition()
	h.retryRun(old)
	time.Sleep(time.Minute)
	synctest.Wait()
	if after, _ := h.Machine.AppliedPosition(); after-before > 10 {
		h.t.Errorf("the retry wrote %d log entries, want at most 10", after-before)
	}
	if r := h.getRun(old); !queues && (!r.State.Ended() || len(r.Inbox) > 0) {
		h.t.Errorf("the retried run is %s with %d pending messages, want finished with none", r.State, len(r.Inbox))
	}
	h.executeJobsAndWantOutcome(holder, job.RunCompleted, "")
	if !queues {
		h.retryRun(old)
	}
	h.executeJobsAndWantOutcome(old, job.RunCompleted, "")
	h.executeJobsAndWantOutcome(start("keyed"), job.RunCompleted, "")
}

func TestPausedPendingRunKeepsItsPlace(t *testing.T) {
	runTestOnce(t, "{workflow: w, concurrency: {limit: 1}, steps: [{job: one}]}", false, func(h *harness) {
		h.startRun("{}")
		paused, later := h.startRun("{}"), h.startRun("{}")
		h.sendRunMessage(paused, model.RunPause, "")
		h.executeJobsAndWant("[one ]")
		h.executeJobsAndWantOutcome(paused, job.RunPaused, "")
		h.executeJobsAndWantOutcome(later, job.RunPending, "")
		h.sendRunMessage(paused, model.RunCancel, "")
		h.executeJobsAndWantOutcome(later, job.RunCompleted, "")
	})
}
