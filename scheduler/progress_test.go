package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestProgressReports(t *testing.T) {
	t.Parallel()
	t.Run("a start is recorded once", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := agent.acceptOnlyDispatch()
			agent.sendMessages(wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence, ElapsedMillis: 1000}})
			rev := h.wantJobState(id, job.Running).Rev
			agent.sendMessages(wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence, ElapsedMillis: 1000}})
			if j := h.getJob(id); j.Rev != rev {
				t.Error("the start was recorded twice")
			}
		})
	})

	t.Run("progress is committed immediately and then at most once per second", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := agent.acceptOnlyDispatch()
			for i := range 10 {
				agent.sendMessages(wire.Message{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence, Percent: float64(i), Message: "m"}})
			}
			if p := h.getJob(id).Progress; p == nil || p.Percent != 0 {
				t.Errorf("got progress %+v, want the first report", p)
			}
			rev := h.getJob(id).Rev
			h.advanceClock(1100 * time.Millisecond)
			if j := h.getJob(id); j.Progress.Percent != 9 || j.Rev != rev+1 {
				t.Errorf("after one second: got progress %+v after %d changes, want the last report after 1", j.Progress, j.Rev-rev)
			}
		})
	})

	t.Run("the last progress is committed before the outcome", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := agent.acceptOnlyDispatch()
			for _, percent := range []float64{1, 100} {
				agent.sendMessages(wire.Message{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence, Percent: percent}})
			}
			agent.completeAttempt(d)
			if p := h.wantJobState(id, job.Completed).Progress; p == nil || p.Percent != 100 {
				t.Errorf("got %+v", p)
			}
		})
	})

	t.Run("a checkpoint is acknowledged and passed to the next attempt", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Retry: job.Retry{NoJitter: true, Initial: job.Second}})
			d := agent.acceptOnlyDispatch()
			agent.takeInbox()
			m := wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1, Data: []byte("here")}}
			agent.sendMessages(m, m)
			acks := 0
			for _, got := range agent.takeInbox() {
				if a := got.CheckpointAck; a != nil && a.Seq == 1 && a.RejectionReason == "" {
					acks++
				}
			}
			if acks == 0 || string(h.getJob(id).CheckpointData()) != "here" {
				t.Errorf("got %d acknowledgments and checkpoint %+v, want it acknowledged and stored", acks, h.getJob(id).Checkpoint)
			}
			agent.sendResult(d, "failed", &wire.Failure{Kind: "error", Message: "no"})
			h.advanceClock(time.Second)
			if d = agent.acceptOnlyDispatch(); string(d.Checkpoint) != "here" {
				t.Errorf("the next attempt got checkpoint %q, want the stored one", d.Checkpoint)
			}
		})
	})

	t.Run("each log line is committed once, before the outcome", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := agent.acceptOnlyDispatch()
			lines := []wire.LogLine{{Seq: 1, Level: "info", Text: "one"}, {Seq: 2, Level: "info", Text: "two"}, {Seq: 3, Level: "info", Text: "three"}}
			agent.sendMessages(
				wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: lines[:2]}},
				wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: lines}},
				wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence + 1, Lines: lines}},
				wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}},
			)
			h.wantJobState(id, job.Completed)
			page, err := h.machine.Query().JobLog(t.Context(), id, query.LogQuery{Limit: 100})
			if err != nil || len(page) != 3 || page[2].Text != "three" {
				t.Errorf("JobLog() = %+v, %v; want 3 lines", page, err)
			}
		})
	})
}

func TestAttemptTimeout(t *testing.T) {
	t.Parallel()
	t.Run("the leader times out an attempt that the agent does not stop within the grace period", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Timeout: 20 * job.Second, MaxAttempts: 1})
			d := a.acceptOnlyDispatch()
			if d.TimeoutMillis != 20_000 {
				t.Errorf("TimeoutMillis = %d, want 20000", d.TimeoutMillis)
			}
			a.sendMessages(wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence}})
			h.advanceClock(29 * time.Second)
			h.wantJobState(id, job.Running)
			h.advanceClock(2 * time.Second)
			a.sendHeartbeat()
			if j := h.wantJobState(id, job.TimedOut); j.Error.Kind != "timeout" {
				t.Errorf("got %+v", j.Error)
			}
			if len(a.assignedList) != 0 {
				t.Error("agent received no drop order")
			}
		})
	})

	t.Run("time in the agent's queue does not count toward the timeout", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Timeout: 20 * job.Second})
			a.acceptOnlyDispatch()
			a.assignedList[0].NotStarted = true
			h.advanceClock(5 * time.Minute)
			h.wantJobState(id, job.Dispatched)
			a.assignedList[0].NotStarted = false
			h.advanceClock(25 * time.Second)
			h.wantJobState(id, job.Running)
			h.advanceClock(15 * time.Second)
			if at := h.getJob(id).Attempts[0]; at.Outcome != job.OutcomeTimedOut {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("only the lease applies while the agent is disconnected", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Timeout: job.Second, Lease: 5 * job.Minute})
			d := a.acceptOnlyDispatch()
			a.sendMessages(wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence}})
			a.disconnect()
			h.advanceClock(2 * time.Minute)
			h.wantJobState(id, job.Running)
			a.releaseAttempt(id)
			a.hello.UnackedResults = []wire.AssignedAttempt{{Job: d.Job, Fence: d.Fence}}
			a.connect()
			a.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})
}
