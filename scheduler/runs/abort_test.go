package runs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// trackLargestTransition starts measuring the proposed transitions. It returns a pointer to the
// largest size seen so far, in bytes.
func (h *harness) trackLargestTransition() *int {
	largest := new(int)
	h.SetRejectHook(func(items []command.Item) error {
		for i := range items {
			if _, ok := items[i].Command.(*command.AdvanceRun); ok {
				*largest = max(*largest, items[i].MaxEncodedSize())
			}
		}
		return nil
	})
	return largest
}

func TestTransitionInflatedByDefaultsIsSplit(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(30) }}", workflow: child}]}`, func(h *harness) {
		h.setWorkflow("child", `input: {c: {default: "`+strings.Repeat("x", 200<<10)+`"}}, steps: [{log: x}]`)
		synctest.Wait()
		largest := h.trackLargestTransition()
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		if n := h.getRun(id).Step("each").Loop.Completed; n != 30 || *largest < maxPreparedTransitionBytes || *largest > maxStartBytesPerTransition+64<<10 {
			h.t.Errorf("%d items completed and the largest transition had %d bytes, want 30 items in transitions close to the size limit", n, *largest)
		}
	})
}

func TestLargeInboxIsConsumedInParts(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(30) }}", job: one}]}`, false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		result := job.JSON(`"` + strings.Repeat("x", 200<<10) + `"`)
		for item := range job.ID(30) {
			end := h.dispatchAndBuildFinish(id + 1 + item)
			end.Result = result
			h.MustApply(end)
		}
		if size := h.getRun(id).Msgsize(); size > 10*len(result) {
			h.t.Errorf("the run's row has %d bytes, want at most the size of 10 results", size)
		}
		largest := h.trackLargestTransition()
		h.startTerm()
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		for item := range int64(30) {
			row, err := h.Machine.RunItem(h.t.Context(), job.StepRef{Run: id, Step: h.getRun(id).Steps[0].ID, Item: item + 1})
			if err != nil || len(row.Output) != len(result) {
				h.t.Fatalf("item %d lost its output: %v", item+1, err)
			}
			if row, err := h.Machine.RunItem(h.t.Context(), model.SpilledPayloadItemRef(id, item+1)); row != nil || err != nil {
				h.t.Fatalf("spilled payload %d was not deleted: %v", item+1, err)
			}
		}
		if *largest > maxInboxBytesPerTransition+job.MaxStepOutputBytes {
			h.t.Errorf("the largest transition had %d bytes, want at most the inbox limit plus one output", *largest)
		}
	})
}

func TestOversizedTransitionAbortsTheRun(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{delay: 1h}]}", false, func(h *harness) {
		r := h.getRun(h.startRun("{}"))
		synctest.Wait()
		r = new(*h.getRun(r.ID))
		r.Inbox = []model.RunMessage{{Kind: model.RunSignal, Name: "s", Payload: make(job.JSON, maxTransitionBytes)}}
		if err := h.mustPlan(r).runAfter.Error; err == nil || err.Kind != "too_large" {
			h.t.Errorf("error = %v, want a permanent too_large error", err)
		}
	})
}

func TestRejectedTransitionFailsOnlyItsRun(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{job: one}]}", false, func(h *harness) {
		h.stopTerm()
		// The test rejects one run's transition and checks that the other runs are not affected.
		// Start several runs per shard, so that the rejected transition shares a proposal with
		// other transitions.
		var ids []job.ID
		for range 3 * numShards {
			ids = append(ids, h.startRun("{}"))
		}
		bad := ids[numShards]
		h.SetRejectHook(func(items []command.Item) error {
			for _, it := range items {
				if c, ok := it.Command.(*command.AdvanceRun); ok && c.Run == bad && len(c.JobsToSubmit) > 0 {
					return job.Errorf(job.TooLarge, "command_too_large", "too large")
				}
			}
			return nil
		})
		h.startTerm()
		for _, id := range ids {
			if id == bad {
				h.executeJobsAndWantOutcome(id, job.RunFailed, "too_large")
			} else {
				h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
			}
		}
	})
}

