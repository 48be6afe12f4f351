package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestLeaseSetting(t *testing.T) {
	t.Parallel()
	const short = int64(3 * job.Second)
	t.Run("a shorter one does not end what was granted", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			x.partitionFromLeader() // it never hears of the change
			b.setSetting("lease", short)
			b.advanceClock(13 * time.Second)
			b.wantJobState(id, job.Dispatched)
			b.advanceClock(3 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("nor does a leader that comes right after the change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			x.partitionFromLeader()
			b.setSetting("lease", short)
			b.restartTerm()
			b.advanceClock(13 * time.Second)
			b.wantJobState(id, job.Dispatched)
			b.advanceClock(3 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("nor one that comes when the agent has the new one, and may be within the old", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			b.setSetting("lease", short)
			b.advanceClock(2 * time.Second)
			x.partitionFromLeader()
			b.restartTerm()
			b.advanceClock(12 * time.Second)
			b.wantJobState(id, job.Running)
			b.advanceClock(5 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("the shorter one counts once the agent is known to have it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			b.setSetting("lease", short)
			if w := x.takeWelcome(); w == nil || w.LeaseMillis != 3000 || w.LeaseMarginMillis != 600 || w.HeartbeatIntervalMillis != 1000 {
				t.Fatalf("the agent is told %+v", w)
			}
			b.advanceClock(20 * time.Second)
			b.wantJobState(id, job.Running)
			x.skipHeartbeats = true
			b.advanceClock(4 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("an agent that does not say that it has seen it keeps the longer", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			x.ignoresSeqsAndInterval = true
			b.setSetting("lease", short)
			b.advanceClock(20 * time.Second)
			x.skipHeartbeats = true
			b.advanceClock(9 * time.Second)
			b.wantJobState(id, job.Running)
			b.advanceClock(7 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("what may have reached the agent of a longer one counts at once", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.setSetting("lease", short)
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			b.advanceClock(20 * time.Second)
			x.skipHeartbeats, x.ignoresSeqsAndInterval = true, true
			b.setSetting("lease", int64(15*job.Second))
			b.advanceClock(13 * time.Second)
			b.wantJobState(id, job.Running)
			b.advanceClock(3 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("a later leader need not wait longer than any agent may have", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			b.setSetting("lease", short)
			if s := b.machine.Settings().EffectiveSettings(); s.LongestLease != 15*job.Second {
				t.Errorf("the longest lease is %s", s.LongestLease)
			}
			b.advanceClock(3 * time.Minute)
			if s := b.machine.Settings().EffectiveSettings(); s.LongestLease != 3*job.Second || s.Rev != b.machine.Settings().Rev {
				t.Errorf("the longest lease is %s when all agents have had the new one for minutes", s.LongestLease)
			}
			x.partitionFromLeader()
			b.restartTerm()
			b.advanceClock(4 * time.Second)
			b.wantJobState(id, job.Pending)
		})
	})
	t.Run("while an agent may have a longer one, the next leader is told", func(t *testing.T) {
		runWithHarness(t, Config{AuditInterval: time.Second}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			x.ignoresSeqsAndInterval = true
			b.setSetting("lease", short)
			b.advanceClock(14 * time.Second)
			if s := b.machine.Settings().EffectiveSettings(); s.LongestLease != 15*job.Second {
				t.Errorf("the longest lease is %s", s.LongestLease)
			}
			x.partitionFromLeader()
			b.restartTerm()
			b.advanceClock(13 * time.Second)
			b.wantJobState(id, job.Running)
		})
	})
}
