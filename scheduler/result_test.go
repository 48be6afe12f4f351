package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestRetry(t *testing.T) {
	t.Parallel()
	boom := &wire.Failure{Kind: "error", Message: "boom"}

	t.Run("a failed job is retried after the backoff with 25% jitter", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Retry: job.Retry{Initial: 8 * job.Second}})
			start := job.TimeOf(time.Now())
			x.sendResult(x.acceptOnlyDispatch(), "failed", boom)
			j := h.wantJobState(id, job.Scheduled)
			if d := j.ReadyAt.Sub(start); d < 6*job.Second || d > 10*job.Second {
				t.Errorf("delay is %s, want 6s to 10s", d)
			}
			h.advanceClock(5 * time.Second)
			h.wantJobState(id, job.Scheduled)
			h.advanceClock(6 * time.Second)
			h.wantJobState(id, job.Dispatched)
			if d := x.acceptOnlyDispatch(); d.Attempt != 2 {
				t.Errorf("got attempt %d, want 2", d.Attempt)
			}
		})
	})

	t.Run("without jitter the delay is exact", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Retry: job.Retry{Initial: 8 * job.Second, NoJitter: true}})
			start := job.TimeOf(time.Now())
			x.sendResult(x.acceptOnlyDispatch(), "failed", boom)
			if d := h.wantJobState(id, job.Scheduled).ReadyAt.Sub(start); d != 8*job.Second {
				t.Errorf("delay is %s, want 8s", d)
			}
			h.advanceClock(8*time.Second - time.Millisecond)
			h.wantJobState(id, job.Scheduled)
			h.advanceClock(time.Millisecond)
			h.wantJobState(id, job.Dispatched)
		})
	})

	t.Run("a job with a delay of zero is retried immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
			x.sendResult(x.acceptOnlyDispatch(), "failed", boom)
			if j := h.wantJobState(id, job.Dispatched); len(j.Attempts) != 2 {
				t.Errorf("got %d attempts, want 2", len(j.Attempts))
			}
		})
	})

	t.Run("the handler's delay overrides the retry policy", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			start := job.TimeOf(time.Now())
			x.sendResult(x.acceptOnlyDispatch(), "failed", &wire.Failure{Kind: "busy", RetryAfterMillis: 60_000})
			if d := h.wantJobState(id, job.Scheduled).ReadyAt.Sub(start); d != job.Minute {
				t.Errorf("delay is %s, want 1m", d)
			}
		})
	})

	t.Run("the job fails after its last attempt", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 3, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
			for range 2 {
				x.sendResult(x.acceptOnlyDispatch(), "failed", boom)
			}
			x.sendResult(x.acceptOnlyDispatch(), "failed", boom)
			if j := h.wantJobState(id, job.Failed); j.Failures != 3 || j.Error.Message != "boom" {
				t.Errorf("got %d failures and error %+v, want 3 and the handler's error", j.Failures, j.Error)
			}
		})
	})

	t.Run("a permanent failure is not retried", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.sendResult(x.acceptOnlyDispatch(), "failed", &wire.Failure{Kind: "error", Message: "no such user", Permanent: true})
			h.wantJobState(id, job.Failed)
		})
	})

	t.Run("a timeout is retried and the last timeout makes the job timed_out", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 2, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
			x.sendResult(x.acceptOnlyDispatch(), "timed_out", nil)
			if at := h.wantJobState(id, job.Dispatched).Attempts[0]; at.Outcome != job.OutcomeTimedOut || at.Error.Kind != "timeout" {
				t.Errorf("got %+v", at)
			}
			x.sendResult(x.acceptOnlyDispatch(), "timed_out", nil)
			h.wantJobState(id, job.TimedOut)
		})
	})

	t.Run("an overdue attempt is retried only after the agent has dropped it", func(t *testing.T) {
		for _, silent := range []bool{false, true} {
			runWithHarness(t, Config{}, func(h *harness) {
				x := h.connectAgent("x", 1)
				id := h.submitJob(model.Spec{MaxAttempts: 2, Timeout: 3 * job.Second, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{0}}})
				d := x.acceptOnlyDispatch()
				x.sendHeartbeat()
				x.skipHeartbeats = silent
				h.advanceClock(13 * time.Second) // 13s covers the timeout and the grace period, but is shorter than the lease
				y := h.connectAgent("y", 1)
				if silent {
					h.advanceClock(time.Second)
					if j := h.getJob(id); j.Fence != d.Fence {
						t.Fatalf("job was dispatched to agent %s while the previous agent may still be running it", j.Agent)
					}
				}
				h.advanceClock(5 * time.Second)
				if at := h.getJob(id).Attempts; len(at) != 2 || at[0].Outcome != job.OutcomeTimedOut || at[0].Error.Kind != "timeout" {
					t.Errorf("attempts: %+v", at)
				}
				if silent && y.acceptOnlyDispatch() == nil {
					t.Error("the other agent did not receive the job")
				}
			})
		}
	})

	t.Run("an unrequested cancellation or an invalid outcome is a failure", func(t *testing.T) {
		for _, outcome := range []string{"cancelled", "lost", "", "nonsense"} {
			runWithHarness(t, Config{}, func(h *harness) {
				x := h.connectAgent("x", 1)
				id := h.submitJob(model.Spec{MaxAttempts: 1})
				x.sendResult(x.acceptOnlyDispatch(), outcome, nil)
				if j := h.wantJobState(id, job.Failed); j.Error == nil || j.Error.Kind == "" {
					t.Errorf("outcome %q: got error %+v, want an error with a kind", outcome, j.Error)
				}
			})
		}
	})
}

