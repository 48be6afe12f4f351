package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestSequenceNumbers checks how the leader handles delayed heartbeats and hellos. The agent sent
// such a message before it received a dispatch, so the message does not list the new attempt.
func TestSequenceNumbers(t *testing.T) {
	t.Parallel()
	// The stale function builds a heartbeat from the agent's current state, to be delivered later.
	stale := func(p *fakeAgent) wire.Message {
		p.heartbeatSeq++
		return wire.Message{Heartbeat: &wire.Heartbeat{Seq: p.heartbeatSeq, AssignedAttempts: p.assignedList, HighestDispatchSeq: p.seenSeq}}
	}
	single := func(t *testing.T, h *harness, id job.ID, fence job.Fence) {
		t.Helper()
		if j := h.getJob(id); len(j.Attempts) != 1 || j.Attempts[0].Outcome != 0 || j.Fence != fence {
			t.Errorf("an outdated list finished the attempt: %+v", j.Attempts)
		}
	}

	t.Run("a delayed heartbeat does not affect a later dispatch", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			x.skipHeartbeats = true
			late := stale(x)
			id := h.submitJob(model.Spec{})
			d := x.takeDispatches()[0]
			x.holdAttempt(d) // the agent runs the job, but does not acknowledge the dispatch until after the late heartbeat
			h.advanceClock(7 * time.Second)
			x.sendMessages(late)
			x.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			single(t, h, id, d.Fence)
			x.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a delayed heartbeat does not affect a later dispatch that is already acknowledged", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			x.skipHeartbeats = true
			late := stale(x)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.advanceClock(7 * time.Second)
			x.sendMessages(late)
			single(t, h, id, d.Fence)
		})
	})

	t.Run("a delayed hello does not affect a later dispatch on another connection", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			x.skipHeartbeats = true
			early := x.hello // save the hello, to deliver it late as if from an abandoned connection
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.disconnect()
			h.advanceClock(2 * time.Second)
			ghost := &fakeAgent{harness: h, id: "x", sessionID: "ghost"}
			ghost.sendEnvelope(wire.Envelope{OpenSessionHello: &early})
			single(t, h, id, d.Fence)
			ghost.sendEnvelope(wire.Envelope{CloseSessionError: &wire.Error{Code: "gone"}})
			x.connect()
			x.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a sequence number that was never issued proves nothing", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			for _, seen := range []uint64{0, 1 << 60} {
				x.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 99, HighestDispatchSeq: seen}})
				single(t, h, id, d.Fence)
			}
		})
	})

	t.Run("a missing attempt is detected although the agent has seen a higher term in another cluster", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			x.seenSeq = 100 << seqCounterBits
			x.disconnect()
			x.connect()
			late := stale(x)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.sendMessages(late)
			single(t, h, id, d.Fence)
			x.assignedList = nil
			x.sendHeartbeat()
			if j := h.getJob(id); j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("got attempt %+v, want it lost", j.Attempts[0])
			}
		})
	})

	t.Run("the previous leader's sequence number does not affect a new leader's dispatch", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 2)
			h.submitJob(model.Spec{})
			x.acceptOnlyDispatch()
			x.skipHeartbeats = true
			late := stale(x)
			h.restartTerm()
			x.announceSession()
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.advanceClock(7 * time.Second)
			x.sendMessages(late)
			single(t, h, id, d.Fence)
		})
	})

	t.Run("an attempt missing from a current heartbeat is lost immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.releaseAttempt(d.Job)
			x.sendHeartbeat()
			if j := h.getJob(id); j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})

	t.Run("an agent that reads no messages is disconnected and its lease expires", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			h.advanceClock(27 * time.Second) // the agent does not read its inbox
			h.wantJobState(id, job.Dispatched)
			if x.closeErr == nil || x.closeErr.Code != "stalled" {
				t.Errorf("session closed with %+v, want stalled", x.closeErr)
			}
			x.dropAllAttempts()
			x.connect()
			x.seenSeq = 1
			if beat := x.sendHeartbeat(); beat != nil {
				t.Errorf("got acknowledgment %+v for a heartbeat that predates the welcome, want none", beat)
			}
			h.advanceClock(20 * time.Second)
			if at := h.getJob(id).Attempts[0]; at.Outcome != job.OutcomeLost {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("an agent that never reports sequence numbers is disconnected even if it runs jobs", func(t *testing.T) {
		for _, state := range []string{"runs", "waits"} {
			runWithHarness(t, Config{}, func(h *harness) {
				x := h.connectAgent("x", 1)
				x.ignoresSeqsAndInterval = true
				if state == "runs" {
					h.submitJob(model.Spec{})
					x.acceptOnlyDispatch()
				}
				h.advanceClock(14 * time.Second)
				if x.closeErr != nil {
					t.Errorf("%s: session closed too early with %+v", state, x.closeErr)
				}
				h.advanceClock(13 * time.Second)
				if x.closeErr == nil || x.closeErr.Code != "stalled" {
					t.Errorf("%s: session closed with %+v, want stalled", state, x.closeErr)
				}
			})
		}
	})

	t.Run("a lost dispatch is revoked even if no other dispatch follows", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			h.mu.Lock()
			x.inbox = nil // lose the dispatch between the node and the agent
			h.mu.Unlock()
			h.advanceClock(16 * time.Second)
			if j := h.getJob(id); j.Attempts[0].Outcome != job.OutcomeRevoked {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})
}

// TestHelloRenewsOnlyListedAttempts simulates an agent that keeps reconnecting but never sends a
// heartbeat.
func TestHelloRenewsOnlyListedAttempts(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 2)
		a.skipHeartbeats = true
		h.submitJob(model.Spec{})
		omitted := a.acceptOnlyDispatch()
		h.submitJob(model.Spec{})
		listed := a.acceptOnlyDispatch()
		a.disconnect()
		hello := a.hello
		hello.HighestDispatchSeq, hello.AssignedAttempts = 0, []wire.AssignedAttempt{{Job: listed.Job, Fence: listed.Fence}}
		for since := time.Duration(0); since < 20*time.Second; since += 2 * time.Second {
			ghost := &fakeAgent{harness: h, id: "x", sessionID: since.String()}
			ghost.sendEnvelope(wire.Envelope{OpenSessionHello: &hello})
			ghost.sendEnvelope(wire.Envelope{CloseSessionError: &wire.Error{Code: "gone"}})
			if lost := h.getJob(omitted.Job).Attempts[0].Outcome == job.OutcomeLost; lost != (since > 15*time.Second) {
				t.Errorf("after %s with a lease of 15s: omitted attempt has lost = %t, want the opposite", since, lost)
			}
			h.advanceClock(2 * time.Second)
		}
		if at := h.getJob(listed.Job).Attempts[0]; at.Outcome != 0 {
			t.Errorf("the listed attempt has finished: %+v", at)
		}
	})
}
