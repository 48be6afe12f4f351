package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// forgetDeliveredAttempts simulates dispatches that were lost on their way to the agent's node.
func (f *fakeAgent) forgetDeliveredAttempts() {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	f.deliveredAttempts = nil
}

// TestDispatchLostInTransit covers messages that are lost between the leader and the agent's node.
func TestDispatchLostInTransit(t *testing.T) {
	t.Parallel()
	t.Run("a dispatch that did not reach the node is resent", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			first := a.takeDispatches()[0]
			a.forgetDeliveredAttempts()
			h.advanceClock(2 * time.Second)
			a.announceSession()
			d := a.acceptOnlyDispatch()
			if d.Fence != first.Fence || d.Job != id {
				t.Errorf("got %+v", d)
			}
			h.advanceClock(20 * time.Second)
			a.completeAttempt(d)
			if j := h.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("got attempts %+v, want one", j.Attempts)
			}
		})
	})

	t.Run("a rate-limited dispatch that is resent late has an expired start deadline", func(t *testing.T) {
		m := new(faultyMachine)
		wrap := func(real stateMachine) stateMachine {
			m.stateMachine = real
			return m
		}
		runWithWrappedMachine(t, Config{}, wrap, func(h *harness) {
			a := h.connectAgent("x", 1)
			h.advanceClock(time.Second)
			a.sendHeartbeat()
			h.submitJob(model.Spec{Rate: []job.Rate{{Key: "k", N: 100, Per: job.Second}}})
			if d := a.takeDispatches()[0]; d.StartWithinMillis < maxRateLimitedStartDelay.Milliseconds() {
				t.Errorf("StartWithinMillis = %d, want at least maxRateLimitedStartDelay", d.StartWithinMillis)
			}
			a.forgetDeliveredAttempts()
			m.failJobReads.Store(true)
			a.announceSession()
			a.takeInbox()
			h.advanceClock(8 * time.Second)
			m.failJobReads.Store(false)
			h.advanceClock(8 * time.Second)
			// A rate-limited job must start within maxRateLimitedStartDelay of the original
			// dispatch, and resending does not extend that deadline. The deadline has passed by
			// now, so the resent dispatch has a negative StartWithinMillis.
			if d := a.acceptOnlyDispatch(); d.StartWithinMillis >= 0 {
				t.Errorf("StartWithinMillis of the resent dispatch = %d, want a negative value", d.StartWithinMillis)
			}
		})
	})

	t.Run("resending is retried if the job cannot be read", func(t *testing.T) {
		m := new(faultyMachine)
		wrap := func(real stateMachine) stateMachine {
			m.stateMachine = real
			return m
		}
		runWithWrappedMachine(t, Config{}, wrap, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			a.takeInbox()
			a.forgetDeliveredAttempts()
			m.failJobReads.Store(true)
			a.announceSession()
			a.takeInbox()
			h.advanceClock(8 * time.Second)
			m.failJobReads.Store(false)
			h.advanceClock(8 * time.Second)
			a.completeAttempt(a.acceptOnlyDispatch())
			if j := h.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("got attempts %+v, want one", j.Attempts)
			}
		})
	})

	t.Run("a new leader resends the previous leader's dispatch", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			a.takeInbox()
			a.forgetDeliveredAttempts()
			h.restartTerm()
			a.announceSession()
			a.completeAttempt(a.acceptOnlyDispatch())
			if j := h.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("got attempts %+v, want one", j.Attempts)
			}
		})
	})

	t.Run("a dispatch that reached the node is not resent", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := a.takeDispatches()[0]
			a.announceSession()
			if again := a.takeDispatches(); len(again) != 0 {
				t.Errorf("got %+v", again)
			}
			a.holdAttempt(d)
			a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			a.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a delivered attempt that the agent no longer owns is revoked", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			h.submitJob(model.Spec{})
			d := a.takeDispatches()[0]
			h.advanceClock(20 * time.Second) // the attempt is revoked
			a.harness.mu.Lock()
			a.deliveredAttempts = []wire.AssignedAttempt{{Job: d.Job, Fence: d.Fence}} // the node still lists the attempt, as if the cancel message had been lost
			a.harness.mu.Unlock()
			if w := a.announceSession(); !slices.Contains(w.RevokedAttempts, wire.AssignedAttempt{Job: d.Job, Fence: d.Fence}) {
				t.Errorf("got %+v", w)
			}
		})
	})

	t.Run("an undelivered dispatch is not counted as lost when the session closes", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			a.forgetDeliveredAttempts()
			a.disconnect()
			h.wantJobState(id, job.Pending)
			a.connect()
			a.completeAttempt(a.acceptOnlyDispatch())
			if j := h.wantJobState(id, job.Completed); j.Lost != 0 {
				t.Errorf("got %d lost attempts, want 0", j.Lost)
			}
		})
	})

	t.Run("an undelivered dispatch is not counted as lost if the agent has already reconnected", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			old := a.sessionID
			a.connect()
			h.wantJobState(id, job.Dispatched)
			h.scheduler.Deliver([]wire.Envelope{{Session: old, Node: "n1", Agent: "x", CloseSessionError: &wire.Error{Code: "drain"}}})
			h.advanceClock(time.Second)
			a.completeAttempt(a.acceptOnlyDispatch())
			if j := h.wantJobState(id, job.Completed); j.Lost != 0 {
				t.Errorf("got %d lost attempts, want 0", j.Lost)
			}
		})
	})

	t.Run("an old session that a node reannounces is closed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			ghost := &fakeAgent{harness: h, id: "x", hello: a.hello, sessionID: "ghost", welcomed: true}
			h.sessions["ghost"] = ghost
			ghost.sendEnvelope(wire.Envelope{OpenSessionHello: &ghost.hello, Reannounced: true})
			if ghost.closeErr == nil || ghost.closeErr.Code != "replaced" || a.closeErr != nil {
				t.Errorf("old session closed with %+v and new session with %+v, want only the old one replaced", ghost.closeErr, a.closeErr)
			}
			h.advanceClock(time.Minute)
			a.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a reannounced session is not reported as replaced by a closed session", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			a.disconnect()
			live := &fakeAgent{harness: h, id: "x", hello: a.hello, sessionID: "live", welcomed: true}
			h.sessions["live"] = live
			live.sendEnvelope(wire.Envelope{OpenSessionHello: &live.hello, Reannounced: true})
			if live.closeErr == nil || live.closeErr.Code != "unknown_session" {
				t.Errorf("the session closed with %+v, want unknown_session", live.closeErr)
			}
		})
	})

	t.Run("an attempt missing from an outdated hello is not lost until a heartbeat confirms it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			late := &fakeAgent{harness: h, id: "x", hello: a.hello, skipHeartbeats: true} // simulate a hello that was sent before the dispatch but arrives late, and so does not list the attempt
			h.agents = append(h.agents, late)
			late.connect()
			h.advanceClock(2 * time.Second)
			h.wantJobState(id, job.Dispatched)
			late.sendHeartbeat()
			if j := h.getJob(id); j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})
}

func TestDispatchFromBeforeRestoreIsNotResent(t *testing.T) {
	t.Parallel()
	for maxAttempts, wantState := range map[int]job.State{1: job.Failed, 2: job.Completed} {
		m := &fixedSettingsMachine{settings: new(model.SettingsRow)}
		runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
			m.stateMachine = real
			return m
		}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: maxAttempts})
			first := a.takeDispatches()[0]
			a.forgetDeliveredAttempts()
			h.stopTerm()
			m.settings = &model.SettingsRow{RestoreIndex: uint64(first.Fence) + 1}
			h.startTerm()
			a.announceSession()
			for range 60 {
				h.advanceClock(time.Second)
				for _, d := range a.takeDispatches() {
					if d.Fence == first.Fence {
						t.Error("the restored attempt was resent")
					}
					a.completeAttempt(d)
				}
				a.sendHeartbeat()
			}
			h.wantJobState(id, wantState)
		})
	}
}
