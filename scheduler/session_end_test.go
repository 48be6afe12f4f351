package scheduler

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// The end of a session may be lost on its way to the leader, which goes on sending there.
func TestSessionEnd(t *testing.T) {
	t.Parallel()
	end := func(again bool, messages ...wire.Message) wire.Envelope {
		return wire.Envelope{Reannounced: again, CloseSessionError: &wire.Error{Code: "gone"}, Messages: messages}
	}
	rejectOf := func(d *wire.Dispatch) wire.Message {
		return wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}}
	}

	t.Run("of which the node knows nothing gives back what has just come too late, and no more", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			first := b.submitJob(job.Spec{MaxAttempts: 1})
			dispatch := x.takeDispatches()[0]
			second := b.submitJob(job.Spec{MaxAttempts: 1})
			late := x.takeDispatches()[0]
			y := b.connectAgent("y", 2)
			x.sendEnvelope(end(true, rejectOf(late)))
			if j := b.wantJobState(first, job.Dispatched); j.Fence != dispatch.Fence {
				t.Errorf("the first was given to another agent: %+v", j.Attempts)
			}
			y.completeAttempt(y.acceptOnlyDispatch())
			b.wantJobState(second, job.Completed)
			if load, _ := b.scheduler.AgentLoad("x"); load.Connected {
				t.Error("it still counts as connected")
			}
		})
	})

	t.Run("says nothing of a dispatch that was sent twice", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{MaxAttempts: 1})
			x.takeDispatches()
			x.forgetDeliveredAttempts()
			x.announceSession() // again: the node has not seen the dispatch
			again := x.takeDispatches()
			if len(again) != 1 {
				t.Fatalf("sent %d times more", len(again))
			}
			b.connectAgent("y", 1)
			x.sendEnvelope(end(true, rejectOf(again[0])))
			if j := b.wantJobState(id, job.Dispatched); len(j.Attempts) != 1 {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})
}

// An agent that has said that a handler runs can't hand the attempt back: it may have
// done its work.
func TestRejectAfterStartIsIgnored(t *testing.T) {
	t.Parallel()
	for name, reportStart := range map[string]func(x *fakeAgent, d *wire.Dispatch){
		"start": func(x *fakeAgent, d *wire.Dispatch) {
			x.sendMessages(wire.Message{Start: &wire.Start{Job: d.Job, Fence: d.Fence}})
		},
		"progress": func(x *fakeAgent, d *wire.Dispatch) {
			x.sendMessages(wire.Message{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence}})
		},
		"a line": func(x *fakeAgent, d *wire.Dispatch) {
			x.sendMessages(wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: []wire.LogLine{{Seq: 1, Text: "begun"}}}})
		},
		"a heartbeat": func(x *fakeAgent, d *wire.Dispatch) { x.holdAttempt(d); x.sendHeartbeat() },
		"what a leader before has recorded": func(x *fakeAgent, d *wire.Dispatch) {
			x.sendMessages(wire.Message{Start: &wire.Start{Job: d.Job, Fence: d.Fence}})
			x.harness.restartTerm()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(b *harness) {
				x := b.connectAgent("x", 1)
				id := b.submitJob(job.Spec{MaxAttempts: 1})
				d := x.takeDispatches()[0]
				x.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
				reportStart(x, d)
				b.connectAgent("y", 1)
				x.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
				if j := b.getJob(id); len(j.Attempts) != 1 || !j.State.Active() {
					t.Errorf("got %s, %+v", j.State, j.Attempts)
				}
				x.completeAttempt(d)
				b.wantJobState(id, job.Completed)
			})
		})
	}
}
