package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestRateLimits(t *testing.T) {
	t.Parallel()
	rate := func(n int, per job.Duration, burst int) model.Spec {
		return model.Spec{Rate: []job.Rate{{Key: "r", N: n, Per: per, Burst: burst}}}
	}
	// The started function counts the jobs that have been dispatched.
	started := func(h *harness, ids []job.ID) (n int) {
		for _, id := range ids {
			if h.getJob(id).DispatchedAt() != 0 {
				n++
			}
		}
		return n
	}
	t.Run("starts are spread evenly", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectAgent("a", 100)
			var ids []job.ID
			for range 10 {
				ids = append(ids, h.submitJob(rate(2, job.Second, 0)))
			}
			for i := range 9 {
				if got := started(h, ids); got != 1+i {
					t.Fatalf("%d jobs started after %d intervals, want one more job than intervals", got, i)
				}
				h.advanceClock(500 * time.Millisecond)
			}
		})
	})
	t.Run("a burst is allowed once and not again after a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			var ids []job.ID
			for range 10 {
				ids = append(ids, h.submitJob(rate(1, job.Second, 3)))
			}
			if got := started(h, ids); got != 3 {
				t.Fatalf("%d jobs started immediately, want 3", got)
			}
			h.restartTerm()
			a.announceSession()
			if got := started(h, ids); got != 3 {
				t.Fatalf("%d jobs started after the leader change, want 3", got)
			}
			h.advanceClock(2100 * time.Millisecond)
			if got := started(h, ids); got != 5 {
				t.Fatalf("%d jobs started after two seconds, want 5", got)
			}
		})
	})
	t.Run("a higher rate applies to waiting jobs immediately and survives a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			var ids []job.ID
			for range 3 {
				ids = append(ids, h.submitJob(rate(1, job.Hour, 0)))
			}
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "r", Rate: &job.RateLimit{N: 1, Per: job.Second}}})
			h.advanceClock(1100 * time.Millisecond)
			if got := started(h, ids); got != 2 {
				t.Errorf("%d jobs started after one second, want 2", got)
			}
			h.restartTerm()
			a.announceSession()
			h.advanceClock(2100 * time.Millisecond)
			if got := started(h, ids); got != 3 {
				t.Errorf("%d jobs started after the leader change, want 3", got)
			}
		})
	})
	t.Run("a leader change after an idle period does not allow a second burst", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			h.submitJob(model.Spec{})
			h.advanceClock(time.Hour) // nothing is written for an hour, so the latest log timestamp falls an hour behind
			h.restartTerm()
			a.announceSession()
			var ids []job.ID
			for range 10 {
				ids = append(ids, h.submitJob(rate(1, job.Minute, 3)))
			}
			h.restartTerm()
			a.announceSession()
			h.advanceClock(time.Second)
			if got := started(h, ids); got != 3 {
				t.Errorf("%d jobs started, want 3", got)
			}
		})
	})
	t.Run("an idle period before a leader change does not delay later jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			h.advanceClock(testenv.NormalOrLong(10*time.Minute, time.Hour))
			h.restartTerm()
			a.announceSession()
			a.sendHeartbeat()
			for i := range 3 {
				id := h.submitJob(rate(1, job.Second, 0))
				if started(h, []job.ID{id}) != 1 {
					t.Fatalf("job %d did not start", i)
				}
				a.completeAttempt(a.acceptOnlyDispatch())
				h.advanceClock(15 * time.Second)
			}
		})
	})
	t.Run("every attempt has a start deadline, measured from the last heartbeat", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			a.skipHeartbeats = true
			h.advanceClock(time.Second)
			a.sendHeartbeat()
			h.advanceClock(time.Second)
			h.submitJob(rate(100, job.Second, 0))
			for _, want := range []int64{2000, 2000 + minRejectBackoff.Milliseconds()} {
				d := a.takeDispatches()[0]
				if d.StartWithinMillis != want {
					t.Errorf("StartWithinMillis = %d, want %d", d.StartWithinMillis, want)
				}
				a.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
				h.advanceClock(minRejectBackoff)
			}
		})
	})
	t.Run("a fairness key without a declared rate sets no start deadline", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			a.sendHeartbeat()
			h.submitJob(model.Spec{FairnessKey: "acme"})
			if d := a.acceptOnlyDispatch(); d.StartWithinMillis != 0 {
				t.Errorf("StartWithinMillis = %d, want 0", d.StartWithinMillis)
			}
		})
	})
	t.Run("a dispatch waits for the first heartbeat, and the wait counts toward its deadline", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			a.skipHeartbeats = true
			h.submitJob(rate(1, job.Second, 0))
			h.advanceClock(3 * time.Second)
			if early := a.takeDispatches(); len(early) > 0 {
				t.Fatalf("got %+v before the first heartbeat", early[0])
			}
			a.sendHeartbeat()
			if d := a.acceptOnlyDispatch(); d.StartWithinMillis != -2000 {
				t.Errorf("StartWithinMillis = %d, want -2000", d.StartWithinMillis)
			}
		})
	})
	t.Run("idle time before a leader change counts toward the wait", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			a.sendHeartbeat()
			ids := []job.ID{h.submitJob(rate(1, job.Minute, 0)), h.submitJob(rate(1, job.Minute, 0))}
			a.completeAttempt(a.acceptOnlyDispatch())
			h.advanceClock(50 * time.Second)
			h.restartTerm()
			a.announceSession()
			for _, want := range []int{1, 2} {
				if h.advanceClock(6 * time.Second); started(h, ids) != want {
					t.Errorf("%d jobs started, want %d", started(h, ids), want)
				}
			}
		})
	})
	t.Run("units above the burst delay the next job, even after an edit and a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			large := rate(1, job.Second, 0)
			large.Rate[0].Units = 10
			ids := []job.ID{h.submitJob(large), h.submitJob(rate(1, job.Second, 0))}
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "other", Concurrency: 1}})
			h.restartTerm()
			a.announceSession()
			for _, want := range []int{1, 2} {
				if h.advanceClock(5500 * time.Millisecond); started(h, ids) != want {
					t.Errorf("%d jobs started, want %d", started(h, ids), want)
				}
			}
		})
	})
	t.Run("expired rate limiter state is pruned", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectAgent("a", 100)
			h.submitJob(rate(1, job.Second, 0))
			if h.machine.RateLimiter("r").NextStartMicros == 0 {
				t.Error("the next start time was not stored")
			}
			h.advanceClock(time.Minute)
			if h.machine.RateLimiter("r").NextStartMicros != 0 {
				t.Error("the next start time is still stored after it has passed")
			}
		})
	})
}