func TestAbortCancelsOpenStepsAndAllowsARetry(t *testing.T) {
	const source = `
workflow: w
steps:
  - {id: single, job: one}
  - {id: each, needs: [], foreach: [1, 2], job: two, with: "${{ item }}"}
  - {id: go, needs: [], wait: go}
  - {agents: env=prod, job: three}
`
	runTestOnce(t, source, false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		agents := h.service.SelectAgents
		h.service.SelectAgents = func(string, string) (_, _ []string) { panic("bug") }
		signal := &command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: "go"}}
		h.MustApply(signal)
		time.Sleep(runRetryDelay)
		h.executeJobsAndWant("[]")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "internal error")

		h.service.SelectAgents = agents
		h.retryRun(id)
		h.MustApply(signal)
		h.executeJobsAndWant("[one  two 1 two 2 three ]")
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestUnreadableDefinitionAbortsTheRun(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{job: one}]}", false, func(h *harness) {
		h.setWorkflow("w", "steps: [{unknown: 1}]")
		id := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 2, Depth: 1}})[0].Job
		h.executeJobsAndWantOutcome(id, job.RunFailed, "cannot parse version 2")
	})
}

// removeStateVersion makes a run look as if an engine with another state version had started it.
func (h *harness) removeStateVersion(id job.ID) {
	h.t.Helper()
	synctest.Wait()
	r := h.getRun(id)
	status := r.RunStatus
	status.StateVersion = 0
	h.MustApply(&command.AdvanceRun{Run: id, ExpectedTransitionCount: r.TransitionCount, Transition: model.RunTransition{Status: status}})
}

func TestRunOfAnIncompatibleEngineIsAbortedAndCannotBeRetried(t *testing.T) {
	const source = "{workflow: w, on_failure: compensate, steps: [{job: one, compensate: {job: undo}}, {job: two}]}"
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		h.executePendingJobs()
		h.removeStateVersion(id)
		h.failingJobTypes["two"] = true
		h.executeJobsAndWant("[two ]")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "incompatible version of Orrery")
		if kind := h.getRun(id).Error.Kind; kind != codeIncompatibleRun {
			h.t.Errorf("error kind = %s, want %s", kind, codeIncompatibleRun)
		}
		if _, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(id), &model.RunMessage{Kind: model.RunRetry}); abortKind(err) != codeIncompatibleRun {
			h.t.Errorf("retry: got %v, want %s", err, codeIncompatibleRun)
		}
		h.retryRun(id) // simulate a retry request that was accepted before the upgrade
		h.executeJobsAndWant("[]")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "incompatible version of Orrery")
	})
}

func TestRunAbortedBeforeItsFirstTransitionCanBeRetried(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{agents: env=prod, job: one}]}", false, func(h *harness) {
		agents := h.service.SelectAgents
		h.service.SelectAgents = func(string, string) (_, _ []string) { panic("bug") }
		id := h.startRun("{}")
		time.Sleep(runRetryDelay)
		h.executeJobsAndWantOutcome(id, job.RunFailed, "internal error")
		h.service.SelectAgents = agents
		h.retryRun(id)
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestAbortOfPausedRunEndsItsChildren(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{workflow: child}]}", false, func(h *harness) {
		h.setWorkflow("child", "steps: [{id: inner, wait: go}]")
		id := h.startRun("{}")
		synctest.Wait()
		child := h.findRunWithStep(id, "inner").ID
		h.sendRunMessage(id, model.RunPause, "")
		h.wantStateSoon(child, job.RunPaused)
		h.abortTransition(1)
		h.sendRunMessage(id, model.RunPause, "")
		h.wantStateSoon(id, job.RunFailed)
		h.wantStateSoon(child, job.RunCancelled)
	})
}
