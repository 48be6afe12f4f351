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
	"github.com/orrery-io/orrery/internal/disk"
)

// Things that happen at the wrong moment: none of them leaves a run that waits for ever.

const concurrencyLimitOneWorkflow = "workflow: w\nconcurrency: {key: x, limit: 1}\nsteps: [{id: a, job: one}]\n"

// TestKeyedRunReceivesMessages: a run that is told something else while it waits for its key begins all the same.
func TestKeyedRunReceivesMessages(t *testing.T) {
	runTestOnce(t, concurrencyLimitOneWorkflow, false, func(b *harness) {
		b.stopTerm() // so that it has not heard it
		id := b.startRun("{}")
		b.MustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunSignal, Name: "early"}})
		if err := b.Machine.Flush(b.t.Context()); err != nil {
			b.t.Fatal(err)
		}
		s := New(Config{Machine: b.Machine, Propose: b.Propose, Definitions: b.definitions})
		if err := (&leaderTerm{Service: s}).admitRunsForKey(b.t.Context(), concurrencyKeyOf(b.getRun(id))); err != nil {
			b.t.Fatal(err)
		}
		if !b.getRun(id).HasMessage(job.RunAdmit) {
			b.t.Error("it is not admitted")
		}
	})
}

// TestDeletedRunReleasesConcurrencyKey: a run that is deleted as soon as it has ended frees its key.
func TestDeletedRunReleasesConcurrencyKey(t *testing.T) {
	runTestOnce(t, concurrencyLimitOneWorkflow, true, func(b *harness) {
		first, second := b.startRun("{}"), b.startRun("{}")
		synctest.Wait()
		end := b.dispatchAndBuildFinish(b.getRun(first).Steps[0].Job)
		if r := b.MustApply(end, &command.DeleteRuns{Runs: []job.ID{first}}); r[1].AffectedCount != 1 {
			b.t.Fatal("it had not ended yet")
		}
		b.executeAllJobs()
		if r := b.getRun(second); r.State != job.RunCompleted {
			b.t.Errorf("the second one is %s", r.State)
		}
	})
}

// TestChildIsKeptWhileParentMayCompensate: a run stays while the one that has begun it may ask it to undo what it did.
func TestChildIsKeptWhileParentMayCompensate(t *testing.T) {
	source := "workflow: w\non_failure: compensate\nsteps:\n  - {id: a, foreach: [1], steps: [{job: one, compensate: {job: undo}}]}\n  - {id: b, job: two}\n"
	runTestInBothModes(t, source, func(b *harness) {
		b.failingJobTypes["two"] = true
		id := b.startRun("{}")
		child := b.executePendingJobs()[0].RunStep.Run
		synctest.Wait()
		if r := b.MustApply(&command.DeleteRuns{Runs: []job.ID{child}})[0]; r.AffectedCount != 0 {
			b.t.Error("it was deleted")
		}
		if got, want := fmt.Sprint(b.executeAllJobs()), "[two  undo ]"; got != want {
			b.t.Errorf("done %s, want %s", got, want)
		}
		if r := b.getRun(id); r.State != job.RunFailed {
			b.t.Errorf("the run is %s", r.State)
		}
		if r := b.MustApply(&command.DeleteRuns{Runs: []job.ID{id}}, &command.DeleteRuns{Runs: []job.ID{child}}); r[0].AffectedCount+r[1].AffectedCount != 2 {
			b.t.Error("they can't be deleted afterwards")
		}
	})
}

// TestRecreatedWorkflowInheritsNothing: another workflow with the name of one that was deleted has nothing of it.
func TestRecreatedWorkflowInheritsNothing(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{job: one}]\n", func(b *harness) {
		old := b.startRun("{}")
		b.executeAllJobs()
		b.MustApply(&command.DeleteWorkflow{Name: "w"}, &command.SetWorkflow{Name: "w", Source: []byte("workflow: w\nsteps: [{job: two}]\n")})
		b.startRun("{}")
		if got, want := fmt.Sprint(b.executeAllJobs()), "[two ]"; got != want {
			b.t.Errorf("done %s, want %s", got, want)
		}
		b.MustApply(&command.DeleteRuns{Runs: []job.ID{old}})
		if got := b.Machine.Workflow("w").Runs; got != (job.RunCounts{job.RunCompleted: 1}) {
			b.t.Errorf("it counts %v", got)
		}
	})
}

// TestRunIsRequeuedAfterError: a run that can't be looked at is looked at again.
func TestRunIsRequeuedAfterError(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, job: one, agents: {match: x=y}}]\n", false, func(b *harness) {
		b.stopTerm()
		asked := 0
		s := New(Config{Machine: b.Machine, Propose: b.Propose, Definitions: b.definitions, SelectAgents: func(string, string) []string {
			if asked++; asked == 1 {
				panic("not now")
			}
			return []string{"a"}
		}})
		b.stopTerm = b.StartLeaderService(s.Lead)
		id := b.startRun("{}")
		synctest.Wait()
		time.Sleep(runRetryDelay)
		b.executeAllJobs()
		if r := b.getRun(id); r.State != job.RunCompleted {
			b.t.Errorf("the run is %s", r.State)
		}
	})
}

