package scheduler

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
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

// TestLeadershipConfirmation covers a leader that is cut off from the quorum and may have been
// replaced.
func TestLeadershipConfirmation(t *testing.T) {
	t.Parallel()
	on := func(t *testing.T, f func(h *harness, q *fakeQuorum)) {
		t.Helper()
		q := new(fakeQuorum)
		runWithHarness(t, Config{ConfirmLeadership: q.confirm}, func(h *harness) { f(h, q) })
	}

	t.Run("heartbeats do not renew the lease without a quorum", func(t *testing.T) {
		on(t, func(h *harness, q *fakeQuorum) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			q.unreachable.Store(true)
			a.takeInbox()
			for range 3 {
				time.Sleep(4 * time.Second)
				if beat := a.sendHeartbeat(); beat != nil {
					t.Errorf("got heartbeat acknowledgment %+v, want none", beat)
				}
			}
			h.wantJobState(id, job.Running)
			a.skipHeartbeats = true
			h.advanceClock(4 * time.Second)
			h.wantJobState(id, job.Pending)
			if a.closeErr == nil || a.closeErr.Code != "lease_expired" {
				t.Errorf("session closed with %+v, want lease_expired", a.closeErr)
			}
		})
	})

	t.Run("a heartbeat is acknowledged when the quorum returns", func(t *testing.T) {
		on(t, func(h *harness, q *fakeQuorum) {
			a := h.connectAgent("x", 1)
			q.unreachable.Store(true)
			a.takeInbox()
			a.sendHeartbeat()
			q.unreachable.Store(false)
			time.Sleep(time.Second)
			beats := 0
			for _, m := range a.takeInbox() {
				if m.HeartbeatAck != nil {
					beats++
				}
			}
			if beats != 1 {
				t.Errorf("got %d heartbeat acknowledgments, want 1", beats)
			}
		})
	})

	t.Run("a reannounced session is not welcomed without a quorum", func(t *testing.T) {
		on(t, func(h *harness, q *fakeQuorum) {
			a := h.connectAgent("x", 1)
			q.unreachable.Store(true)
			a.takeInbox()
			a.sendEnvelope(wire.Envelope{OpenSessionHello: &a.hello, Reannounced: true})
			time.Sleep(time.Second)
			if msgs := a.takeInbox(); len(msgs) != 0 {
				t.Errorf("agent received %+v, want no messages", msgs)
			}
		})
	})

	t.Run("a result for an unknown attempt is not rejected without a quorum", func(t *testing.T) {
		on(t, func(h *harness, q *fakeQuorum) {
			a := h.connectAgent("x", 1)
			q.unreachable.Store(true)
			a.takeInbox()
			a.sendMessages(wire.Message{Result: &wire.Result{Job: 77, Fence: 99, Outcome: "completed"}})
			time.Sleep(time.Second)
			if msgs := a.takeInbox(); len(msgs) != 0 {
				t.Errorf("agent received %+v, want no messages", msgs)
			}
			q.unreachable.Store(false)
			time.Sleep(time.Second)
			if msgs := a.takeInbox(); len(msgs) != 1 || msgs[0].ResultAck == nil || msgs[0].ResultAck.Accepted {
				t.Errorf("agent received %+v, want one result rejection", msgs)
			}
		})
	})

	t.Run("many heartbeats share one confirmation", func(t *testing.T) {
		on(t, func(h *harness, q *fakeQuorum) {
			var all []wire.Envelope
			for i := range 100 {
				a := h.connectAgent(string(rune('a'+i%26))+string(rune('a'+i/26)), 1)
				all = append(all, wire.Envelope{Session: a.sessionID, Node: "n1", Agent: a.id, Messages: []wire.Message{{Heartbeat: &wire.Heartbeat{Seq: 1, HighestDispatchSeq: a.seenSeq}}}})
			}
			before := q.confirmCalls.Load()
			h.scheduler.Deliver(all)
			time.Sleep(time.Second)
			if n := q.confirmCalls.Load() - before; n < 1 || n > 2 {
				t.Errorf("got %d confirmations, want 1 or 2", n)
			}
		})
	})
}
