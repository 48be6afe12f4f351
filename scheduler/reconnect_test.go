package scheduler

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestReconnect(t *testing.T) {
	t.Parallel()
	t.Run("an agent keeps its running job in a new session", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			a.disconnect()
			if row, _ := h.machine.Agent("x"); row.Status != job.AgentDisconnected {
				t.Errorf("agent status is %s, want disconnected", row.Status)
			}
			h.advanceClock(10 * time.Second)
			if w := a.connect(); len(w.RevokedAttempts) != 0 || w.LeaseMillis != 15_000 || w.HeartbeatIntervalMillis != 5000 || w.LeaseMarginMillis != 3000 {
				t.Errorf("got %+v", w)
			}
			h.advanceClock(time.Minute)
			a.completeAttempt(d)
			if j := h.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("got %d attempts, want 1", len(j.Attempts))
			}
		})
	})

	t.Run("the leader waits for a result that is in the agent's outbox", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			a.disconnect()
			a.releaseAttempt(id)
			a.hello.UnackedResults = []wire.AssignedAttempt{{Job: id, Fence: d.Fence}}
			a.connect()
			h.advanceClock(6 * time.Second)
			h.wantJobState(id, job.Dispatched)
			a.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a deadline that passes while the leader waits for a result is postponed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			a.disconnect()
			a.releaseAttempt(id)
			a.hello.UnackedResults = []wire.AssignedAttempt{{Job: id, Fence: d.Fence}}
			a.connect()
			h.mustApply(&command.Cancel{Job: id})
			h.advanceClock(14 * time.Second) // past the grace period, but within the lease
			h.wantJobState(id, job.Dispatched)
			a.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("an attempt missing from the hello is lost immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			a.disconnect()
			a.assignedList = nil
			a.connect()
			if at := h.getJob(id).Attempts[0]; at.Outcome != job.OutcomeLost {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("an unacknowledged dispatch missing from the hello is revoked immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			a.takeDispatches()
			a.disconnect()
			a.connect()
			if at := h.getJob(id).Attempts[0]; at.Outcome != job.OutcomeRevoked {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("the welcome revokes an attempt whose lease has expired", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			a.disconnect()
			h.advanceClock(20 * time.Second)
			h.wantJobState(id, job.Pending)
			w := a.connect()
			if len(w.RevokedAttempts) != 1 || w.RevokedAttempts[0].Fence != d.Fence {
				t.Errorf("got %+v", w.RevokedAttempts)
			}
		})
	})

	t.Run("a second live connection replaces the first", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			twin := &fakeAgent{harness: h, id: "x", hello: a.hello}
			h.agents = append(h.agents, twin)
			twin.connect()
			if a.closeErr == nil || a.closeErr.Code != "replaced" {
				t.Errorf("the first session closed with %+v, want replaced", a.closeErr)
			}
			h.submitJob(model.Spec{})
			twin.completeAttempt(twin.acceptOnlyDispatch())
			// Closing the old connection must not affect the new session.
			a.disconnect()
			id := h.submitJob(model.Spec{})
			h.wantJobState(id, job.Dispatched)
		})
	})

	t.Run("attempts that an agent omits before a clean shutdown are requeued immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 2)
			kept, aborted := h.submitJob(model.Spec{}), h.submitJob(model.Spec{})
			for _, d := range a.takeDispatches() {
				a.holdAttempt(d)
				a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			}
			a.releaseAttempt(aborted)
			a.sendHeartbeat()
			a.sendMessages(wire.Message{Bye: &wire.Bye{}})
			a.disconnect()
			h.wantJobState(kept, job.Dispatched)
			h.wantJobState(aborted, job.Pending)
			h.advanceClock(time.Minute)
			h.wantJobState(kept, job.Pending)
			if row, _ := h.machine.Agent("x"); row.Status != job.AgentLeft {
				t.Errorf("agent status is %s, want left", row.Status)
			}
		})
	})
}

// TestRevokedAttemptIsNotSent checks that an agent does not receive a revoked dispatch. The leader
// revokes the dispatch before sending it, and the test keeps the revocation from committing. The
// agent's session is announced while the revocation is still uncommitted.
func TestRevokedAttemptIsNotSent(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		h.restartTerm()
		h.setProposeHook(func(items []command.Item) error {
			if items[0].Command.Kind() == command.KindFinishAttempt {
				return job.ErrNotLeader
			}
			return nil
		})
		// Simulate a dispatch by the previous leader. The agent's session has not been announced to
		// the new leader yet.
		id := h.submitJob(model.Spec{MaxAttempts: 1})
		h.mustApply(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "x", Session: a.sessionID, Node: "n1"}})
		a.announceSession()
		if ds := a.takeDispatches(); len(ds) != 0 {
			t.Errorf("the revoked dispatch was sent: %+v", ds[0])
		}
		h.setProposeHook(nil)
		h.advanceClock(time.Second)
		a.completeAttempt(a.acceptOnlyDispatch())
		h.wantJobState(id, job.Completed)
	})
}