// TestWaitsAreReleasedWhenRunEnds: what a run waited for is forgotten with its end, also when that comes from elsewhere.
func TestWaitsAreReleasedWhenRunEnds(t *testing.T) {
	source := "workflow: w\nsteps:\n  - parallel:\n      x: [{id: a, wait: {event: {type: queue.paused}}}]\n      y: [{id: b, job: one}]\n"
	runTestInBothModes(t, source, func(b *harness) {
		b.failingJobTypes["one"] = true
		id := b.startRun("{}")
		b.executeAllJobs()
		if r := b.getRun(id); r.State != job.RunFailed {
			b.t.Errorf("the run is %s", r.State)
		}
		if n := len(b.service.activeTerm.Load().eventWaits.waitsByRun); n != 0 {
			b.t.Errorf("%d runs wait for events", n)
		}
	})
}

// TestOnlyOneConcurrentTransitionCommits: of two turns that were decided at the same time one is recorded.
func TestOnlyOneConcurrentTransitionCommits(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, job: one}]\n", false, func(b *harness) {
		synctest.Wait()
		b.stopTerm()
		id := b.startRun("{}")
		x := &leaderTerm{Service: New(Config{Machine: b.Machine, Propose: b.Propose, Definitions: b.definitions}), wakeups: newWakeupQueue()}
		var transitions []*transition
		for range 2 {
			next, err := x.loadRunAndPlanTransition(b.t.Context(), newShard(), id, disk.OK)
			if err != nil || next == nil {
				b.t.Fatal(next, err)
			}
			transitions = append(transitions, next)
		}
		for i, next := range transitions {
			results, err := b.Propose(b.t.Context(), next.commandItem())
			if err != nil || (results[0].Err != nil) != (i == 1) {
				b.t.Errorf("turn %d: %+v, %v", i, results, err)
			}
		}
		if jobs := b.executePendingJobs(); len(jobs) != 1 {
			b.t.Errorf("%d jobs do the step", len(jobs))
		}
	})
}

// TestLongConcurrencyQueueIsServedInOrder: a long queue is served in order and within its limit, and only its head is read.
func TestLongConcurrencyQueueIsServedInOrder(t *testing.T) {
	runTestOnce(t, "{workflow: w, concurrency: {limit: 30}, steps: [{job: one}]}", true, func(b *harness) {
		var ids []job.ID
		for range 180 {
			ids = append(ids, b.startRun("{}"))
		}
		synctest.Wait()
		if open, err := b.service.activeTerm.Load().openRunsForKey(b.t.Context(), concurrencyKeyOf(b.getRun(ids[0]))); err != nil || len(open) == len(ids) {
			b.t.Errorf("%d runs are read, %v", len(open), err)
		}
		for want := range slices.Chunk(ids, 30) {
			var got []job.ID
			for _, j := range b.executePendingJobs() {
				got = append(got, j.RunStep.Run)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				b.t.Fatalf("runs %v go on, want %v", got, want)
			}
		}
	})
}

// TestOneEventWakesManyRuns: one event wakes many runs, in several proposals.
func TestOneEventWakesManyRuns(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused}}}]}", true, func(b *harness) {
		for range maxRunsPerBatch + 1 {
			b.startRun("{}")
		}
		synctest.Wait()
		b.SetRejectHook(func(items []command.Item) error {
			if len(items) > maxRunsPerBatch {
				b.t.Errorf("a proposal has %d items", len(items))
			}
			return nil
		})
		b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
		synctest.Wait()
		if n := b.Machine.Workflow("w").Runs.Open(); n > 0 {
			b.t.Errorf("%d runs still wait", n)
		}
	})
}

// TestStepCannotCreateInvalidJob: a step makes no job that could not be submitted, for which a restore would refuse all backups.
func TestStepCannotCreateInvalidJob(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, job: one, with: [['${{ input.v }}']]}]\n", func(b *harness) {
		id := b.startRun(`{"v":` + strings.Repeat("[", job.MaxJSONDepth-1) + strings.Repeat("]", job.MaxJSONDepth-1) + "}")
		if done := b.executeAllJobs(); len(done) > 0 {
			b.t.Errorf("done %s", done)
		}
		if r := b.getRun(id); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "levels deep") {
			b.t.Errorf("the run is %s, %+v", r.State, r.Error)
		}
	})
}

// TestRejectedTransitionIsNotRetriedImmediately: a turn that is refused for what is not the run's is not proposed again at once.
func TestRejectedTransitionIsNotRetriedImmediately(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, job: one}]\n", false, func(b *harness) {
		synctest.Wait()
		b.stopTerm()
		var tries atomic.Int64
		propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			if tries.Add(1) < 10 {
				items[0].Namespace = "gone"
			}
			return b.Propose(ctx, items...)
		}
		b.stopTerm = b.StartLeaderService(New(Config{Machine: b.Machine, Propose: propose, Definitions: b.definitions}).Lead)
		synctest.Wait()
		b.startRun("{}")
		synctest.Wait()
		if n := tries.Load(); n != 1 {
			b.t.Errorf("%d tries", n)
		}
	})
}
