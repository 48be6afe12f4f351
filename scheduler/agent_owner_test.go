package scheduler

import (
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// forgedMessages returns a message of each kind that reaches the leader. Where possible, the message
// names the attempt d.
func forgedMessages(d *wire.Dispatch) map[wire.Kind]wire.Message {
	assigned := []wire.AssignedAttempt{{Job: d.Job, Fence: d.Fence}}
	all := map[wire.Kind]wire.Message{}
	for _, m := range []wire.Message{
		{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}},
		{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}},
		{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence}},
		{Progress: &wire.Progress{Job: d.Job, Fence: d.Fence, Percent: 50}},
		{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: []wire.LogLine{{Seq: 1, Level: "info", Text: "forged"}}}},
		{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1, Data: []byte("forged")}},
		{Step: &wire.Step{Job: d.Job, Fence: d.Fence, Name: "forged"}},
		{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}},
		{Heartbeat: &wire.Heartbeat{Seq: 1, AssignedAttempts: assigned, UnackedResults: assigned}},
		{Twin: &wire.Twin{ReportSeq: 1, Reported: job.JSON(`{"forged":true}`)}},
		{TwinAck: &wire.TwinAck{DesiredVersion: 1}},
		{Drain: &wire.Drain{}},
		{Bye: &wire.Bye{}},
	} {
		all[m.Kind()] = m
	}
	return all
}

func TestAgentMessagesCannotAffectAnotherAgent(t *testing.T) {
	senders := map[string]wire.Envelope{
		"another agent":                    {Agent: "other"},
		"the same ID in another namespace": {Agent: string(model.KeyOf("team", "victim"))},
		"the same ID of another identity":  {Agent: "victim", Identity: "mallory"},
	}
	for name, sender := range senders {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.mustApply(&command.SetNamespace{Name: "team"})
				victim := h.connectAgent("victim", 1)
				id := h.submitJob(model.Spec{Type: "work"})
				d := victim.acceptOnlyDispatch()
				sendForgedMessages(h, sender, victim, d)
				victim.completeAttempt(d)
				h.wantJobState(id, job.Completed)
				sendForgedMessages(h, sender, victim, d) // log lines are also accepted after the result
			})
		})
	}
}

func sendForgedMessages(h *harness, sender wire.Envelope, victim *fakeAgent, d *wire.Dispatch) {
	h.t.Helper()
	victimState := func() []any {
		row, _ := h.machine.Agent("victim")
		lines, _ := h.machine.LastLogLineSeq(h.t.Context(), d.Job, d.Fence)
		return []any{h.getJob(d.Job), row, lines, h.machine.Twin("victim"), victim.peekInbox(), victim.sessionClosed()}
	}
	before, messages := victimState(), forgedMessages(d)
	for i := range reflect.TypeFor[wire.Message]().NumField() {
		var empty wire.Message
		field := reflect.ValueOf(&empty).Elem().Field(i)
		field.Set(reflect.New(field.Type().Elem()))
		kind := empty.Kind()
		if kind.Route()&wire.ToLeader == 0 {
			continue // package agentconn tests the other kinds
		}
		m, ok := messages[kind]
		if !ok {
			h.t.Fatalf("forgedMessages has no %s message", kind)
		}
		assigned := []wire.AssignedAttempt{{Job: d.Job, Fence: d.Fence}}
		hello := sender
		hello.Session, hello.Node = "forged-"+kind.String(), "n1"
		message := hello
		hello.OpenSessionHello, message.Messages = &wire.Hello{Slots: 1, AssignedAttempts: assigned, UnackedResults: assigned}, []wire.Message{m}
		for _, env := range []wire.Envelope{hello, message} {
			h.scheduler.Deliver([]wire.Envelope{env})
			synctest.Wait()
		}
		if after := victimState(); !reflect.DeepEqual(before, after) {
			h.t.Fatalf("a %s message changed the other agent's state from %+v to %+v", kind, before, after)
		}
	}
}
