package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// The tests in this file check that unlucky timing never leaves a run stuck.

const concurrencyLimitOneWorkflow = "workflow: w\nconcurrency: {key: x, limit: 1}\nsteps: [{id: a, job: one}]\n"

// A workflow run that is waiting on its concurrency key must eventually be admitted, even if it
// receives a signal while it waits.
func TestKeyedRunReceivesMessages(t *testing.T) {
	runTestOnce(t, concurrencyLimitOneWorkflow, false, func(h *harness) {
		h.stopTerm() // keeps the signal in the inbox
		id := h.startRun("{}")
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: "early"}})
		if err := h.Machine.Flush(h.t.Context()); err != nil {
			h.t.Fatal(err)
		}
		s := New(Config{Machine: h.Machine, Propose: h.Propose, Definitions: h.definitions})
		if err := (&leaderTerm{Service: s}).admitRunsForKey(h.t.Context(), concurrencyKeyOf(h.getRun(id))); err != nil {
			h.t.Fatal(err)
		}
		if !h.getRun(id).HasMessage(model.RunAdmit) {
			h.t.Error("the run has no RunAdmit message")
		}
	})
}

// A workflow run must release its concurrency key even if the run is deleted as soon as it
// finishes.
func TestDeletedRunReleasesConcurrencyKey(t *testing.T) {
	runTestOnce(t, concurrencyLimitOneWorkflow, true, func(h *harness) {
		first, second := h.startRun("{}"), h.startRun("{}")
		synctest.Wait()
		end := h.dispatchAndBuildFinish(h.getRun(first).Steps[0].Job)
		if r := h.MustApply(end, &command.DeleteRuns{Runs: []job.ID{first}}); r[1].AffectedCount != 1 {
			h.t.Fatal("the first run was not deleted in the entry that finished it")
		}
		h.executeAllJobs()
		if r := h.getRun(second); r.State != job.RunCompleted {
			h.t.Errorf("second run is %s, want completed", r.State)
		}
	})
}

// A child run cannot be deleted while its parent may still need to compensate (roll back) the
// child.
func TestChildIsKeptWhileParentMayCompensate(t *testing.T) {
	source := "workflow: w\non_failure: compensate\nsteps:\n  - {id: a, foreach: [1], steps: [{job: one, compensate: {job: undo}}]}\n  - {id: b, job: two}\n"
	runTestInBothModes(t, source, func(h *harness) {
		h.failingJobTypes["two"] = true
		id := h.startRun("{}")
		child := h.executePendingJobs()[0].RunStep.Run
		synctest.Wait()
		if r := h.MustApply(&command.DeleteRuns{Runs: []job.ID{child}})[0]; r.AffectedCount != 0 {
			h.t.Error("the child run was deleted while its parent was running")
		}
		if got, want := fmt.Sprint(h.executeAllJobs()), "[two  undo ]"; got != want {
			h.t.Errorf("executed jobs = %s, want %s", got, want)
		}
		if r := h.getRun(id); r.State != job.RunFailed {
			h.t.Errorf("run is %s, want failed", r.State)
		}
		if r := h.MustApply(&command.DeleteRuns{Runs: []job.ID{id}}, &command.DeleteRuns{Runs: []job.ID{child}}); r[0].AffectedCount+r[1].AffectedCount != 2 {
			h.t.Error("the parent and child were not both deleted after the parent finished")
		}
	})
}

// A new workflow does not inherit the definition or the run counts of a deleted workflow with the
// same name.
func TestRecreatedWorkflowInheritsNothing(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{job: one}]\n", func(h *harness) {
		old := h.startRun("{}")
		h.executeAllJobs()
		h.MustApply(&command.DeleteWorkflow{Name: "w"}, &command.SetWorkflow{Name: "w", Source: []byte("workflow: w\nsteps: [{job: two}]\n")})
		h.startRun("{}")
		if got, want := fmt.Sprint(h.executeAllJobs()), "[two ]"; got != want {
			h.t.Errorf("executed jobs = %s, want %s", got, want)
		}
		h.MustApply(&command.DeleteRuns{Runs: []job.ID{old}})
		if got := h.Machine.Workflow("w").Runs; got != (job.RunCounts{job.RunCompleted: 1}) {
			h.t.Errorf("run counts = %v, want 1 completed run", got)
		}
	})
}

// If a transition needs gauges that are not known yet, the run is queued again.
func TestRunIsRequeuedUntilAgentsReport(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, job: one, agents: {match: x=y}}]\n", false, func(h *harness) {
		h.stopTerm()
		asked := 0
		s := New(Config{Machine: h.Machine, Propose: h.Propose, Definitions: h.definitions, SelectAgents: func(string, string) (_, _ []string) {
			if asked++; asked == 1 {
				return nil, []string{"a"}
			}
			return []string{"a"}, nil
		}})
		h.stopTerm = h.StartLeaderService(s.Lead)
		id := h.startRun("{}")
		synctest.Wait()
		time.Sleep(runRetryDelay)
		h.executeAllJobs()
		if r := h.getRun(id); r.State != job.RunCompleted {
			h.t.Errorf("run is %s, want completed", r.State)
		}
	})
}