func TestSecondProcessWaitsForAgentID(t *testing.T) {
	t.Parallel()
	closeWith := func(code string) func(*fakeAgent) {
		return func(a *fakeAgent) { a.sendEnvelope(wire.Envelope{CloseSessionError: &wire.Error{Code: code}}) }
	}
	for name, tc := range map[string]struct {
		event       func(*fakeAgent)
		waitSeconds int
	}{
		"killed":          {closeWith(wire.CodeLost), 0},
		"closed":          {closeWith(wire.CodeClosed), 0},
		"node shuts down": {closeWith("shutdown"), 15},
		"node is silent":  {func(*fakeAgent) {}, 30},
		"new leader":      {func(a *fakeAgent) { a.harness.restartTerm() }, 15},
		"closed while another process waits": {func(a *fakeAgent) {
			rival := &fakeAgent{harness: a.harness, id: "x"}
			rival.newSession()
			rival.sendEnvelope(wire.Envelope{OpenSessionHello: &rival.hello})
			closeWith(wire.CodeLost)(a)
		}, 3},
		"closed after moving": {func(a *fakeAgent) {
			a.connect()
			closeWith(wire.CodeLost)(a)
		}, 15},
		"bye after moving": {func(a *fakeAgent) {
			a.connect()
			a.sendMessages(wire.Message{Bye: &wire.Bye{}})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				first := &fakeAgent{harness: h, id: "x", hello: wire.Hello{Process: "first", Slots: 1, Capabilities: []job.Capability{{Type: "work"}}}}
				first.connect()
				h.submitJob(model.Spec{Lease: job.Minute})
				first.acceptOnlyDispatch()
				tc.event(first)

				second := &fakeAgent{harness: h, id: "x"} // omitting the process does not bypass the rule
				for waited := range tc.waitSeconds {
					second.newSession()
					second.sendEnvelope(wire.Envelope{OpenSessionHello: &second.hello})
					if e := second.closeErr; e == nil || e.Code != wire.CodeAgentIDInUse || e.Fatal {
						h.t.Fatalf("after %d seconds: got %+v, want a temporary rejection", waited, e)
					}
					h.advanceClock(time.Second)
				}
				second.connect()
			})
		})
	}
}

func TestResumedSessionIsWelcomedOnlyIfNeeded(t *testing.T) {
	for name, change := range map[string]func(*wire.Envelope){
		"no change":       func(*wire.Envelope) {},
		"another lease":   func(e *wire.Envelope) { e.Resumption.LeaseMillis++ },
		"another restore": func(e *wire.Envelope) { e.Resumption.RestoreIndex++ },
		"missing attempt": func(e *wire.Envelope) { e.OpenSessionHello.AssignedAttempts = nil },
		"revoked attempt": func(e *wire.Envelope) { e.UnackedDispatches = []wire.AssignedAttempt{{Job: 99, Fence: 1}} },
	} {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 2)
			h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			h.restartTerm()
			a.hello.AssignedAttempts = slices.Clone(a.assignedList)
			env := wire.Envelope{OpenSessionHello: &a.hello, Reannounced: true, Resumption: &wire.Resumption{LeaseMillis: 15_000}}
			change(&env)
			a.sendEnvelope(env)
			resumed := a.takeWelcome() == nil
			if resumed != (name == "no change") {
				h.t.Errorf("%s: resumed = %t", name, resumed)
			}
			if resumed {
				h.submitJob(model.Spec{Rate: []job.Rate{{Key: "k", N: 100, Per: job.Second}}})
				if a.takeWelcome() == nil {
					h.t.Error("a rate-limited job did not prompt a heartbeat")
				}
				a.sendHeartbeat()
				a.acceptOnlyDispatch()
			}
		})
	}
}

func TestRepeatedHelloIsWelcomedOnce(t *testing.T) {
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 1)
		a.takeInbox()
		commit := make(chan struct{})
		h.setProposeHook(func([]command.Item) error { <-commit; return nil })
		a.newSession()
		a.sendEnvelope(wire.Envelope{OpenSessionHello: &a.hello})
		a.sendEnvelope(wire.Envelope{OpenSessionHello: &a.hello})
		close(commit)
		synctest.Wait()
		if got := a.takeInbox(); len(got) != 1 || got[0].Welcome == nil {
			h.t.Errorf("got %+v, want one welcome", got)
		}
	})
}
