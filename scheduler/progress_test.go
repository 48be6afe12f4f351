package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestProgressReports(t *testing.T) {
	t.Parallel()
	t.Run("a start is recorded once", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.sendMessages(wire.Message{Start: &wire.Start{Job: d.Job, Fence: d.Fence, Running: 1000}})
			rev := b.wantState(id, job.Running).Rev
			x.sendMessages(wire.Message{Start: &wire.Start{Job: d.Job, Fence: d.Fence, Running: 1000}})
			if j := b.job(id); j.Rev != rev {
				t.Error("recorded twice")
			}
		})
	})

	t.Run("progress is recorded at once, then once a second with the newest", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			for i := range 10 {
				x.sendMessages(wire.Message{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence, Percent: float64(i), Message: "m"}})
			}
			if p := b.job(id).Progress; p == nil || p.Percent != 0 {
				t.Errorf("at first: %+v", p)
			}
			rev := b.job(id).Rev
			b.advance(1100 * time.Millisecond)
			if j := b.job(id); j.Progress.Percent != 9 || j.Rev != rev+1 {
				t.Errorf("after a second: %+v, %d changes", j.Progress, j.Rev-rev)
			}
		})
	})

	t.Run("the last progress is recorded before the end", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			for _, percent := range []float64{1, 100} {
				x.sendMessages(wire.Message{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence, Percent: percent}})
			}
			x.complete(d)
			if p := b.wantState(id, job.Completed).Progress; p == nil || p.Percent != 100 {
				t.Errorf("got %+v", p)
			}
		})
	})

	t.Run("a checkpoint is answered for when it is recorded, and goes to the next attempt", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Retry: job.Retry{NoJitter: true, Initial: job.Second}})
			d := x.acceptOne()
			x.takeInbox()
			m := wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1, Data: []byte("here")}}
			x.sendMessages(m, m)
			acks := 0
			for _, got := range x.takeInbox() {
				if a := got.CheckpointAck; a != nil && a.Seq == 1 && a.Reason == "" {
					acks++
				}
			}
			if acks == 0 || string(b.job(id).CheckpointData()) != "here" {
				t.Errorf("%d answers, %+v", acks, b.job(id).Checkpoint)
			}
			x.sendResult(d, "failed", &wire.Failure{Kind: "error", Message: "no"})
			b.advance(time.Second)
			if d = x.acceptOne(); string(d.Checkpoint) != "here" {
				t.Errorf("the next attempt gets %q", d.Checkpoint)
			}
		})
	})

	t.Run("log lines are recorded before the end, each once", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			lines := []wire.LogLine{{Seq: 1, Level: "info", Text: "one"}, {Seq: 2, Level: "info", Text: "two"}, {Seq: 3, Level: "info", Text: "three"}}
			x.sendMessages(
				wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: lines[:2]}},
				wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: lines}},
				wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence + 1, Lines: lines}},
				wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}},
			)
			b.wantState(id, job.Completed)
			page, err := b.machine.Query().JobLog(t.Context(), id, query.LogQuery{Limit: 100})
			if err != nil || len(page) != 3 || page[2].Text != "three" {
				t.Errorf("got %+v, %v", page, err)
			}
		})
	})
}

func TestTimeout(t *testing.T) {
	t.Parallel()
	t.Run("an attempt that its agent does not end is ended by the leader after a grace", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Timeout: 20 * job.Second, MaxAttempts: 1})
			d := x.acceptOne()
			if d.Timeout != 20_000 {
				t.Errorf("the agent is told %d ms", d.Timeout)
			}
			x.sendMessages(wire.Message{Start: &wire.Start{Job: d.Job, Fence: d.Fence}})
			b.advance(29 * time.Second)
			b.wantState(id, job.Running)
			b.advance(2 * time.Second)
			x.sendHeartbeat()
			if j := b.wantState(id, job.TimedOut); j.Error.Kind != "timeout" {
				t.Errorf("got %+v", j.Error)
			}
			if len(x.held) != 0 {
				t.Error("the agent was not told to drop it")
			}
		})
	})

	t.Run("time in the agent's own queue does not count", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Timeout: 20 * job.Second})
			x.acceptOne()
			x.held[0].Waiting = true
			b.advance(5 * time.Minute)
			b.wantState(id, job.Dispatched)
			x.held[0].Waiting = false
			b.advance(25 * time.Second)
			b.wantState(id, job.Running)
			b.advance(15 * time.Second)
			if at := b.job(id).Attempts[0]; at.Outcome != job.OutcomeTimedOut {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("without a connection the lease decides instead", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Timeout: job.Second, Lease: 5 * job.Minute})
			d := x.acceptOne()
			x.sendMessages(wire.Message{Start: &wire.Start{Job: d.Job, Fence: d.Fence}})
			x.disconnect()
			b.advance(2 * time.Minute)
			b.wantState(id, job.Running)
			x.release(id)
			x.hello.Outbox = []wire.HeldAttempt{{Job: d.Job, Fence: d.Fence}}
			x.connect()
			x.complete(d)
			b.wantState(id, job.Completed)
		})
	})
}
