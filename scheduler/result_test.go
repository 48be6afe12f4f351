package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestRetry(t *testing.T) {
	t.Parallel()
	boom := &wire.Failure{Kind: "error", Message: "boom"}

	t.Run("a failed attempt is followed by another after the policy's delay, give or take a quarter", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Retry: job.Retry{Initial: 8 * job.Second}})
			start := job.TimeOf(time.Now())
			x.sendResult(x.acceptOne(), "failed", boom)
			j := b.wantState(id, job.Scheduled)
			if d := j.ReadyAt.Sub(start); d < 6*job.Second || d > 10*job.Second {
				t.Errorf("the delay is %s", d)
			}
			b.advance(5 * time.Second)
			b.wantState(id, job.Scheduled)
			b.advance(6 * time.Second)
			b.wantState(id, job.Dispatched)
			if d := x.acceptOne(); d.Attempt != 2 {
				t.Errorf("got attempt %d", d.Attempt)
			}
		})
	})

	t.Run("without jitter the delay is exact", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Retry: job.Retry{Initial: 8 * job.Second, NoJitter: true}})
			start := job.TimeOf(time.Now())
			x.sendResult(x.acceptOne(), "failed", boom)
			if d := b.wantState(id, job.Scheduled).ReadyAt.Sub(start); d != 8*job.Second {
				t.Errorf("the delay is %s", d)
			}
			b.advance(8*time.Second - time.Millisecond)
			b.wantState(id, job.Scheduled)
			b.advance(time.Millisecond)
			b.wantState(id, job.Dispatched)
		})
	})

	t.Run("a delay of zero is no delay", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
			x.sendResult(x.acceptOne(), "failed", boom)
			if j := b.wantState(id, job.Dispatched); len(j.Attempts) != 2 {
				t.Errorf("got %d attempts", len(j.Attempts))
			}
		})
	})

	t.Run("the handler's own delay wins", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			start := job.TimeOf(time.Now())
			x.sendResult(x.acceptOne(), "failed", &wire.Failure{Kind: "busy", RetryAfter: 60_000})
			if d := b.wantState(id, job.Scheduled).ReadyAt.Sub(start); d != job.Minute {
				t.Errorf("the delay is %s", d)
			}
		})
	})

	t.Run("after the last attempt the job is dead", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{MaxAttempts: 3, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
			for range 2 {
				x.sendResult(x.acceptOne(), "failed", boom)
			}
			x.sendResult(x.acceptOne(), "failed", boom)
			if j := b.wantState(id, job.Failed); j.Failures != 3 || j.Error.Message != "boom" {
				t.Errorf("got %d failures, %+v", j.Failures, j.Error)
			}
		})
	})

	t.Run("a permanent failure is the last", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			x.sendResult(x.acceptOne(), "failed", &wire.Failure{Kind: "error", Message: "no such user", Permanent: true})
			b.wantState(id, job.Failed)
		})
	})

	t.Run("an attempt that timed out is retried, and the last one is told apart", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{MaxAttempts: 2, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
			x.sendResult(x.acceptOne(), "timed_out", nil)
			if at := b.wantState(id, job.Dispatched).Attempts[0]; at.Outcome != job.OutcomeTimedOut || at.Error.Kind != "timeout" {
				t.Errorf("got %+v", at)
			}
			x.sendResult(x.acceptOne(), "timed_out", nil)
			b.wantState(id, job.TimedOut)
		})
	})

	t.Run("an attempt that its agent does not end in time is dropped, and retried once it is", func(t *testing.T) {
		for _, silent := range []bool{false, true} {
			runTest(t, Config{}, func(b *harness) {
				x := b.connectAgent("x", 1)
				id := b.submit(job.Spec{MaxAttempts: 2, Timeout: 3 * job.Second, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
				d := x.acceptOne()
				x.sendHeartbeat()
				x.skipHeartbeats = silent
				b.advance(13 * time.Second) // timeout and grace, less than the lease
				y := b.connectAgent("y", 1)
				if silent {
					b.advance(time.Second)
					if j := b.job(id); j.Fence != d.Fence {
						t.Fatalf("agent %s has it while the one before may execute it", j.Agent)
					}
				}
				b.advance(5 * time.Second)
				if at := b.job(id).Attempts; len(at) != 2 || at[0].Outcome != job.OutcomeTimedOut || at[0].Error.Kind != "timeout" {
					t.Errorf("attempts: %+v", at)
				}
				if silent && y.acceptOne() == nil {
					t.Error("the other agent did not get it")
				}
			})
		}
	})

	t.Run("an attempt that stopped unasked, or says nonsense, has failed", func(t *testing.T) {
		for _, outcome := range []string{"cancelled", "lost", "", "nonsense"} {
			runTest(t, Config{}, func(b *harness) {
				x := b.connectAgent("x", 1)
				id := b.submit(job.Spec{MaxAttempts: 1})
				x.sendResult(x.acceptOne(), outcome, nil)
				if j := b.wantState(id, job.Failed); j.Error == nil || j.Error.Kind == "" {
					t.Errorf("%q: got %+v", outcome, j.Error)
				}
			})
		}
	})
}

func TestResult(t *testing.T) {
	t.Parallel()
	t.Run("a repeated result is accepted again and changes nothing", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.complete(d)
			rev := b.wantState(id, job.Completed).Rev
			x.complete(d)
			if j := b.wantState(id, job.Completed); j.Rev != rev {
				t.Error("the job has changed")
			}
		})
	})

	t.Run("another outcome for the same attempt is refused", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			b.submit(job.Spec{})
			d := x.acceptOne()
			x.complete(d)
			if a := x.sendResult(d, "failed", nil); a == nil || a.Accepted || a.Reason == "" {
				t.Errorf("answered with %+v", a)
			}
		})
	})

	t.Run("one for a job that is not there is refused", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			if a := x.sendResult(&wire.Dispatch{Job: 999, Fence: 1}, "completed", nil); a == nil || a.Accepted {
				t.Errorf("answered with %+v", a)
			}
		})
	})

	t.Run("one from an agent that does not have the job is refused", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			y := b.connectAgent("y", 1)
			if a := y.sendResult(d, "completed", nil); a == nil || a.Accepted {
				t.Errorf("answered with %+v", a)
			}
			b.wantState(id, job.Dispatched)
		})
	})

	t.Run("when it is not known whether it was recorded it is not answered, and taken when it comes again", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.setProposeHook(func([]command.Item) error { return job.ErrOutcomeUnknown })
			if a := x.sendResult(d, "completed", nil); a != nil {
				t.Errorf("answered with %+v", a)
			}
			b.setProposeHook(nil)
			x.complete(d)
			b.wantState(id, job.Completed)
		})
	})

	t.Run("while the log refuses for the moment it waits", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.setProposeHook(func([]command.Item) error { return job.ErrNotLeader })
			if a := x.sendResult(d, "completed", nil); a != nil {
				t.Errorf("answered with %+v", a)
			}
			b.setProposeHook(nil)
			b.advance(time.Second)
			b.wantState(id, job.Completed)
		})
	})

	t.Run("one in the outbox is answered by the next leader", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.complete(d)
			b.restartTerm()
			x.hello.Outbox = []wire.HeldAttempt{{Job: id, Fence: d.Fence}}
			x.announce()
			x.complete(d)
		})
	})
}

// TestOutbox is about results whose acknowledgement is late or lost: the agent hears of
// them what is recorded, and never that they are dropped.
func TestOutbox(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		x := b.connectAgent("x", 1)
		id := b.submit(job.Spec{})
		d := x.acceptOne()
		res := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}}
		x.release(id)
		x.outbox = []wire.HeldAttempt{{Job: d.Job, Fence: d.Fence}}
		x.sendMessages(res)
		b.wantState(id, job.Completed)
		x.takeInbox() // the acknowledgement does not arrive
		if beat := x.sendHeartbeat(); beat == nil || len(beat.Drop) != 0 {
			t.Errorf("a heartbeat that lists a recorded result is answered with %+v", beat)
		}
		x.takeInbox()
		x.sendMessages(res)
		if m := x.takeInbox(); len(m) != 1 || m[0].ResultAck == nil || !m[0].ResultAck.Accepted {
			t.Errorf("the result is answered with %+v", m)
		}
	})
}
