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
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			x.cut() // it never hears of the change
			b.configure("lease", short)
			b.pass(13 * time.Second)
			b.is(id, job.Dispatched)
			b.pass(3 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("nor does a leader that comes right after the change", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			x.cut()
			b.configure("lease", short)
			b.leadAgain()
			b.pass(13 * time.Second)
			b.is(id, job.Dispatched)
			b.pass(3 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("nor one that comes when the agent has the new one, and may be within the old", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			b.configure("lease", short)
			b.pass(2 * time.Second)
			x.cut()
			b.leadAgain()
			b.pass(12 * time.Second)
			b.is(id, job.Running)
			b.pass(5 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("the shorter one counts once the agent is known to have it", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			b.configure("lease", short)
			if w := x.welcome(); w == nil || w.Lease != 3000 || w.Margin != 600 || w.Heartbeat != 1000 {
				t.Fatalf("the agent is told %+v", w)
			}
			b.pass(20 * time.Second)
			b.is(id, job.Running)
			x.silent = true
			b.pass(4 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("an agent that does not say that it has seen it keeps the longer", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			x.blind = true
			b.configure("lease", short)
			b.pass(20 * time.Second)
			x.silent = true
			b.pass(9 * time.Second)
			b.is(id, job.Running)
			b.pass(7 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("what may have reached the agent of a longer one counts at once", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			b.configure("lease", short)
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			b.pass(20 * time.Second)
			x.silent, x.blind = true, true
			b.configure("lease", int64(15*job.Second))
			b.pass(13 * time.Second)
			b.is(id, job.Running)
			b.pass(3 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("a later leader need not wait longer than any agent may have", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			b.configure("lease", short)
			if s := b.machine.Settings().Settings(); s.LongestLease != 15*job.Second {
				t.Errorf("the longest lease is %s", s.LongestLease)
			}
			b.pass(3 * time.Minute)
			if s := b.machine.Settings().Settings(); s.LongestLease != 3*job.Second || s.Rev != b.machine.Settings().Rev {
				t.Errorf("the longest lease is %s when all agents have had the new one for minutes", s.LongestLease)
			}
			x.cut()
			b.leadAgain()
			b.pass(4 * time.Second)
			b.is(id, job.Pending)
		})
	})
	t.Run("while an agent may have a longer one, the next leader is told", func(t *testing.T) {
		play(t, Config{AuditEvery: time.Second}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			x.blind = true
			b.configure("lease", short)
			b.pass(14 * time.Second)
			if s := b.machine.Settings().Settings(); s.LongestLease != 15*job.Second {
				t.Errorf("the longest lease is %s", s.LongestLease)
			}
			x.cut()
			b.leadAgain()
			b.pass(13 * time.Second)
			b.is(id, job.Running)
		})
	})
}
