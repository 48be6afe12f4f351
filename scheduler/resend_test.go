package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// forgetDeliveredAttempts makes the agent's node forget a dispatch: it was lost on its way there.
func (f *fakeAgent) forgetDeliveredAttempts() {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	f.deliveredAttempts = nil
}

// TestDispatchLostInTransit is about what is lost between the leader and the agent's node.
func TestDispatchLostInTransit(t *testing.T) {
	t.Parallel()
	t.Run("a dispatch that did not reach the node is sent again", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{MaxAttempts: 1})
			first := x.takeDispatches()[0]
			x.forgetDeliveredAttempts()
			b.advanceClock(2 * time.Second)
			x.announceSession()
			d := x.acceptOnlyDispatch()
			if d.Fence != first.Fence || d.Job != id {
				t.Errorf("got %+v", d)
			}
			b.advanceClock(20 * time.Second)
			x.completeAttempt(d)
			if j := b.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("took %+v", j.Attempts)
			}
		})
	})

	t.Run("one with a rate that is sent again long after the decision comes too late", func(t *testing.T) {
		m := new(faultyMachine)
		wrap := func(real stateMachine) stateMachine {
			m.stateMachine = real
			return m
		}
		runWithWrappedMachine(t, Config{}, wrap, func(b *harness) {
			x := b.connectAgent("x", 1)
			b.advanceClock(time.Second)
			x.sendHeartbeat()
			b.submitJob(job.Spec{Rate: []job.Rate{{Key: "k", N: 100, Per: job.Second}}})
			if d := x.takeDispatches()[0]; d.StartWithinMillis < maxRateLimitedStartDelay.Milliseconds() {
				t.Errorf("at first it may begin within %d ms", d.StartWithinMillis)
			}
			x.forgetDeliveredAttempts()
			m.failJobReads.Store(true)
			x.announceSession()
			x.takeInbox()
			b.advanceClock(8 * time.Second)
			m.failJobReads.Store(false)
			b.advanceClock(8 * time.Second)
			// Heartbeats were answered since; the time counts from the decision all the same.
			if d := x.acceptOnlyDispatch(); d.StartWithinMillis != 1 {
				t.Errorf("sent again, it may begin within %d ms", d.StartWithinMillis)
			}
		})
	})

	t.Run("also when it could not be read at first", func(t *testing.T) {
		m := new(faultyMachine)
		wrap := func(real stateMachine) stateMachine {
			m.stateMachine = real
			return m
		}
		runWithWrappedMachine(t, Config{}, wrap, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{MaxAttempts: 1})
			x.takeInbox()
			x.forgetDeliveredAttempts()
			m.failJobReads.Store(true)
			x.announceSession()
			x.takeInbox()
			b.advanceClock(8 * time.Second)
			m.failJobReads.Store(false)
			b.advanceClock(8 * time.Second)
			x.completeAttempt(x.acceptOnlyDispatch())
			if j := b.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("took %+v", j.Attempts)
			}
		})
	})

	t.Run("also by a new leader, who never sent it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{MaxAttempts: 1})
			x.takeInbox()
			x.forgetDeliveredAttempts()
			b.restartTerm()
			x.announceSession()
			x.completeAttempt(x.acceptOnlyDispatch())
			if j := b.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("took %+v", j.Attempts)
			}
		})
	})

	t.Run("one that reached it is not sent again", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			d := x.takeDispatches()[0]
			x.announceSession()
			if again := x.takeDispatches(); len(again) != 0 {
				t.Errorf("got %+v", again)
			}
			x.holdAttempt(d)
			x.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			x.completeAttempt(d)
			b.wantJobState(id, job.Completed)
		})
	})

	t.Run("one that is not the agent's any more is dropped", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			b.submitJob(job.Spec{})
			d := x.takeDispatches()[0]
			b.advanceClock(20 * time.Second) // taken back
			x.harness.mu.Lock()
			x.deliveredAttempts = []wire.HeldAttempt{{Job: d.Job, Fence: d.Fence}} // the cancel got lost
			x.harness.mu.Unlock()
			if w := x.announceSession(); !slices.Contains(w.RevokedAttempts, wire.HeldAttempt{Job: d.Job, Fence: d.Fence}) {
				t.Errorf("got %+v", w)
			}
		})
	})

	t.Run("one that never reached the agent costs nothing when its session ends", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{MaxAttempts: 1})
			x.forgetDeliveredAttempts()
			x.disconnect()
			b.wantJobState(id, job.Pending)
			x.connect()
			x.completeAttempt(x.acceptOnlyDispatch())
			if j := b.wantJobState(id, job.Completed); j.Lost != 0 {
				t.Errorf("lost %d times", j.Lost)
			}
		})
	})

	t.Run("also when the agent has connected elsewhere before that is known", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{MaxAttempts: 1})
			old := x.sessionID
			x.connect()
			b.wantJobState(id, job.Dispatched)
			b.scheduler.Deliver([]wire.Envelope{{Session: old, Node: "n1", Agent: "x", CloseSessionError: &wire.Error{Code: "drain"}}})
			b.advanceClock(time.Second)
			x.completeAttempt(x.acceptOnlyDispatch())
			if j := b.wantJobState(id, job.Completed); j.Lost != 0 {
				t.Errorf("lost %d times", j.Lost)
			}
		})
	})

	t.Run("a node that tells of an older connection ends that one", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			d := x.acceptOnlyDispatch()
			ghost := &fakeAgent{harness: b, id: "x", hello: x.hello, sessionID: "ghost", welcomed: true}
			b.sessions["ghost"] = ghost
			ghost.sendEnvelope(wire.Envelope{OpenSessionHello: &ghost.hello, Reannounced: true})
			if ghost.closeErr == nil || ghost.closeErr.Code != "replaced" || x.closeErr != nil {
				t.Errorf("the older: %+v, the newer: %+v", ghost.closeErr, x.closeErr)
			}
			b.advanceClock(time.Minute)
			x.completeAttempt(d)
			b.wantJobState(id, job.Completed)
		})
	})

	t.Run("what is not listed while two connections seem open is not lost before a heartbeat", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			late := &fakeAgent{harness: b, id: "x", hello: x.hello, skipHeartbeats: true} // it said so long ago
			b.agents = append(b.agents, late)
			late.connect()
			b.advanceClock(2 * time.Second)
			b.wantJobState(id, job.Dispatched)
			late.sendHeartbeat()
			if j := b.getJob(id); j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})
}
