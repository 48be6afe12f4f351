package scheduler

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestSessionEnd tests what happens when a session's close message is lost and the leader keeps
// sending to the closed session.
func TestSessionEnd(t *testing.T) {
	t.Parallel()
	end := func(again bool, messages ...wire.Message) wire.Envelope {
		return wire.Envelope{Reannounced: again, CloseSessionError: &wire.Error{Code: "gone"}, Messages: messages}
	}
	rejectOf := func(d *wire.Dispatch) wire.Message {
		return wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}}
	}

	t.Run("a node that has lost the session returns only the dispatch that it rejects", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 2)
			first := h.submitJob(model.Spec{MaxAttempts: 1})
			dispatch := x.takeDispatches()[0]
			second := h.submitJob(model.Spec{MaxAttempts: 1})
			late := x.takeDispatches()[0]
			y := h.connectAgent("y", 2)
			x.sendEnvelope(end(true, rejectOf(late)))
			if j := h.wantJobState(first, job.Dispatched); j.Fence != dispatch.Fence {
				t.Errorf("the first job was dispatched again: %+v", j.Attempts)
			}
			y.completeAttempt(y.acceptOnlyDispatch())
			h.wantJobState(second, job.Completed)
			if load, _ := h.scheduler.AgentLoad("x"); load.Connected {
				t.Error("agent x is still reported as connected")
			}
		})
	})

	t.Run("the node's rejection of a resent dispatch is ignored", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			x.takeDispatches()
			x.forgetDeliveredAttempts()
			x.announceSession() // announce the session again, without listing the dispatched attempt
			again := x.takeDispatches()
			if len(again) != 1 {
				t.Fatalf("dispatch was resent %d times, want 1", len(again))
			}
			h.connectAgent("y", 1)
			x.sendEnvelope(end(true, rejectOf(again[0])))
			if j := h.wantJobState(id, job.Dispatched); len(j.Attempts) != 1 {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})
}

// An agent cannot reject an attempt after reporting that its handler started, because the handler
// may have had side effects.
func TestRejectAfterStartIsIgnored(t *testing.T) {
	t.Parallel()
	for name, reportStart := range map[string]func(a *fakeAgent, d *wire.Dispatch){
		"start": func(a *fakeAgent, d *wire.Dispatch) {
			a.sendMessages(wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence}})
		},
		"progress": func(a *fakeAgent, d *wire.Dispatch) {
			a.sendMessages(wire.Message{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence}})
		},
		"log line": func(a *fakeAgent, d *wire.Dispatch) {
			a.sendMessages(wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: []wire.LogLine{{Seq: 1, Text: "begun"}}}})
		},
		"heartbeat": func(a *fakeAgent, d *wire.Dispatch) { a.holdAttempt(d); a.sendHeartbeat() },
		"start recorded by the previous leader": func(a *fakeAgent, d *wire.Dispatch) {
			a.sendMessages(wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence}})
			a.harness.restartTerm()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.connectAgent("x", 1)
				id := h.submitJob(model.Spec{MaxAttempts: 1})
				d := a.takeDispatches()[0]
				a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
				reportStart(a, d)
				h.connectAgent("y", 1)
				a.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
				if j := h.getJob(id); len(j.Attempts) != 1 || !j.State.Active() {
					t.Errorf("got state %s and attempts %+v, want one active attempt", j.State, j.Attempts)
				}
				a.completeAttempt(d)
				h.wantJobState(id, job.Completed)
			})
		})
	}
}
