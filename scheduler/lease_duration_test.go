package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestLeaseSetting(t *testing.T) {
	t.Parallel()
	const short = int64(3 * job.Second)
	fixedLease := model.Spec{Lease: job.MinLease} // an attempt's lease would otherwise grow
	t.Run("shortening the lease does not cut a granted lease short", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			a.partitionFromLeader() // the agent never learns that the lease setting was shortened
			h.setSetting("lease", short)
			h.advanceClock(13 * time.Second)
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(3 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("a leader elected right after the change honors the old lease", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			a.partitionFromLeader()
			h.setSetting("lease", short)
			h.restartTerm()
			h.advanceClock(13 * time.Second)
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(3 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("a new leader honors the old lease even if the agent has received the new one", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			h.setSetting("lease", short)
			h.advanceClock(2 * time.Second)
			a.partitionFromLeader()
			h.restartTerm()
			h.advanceClock(12 * time.Second)
			h.wantJobState(id, job.Running)
			h.advanceClock(5 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("a shorter lease applies once the agent has confirmed it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			h.setSetting("lease", short)
			if w := a.takeWelcome(); w == nil || w.LeaseMillis != 3000 || w.LeaseMarginMillis != 600 || w.HeartbeatIntervalMillis != 1000 {
				t.Fatalf("got welcome %+v, want a lease of 3s", w)
			}
			h.advanceClock(20 * time.Second)
			h.wantJobState(id, job.Running)
			a.skipHeartbeats = true
			h.advanceClock(4 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("an agent that does not confirm a shorter lease keeps the longer one", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			a.ignoresSeqsAndInterval = true
			h.setSetting("lease", short)
			h.advanceClock(20 * time.Second)
			a.skipHeartbeats = true
			h.advanceClock(9 * time.Second)
			h.wantJobState(id, job.Running)
			h.advanceClock(7 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("a longer lease applies as soon as it is sent", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.setSetting("lease", short)
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			h.advanceClock(20 * time.Second)
			a.skipHeartbeats, a.ignoresSeqsAndInterval = true, true
			h.setSetting("lease", int64(15*job.Second))
			h.advanceClock(13 * time.Second)
			h.wantJobState(id, job.Running)
			h.advanceClock(3 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("the longest lease is lowered once all agents use the shorter one", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			h.setSetting("lease", short)
			if s := h.machine.Settings().EffectiveSettings(); s.LongestLease != 15*job.Second {
				t.Errorf("longest lease is %s, want 15s", s.LongestLease)
			}
			h.advanceClock(3 * time.Minute)
			if s := h.machine.Settings().EffectiveSettings(); s.LongestLease != 3*job.Second || s.Rev != h.machine.Settings().Rev {
				t.Errorf("longest lease is %s, want 3s after all agents have switched", s.LongestLease)
			}
			a.partitionFromLeader()
			h.restartTerm()
			h.advanceClock(4 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})
	t.Run("the longest lease is kept while an agent may still use it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(fixedLease)
			a.acceptOnlyDispatch()
			a.ignoresSeqsAndInterval = true
			h.setSetting("lease", short)
			h.advanceClock(14 * time.Second)
			if s := h.machine.Settings().EffectiveSettings(); s.LongestLease != 15*job.Second {
				t.Errorf("longest lease is %s, want 15s", s.LongestLease)
			}
			a.partitionFromLeader()
			h.restartTerm()
			h.advanceClock(13 * time.Second)
			h.wantJobState(id, job.Running)
		})
	})
}