// When a workflow run finishes, its event waits are released, even if the run was ended by a step
// other than the waiting one.
func TestWaitsAreReleasedWhenRunEnds(t *testing.T) {
	source := "workflow: w\nsteps:\n  - parallel:\n      x: [{id: a, wait: {event: {type: queue.paused}}}]\n      y: [{id: b, job: one}]\n"
	runTestInBothModes(t, source, func(h *harness) {
		h.failingJobTypes["one"] = true
		id := h.startRun("{}")
		h.executeAllJobs()
		if r := h.getRun(id); r.State != job.RunFailed {
			h.t.Errorf("run is %s, want failed", r.State)
		}
		if n := len(h.service.activeTerm.Load().eventWaits.waitsByRun); n != 0 {
			h.t.Errorf("%d runs have event waits, want 0", n)
		}
	})
}

// If two transitions are computed from the same state, only the first is applied.
func TestOnlyOneConcurrentTransitionCommits(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, job: one}]\n", false, func(h *harness) {
		synctest.Wait()
		h.stopTerm()
		id := h.startRun("{}")
		transitions := []*transition{h.mustPlan(h.getRun(id)), h.mustPlan(h.getRun(id))}
		for i, next := range transitions {
			results, err := h.Propose(h.t.Context(), next.commandItem())
			if err != nil || (results[0].Err != nil) != (i == 1) {
				h.t.Errorf("transition %d: got %+v, %v; want only transition 1 rejected", i, results, err)
			}
		}
		if jobs := h.executePendingJobs(); len(jobs) != 1 {
			h.t.Errorf("the step created %d jobs, want 1", len(jobs))
		}
	})
}

// When many runs wait for one concurrency key, they start in order and never exceed the key's
// limit. To choose the next runs, the leader reads only the head of the queue.
func TestLongConcurrencyQueueIsServedInOrder(t *testing.T) {
	runTestOnce(t, "{workflow: w, concurrency: {limit: 30}, steps: [{job: one}]}", true, func(h *harness) {
		var ids []job.ID
		for range 180 {
			ids = append(ids, h.startRun("{}"))
		}
		synctest.Wait()
		if open, err := h.service.activeTerm.Load().openRunsForKey(h.t.Context(), concurrencyKeyOf(h.getRun(ids[0]))); err != nil || len(open) == len(ids) {
			h.t.Errorf("read %d runs (error %v), want only the head of the queue", len(open), err)
		}
		for want := range slices.Chunk(ids, 30) {
			var got []job.ID
			for _, j := range h.executePendingJobs() {
				got = append(got, j.RunStep.Run)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				h.t.Fatalf("active runs = %v, want %v", got, want)
			}
		}
	})
}

// An event that wakes many runs is delivered in several proposals.
func TestOneEventWakesManyRuns(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused}}}]}", true, func(h *harness) {
		for range maxRunsPerBatch + 1 {
			h.startRun("{}")
		}
		synctest.Wait()
		h.SetRejectHook(func(items []command.Item) error {
			if len(items) > maxRunsPerBatch {
				h.t.Errorf("a proposal has %d items, want at most maxRunsPerBatch", len(items))
			}
			return nil
		})
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		synctest.Wait()
		if n := h.Machine.Workflow("w").Runs.Open(); n > 0 {
			h.t.Errorf("%d runs are still waiting, want 0", n)
		}
	})
}

// A step must not create a job that the API would reject, because a backup containing that job
// could not be restored.
func TestStepCannotCreateInvalidJob(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, job: one, with: [['${{ input.v }}']]}]\n", func(h *harness) {
		id := h.startRun(`{"v":` + strings.Repeat("[", job.MaxJSONDepth-1) + strings.Repeat("]", job.MaxJSONDepth-1) + "}")
		if done := h.executeAllJobs(); len(done) > 0 {
			h.t.Errorf("executed jobs = %s, want none", done)
		}
		if r := h.getRun(id); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "levels deep") {
			h.t.Errorf("run is %s with error %+v, want failed with a nesting error", r.State, r.Error)
		}
	})
}

// When a proposed transition is rejected although the run has not changed, the leader waits before
// it proposes the transition again.
func TestRejectedTransitionIsNotRetriedImmediately(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, job: one}]\n", false, func(h *harness) {
		synctest.Wait()
		h.stopTerm()
		var tries atomic.Int64
		propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			if tries.Add(1) < 10 {
				items[0].Namespace = "gone"
			}
			return h.Propose(ctx, items...)
		}
		h.stopTerm = h.StartLeaderService(New(Config{Machine: h.Machine, Propose: propose, Definitions: h.definitions}).Lead)
		synctest.Wait()
		h.startRun("{}")
		synctest.Wait()
		if n := tries.Load(); n != 1 {
			h.t.Errorf("got %d proposals, want 1", n)
		}
	})
}
