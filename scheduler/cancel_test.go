package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestCancel(t *testing.T) {
	t.Parallel()
	cancelOf := func(p *fakeAgent) *wire.Cancel {
		for _, m := range p.takeInbox() {
			if m.Cancel != nil {
				return m.Cancel
			}
		}
		return nil
	}

	t.Run("the agent is asked, stops, and the job is cancelled", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.mustApply(&command.Cancel{Job: id, Reason: "not needed"})
			b.wantState(id, job.Dispatched)
			if c := cancelOf(x); c == nil || c.Fence != d.Fence || c.Reason != "not needed" || c.Grace != 10_000 || c.Drop {
				t.Errorf("got %+v", c)
			}
			if a := x.sendResult(d, "cancelled", nil); a == nil || !a.Accepted {
				t.Errorf("answered with %+v", a)
			}
			if j := b.wantState(id, job.Cancelled); j.CancelReason != "not needed" {
				t.Errorf("the reason is %q", j.CancelReason)
			}
		})
	})

	t.Run("one that fails after it was asked is cancelled, not retried", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.mustApply(&command.Cancel{Job: id})
			x.sendResult(d, "failed", nil)
			b.wantState(id, job.Cancelled)
		})
	})

	t.Run("one that completes all the same is completed", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.mustApply(&command.Cancel{Job: id})
			x.complete(d)
			b.wantState(id, job.Completed)
		})
	})

	t.Run("one that does not stop within its grace is dropped", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.mustApply(&command.Cancel{Job: id})
			x.takeInbox()
			b.advance(12 * time.Second)
			b.wantState(id, job.Running)
			b.advance(2 * time.Second)
			if c := cancelOf(x); c == nil || !c.Drop || c.Fence != d.Fence {
				t.Errorf("got %+v", c)
			}
			b.wantState(id, job.Running)
			x.sendHeartbeat() // without it
			b.wantState(id, job.Cancelled)
		})
	})

	t.Run("one whose agent is silent ends with the lease, and nobody has the job before", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			b.setSetting("cancel_grace", 1000)
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{Lease: job.Minute})
			x.acceptOne()
			x.sendHeartbeat()
			x.skipHeartbeats = true // stopped, perhaps; its connection is open and its work goes on
			b.mustApply(&command.Cancel{Job: id})
			b.advance(55 * time.Second)
			if j := b.job(id); !j.State.Active() {
				t.Fatalf("it is %s while its agent may execute it", j.State)
			}
			b.advance(6 * time.Second)
			b.wantState(id, job.Cancelled)
		})
	})

	t.Run("an agent that comes back is asked again", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.disconnect()
			b.mustApply(&command.Cancel{Job: id})
			x.connect()
			if c := cancelOf(x); c == nil || c.Fence != d.Fence {
				t.Errorf("got %+v", c)
			}
		})
	})

	t.Run("the next leader asks again", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.mustApply(&command.Cancel{Job: id})
			b.restartTerm()
			x.takeInbox()
			x.announce()
			if c := cancelOf(x); c == nil || c.Fence != d.Fence {
				t.Errorf("got %+v", c)
			}
			b.advance(14 * time.Second)
			x.sendHeartbeat()
			b.wantState(id, job.Cancelled)
		})
	})
}
