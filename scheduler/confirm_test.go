package scheduler

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// fakeQuorum simulates the other nodes. While unreachable is set, leadership is not confirmed.
type fakeQuorum struct {
	unreachable  atomic.Bool
	confirmCalls atomic.Int64
}

func (q *fakeQuorum) confirm(context.Context, uint64) error {
	q.confirmCalls.Add(1)
	if q.unreachable.Load() {
		return job.ErrNotLeader
	}
	return nil
}

// TestLeadershipConfirmation is about a leader that may have been deposed without knowing it.
func TestLeadershipConfirmation(t *testing.T) {
	t.Parallel()
	on := func(t *testing.T, f func(b *harness, v *fakeQuorum)) {
		t.Helper()
		v := new(fakeQuorum)
		runWithHarness(t, Config{ConfirmLeadership: v.confirm}, func(b *harness) { f(b, v) })
	}

	t.Run("a heartbeat renews nothing without a majority, and the lease ends", func(t *testing.T) {
		on(t, func(b *harness, v *fakeQuorum) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			v.unreachable.Store(true)
			x.takeInbox()
			for range 3 {
				time.Sleep(4 * time.Second)
				if beat := x.sendHeartbeat(); beat != nil {
					t.Errorf("answered with %+v", beat)
				}
			}
			b.wantJobState(id, job.Running)
			x.skipHeartbeats = true
			b.advanceClock(4 * time.Second)
			b.wantJobState(id, job.Pending)
			if x.closeErr == nil || x.closeErr.Code != "lease_expired" {
				t.Errorf("closed with %+v", x.closeErr)
			}
		})
	})

	t.Run("it is answered as soon as there is one", func(t *testing.T) {
		on(t, func(b *harness, v *fakeQuorum) {
			x := b.connectAgent("x", 1)
			v.unreachable.Store(true)
			x.takeInbox()
			x.sendHeartbeat()
			v.unreachable.Store(false)
			time.Sleep(time.Second)
			beats := 0
			for _, m := range x.takeInbox() {
				if m.Beat != nil {
					beats++
				}
			}
			if beats != 1 {
				t.Errorf("%d answers", beats)
			}
		})
	})

	t.Run("a session that is announced again is not welcomed by a leader without a majority", func(t *testing.T) {
		on(t, func(b *harness, v *fakeQuorum) {
			x := b.connectAgent("x", 1)
			v.unreachable.Store(true)
			x.takeInbox()
			x.sendEnvelope(wire.Envelope{OpenSessionHello: &x.hello, Reannounced: true})
			time.Sleep(time.Second)
			if msgs := x.takeInbox(); len(msgs) != 0 {
				t.Errorf("it is told %+v", msgs)
			}
		})
	})

	t.Run("nor is a result refused, whose attempt another leader may know", func(t *testing.T) {
		on(t, func(b *harness, v *fakeQuorum) {
			x := b.connectAgent("x", 1)
			v.unreachable.Store(true)
			x.takeInbox()
			x.sendMessages(wire.Message{Result: &wire.Result{Job: 77, Fence: 99, Outcome: "completed"}})
			time.Sleep(time.Second)
			if msgs := x.takeInbox(); len(msgs) != 0 {
				t.Errorf("it is told %+v", msgs)
			}
			v.unreachable.Store(false)
			time.Sleep(time.Second)
			if msgs := x.takeInbox(); len(msgs) != 1 || msgs[0].ResultAck == nil || msgs[0].ResultAck.Accepted {
				t.Errorf("it is told %+v", msgs)
			}
		})
	})

	t.Run("many heartbeats share one question", func(t *testing.T) {
		on(t, func(b *harness, v *fakeQuorum) {
			var all []wire.Envelope
			for i := range 100 {
				x := b.connectAgent(string(rune('a'+i%26))+string(rune('a'+i/26)), 1)
				all = append(all, wire.Envelope{Session: x.sessionID, Node: "n1", Agent: x.id, Messages: []wire.Message{{Heartbeat: &wire.Heartbeat{Seq: 1, HighestDispatchSeq: x.seenSeq}}}})
			}
			before := v.confirmCalls.Load()
			b.scheduler.Deliver(all)
			time.Sleep(time.Second)
			if n := v.confirmCalls.Load() - before; n < 1 || n > 2 {
				t.Errorf("%d questions", n)
			}
		})
	})
}