func TestResultAcknowledgment(t *testing.T) {
	t.Parallel()
	t.Run("a repeated result is accepted again and changes nothing", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.completeAttempt(d)
			rev := h.wantJobState(id, job.Completed).Rev
			x.completeAttempt(d)
			if j := h.wantJobState(id, job.Completed); j.Rev != rev {
				t.Error("the repeated result changed the job")
			}
		})
	})

	t.Run("a different outcome for the same attempt is rejected", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.completeAttempt(d)
			if a := x.sendResult(d, "failed", nil); a == nil || a.Accepted || a.Reason == "" {
				t.Errorf("got acknowledgment %+v, want a rejection with a reason", a)
			}
		})
	})

	t.Run("a result for an unknown job is rejected", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			if a := x.sendResult(&wire.Dispatch{Job: 999, Fence: 1}, "completed", nil); a == nil || a.Accepted {
				t.Errorf("got acknowledgment %+v, want a rejection", a)
			}
		})
	})

	t.Run("a result from an agent that does not own the attempt is rejected", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			y := h.connectAgent("y", 1)
			if a := y.sendResult(d, "completed", nil); a == nil || a.Accepted {
				t.Errorf("got acknowledgment %+v, want a rejection", a)
			}
			h.wantJobState(id, job.Dispatched)
		})
	})

	t.Run("a result whose commit is uncertain is acknowledged only after it is resent", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.setProposeHook(func([]command.Item) error { return job.ErrOutcomeUnknown })
			if a := x.sendResult(d, "completed", nil); a != nil {
				t.Errorf("got acknowledgment %+v, want none", a)
			}
			h.setProposeHook(nil)
			x.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a result is retried after a transient proposal error", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.setProposeHook(func([]command.Item) error { return job.ErrNotLeader })
			if a := x.sendResult(d, "completed", nil); a != nil {
				t.Errorf("got acknowledgment %+v, want none", a)
			}
			h.setProposeHook(nil)
			h.advanceClock(time.Second)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a new leader acknowledges a result from the agent's outbox", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.completeAttempt(d)
			h.restartTerm()
			x.hello.UnackedResults = []wire.AssignedAttempt{{Job: id, Fence: d.Fence}}
			x.announceSession()
			x.completeAttempt(d)
		})
	})
}

// TestLostResultAckDoesNotRevokeAttempt drops the acknowledgment of a committed result. The leader
// must not revoke the attempt. When the agent resends the result, the leader must acknowledge it
// again.
func TestLostResultAckDoesNotRevokeAttempt(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		res := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}}
		a.releaseAttempt(id)
		a.unackedResults = []wire.AssignedAttempt{{Job: d.Job, Fence: d.Fence}}
		a.sendMessages(res)
		h.wantJobState(id, job.Completed)
		a.takeInbox() // discard the acknowledgment
		if beat := a.sendHeartbeat(); beat == nil || len(beat.RevokedAttempts) != 0 {
			t.Errorf("got heartbeat acknowledgment %+v, want no revoked attempts", beat)
		}
		a.takeInbox()
		a.sendMessages(res)
		if m := a.takeInbox(); len(m) != 1 || m[0].ResultAck == nil || !m[0].ResultAck.Accepted {
			t.Errorf("got messages %+v, want the result accepted", m)
		}
	})
}
