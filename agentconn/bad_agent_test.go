package agentconn

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	dto "github.com/prometheus/client_model/go"
)

// connectWelcomed connects an agent that holds job 1 with fencing token 2, and sends it a welcome
// message that does not revoke that attempt.
func (hf *hubFixture) connectWelcomed(t *testing.T, id string) *fakeAgent {
	t.Helper()
	a := hf.dial(t, wire.Msgpack)
	h := newHello(id)
	h.AssignedAttempts, h.AcceptsMessages = []wire.AssignedAttempt{{Job: 1, Fence: 2}}, true
	a.send(t, wire.Message{Hello: h})
	up := hf.leader.waitSessionUp(t)
	hf.hub.Deliver([]wire.Envelope{{Session: up.Session, Messages: []wire.Message{{Welcome: &wire.Welcome{LeaseMillis: 15000, HeartbeatIntervalMillis: 60000}}}}})
	if got := a.mustReadFrame(t); len(got) != 1 || got[0].Welcome == nil {
		t.Fatalf("got %s, want a welcome", formatAsJSON(got))
	}
	return a
}

// startCall sends a call to an agent, and returns the ActiveCall and the call's ID.
func (hf *hubFixture) startCall(t *testing.T, a *fakeAgent, id model.Key) (*ActiveCall, uint64) {
	t.Helper()
	c, err := hf.hub.Call(t.Context(), id, wire.Call{Type: "echo"})
	if err != nil {
		t.Fatal(err)
	}
	return c, a.mustReadFrame(t)[0].Call.CallID
}

// waitUntilHubReadsAgentInput waits until the hub has read everything that the agent has sent.
func (hf *hubFixture) waitUntilHubReadsAgentInput(t *testing.T, a *fakeAgent) {
	t.Helper()
	a.send(t, wire.Message{Ack: &wire.Ack{Job: 1, Fence: 2}})
	if env := hf.leader.nextEnvelope(t); len(env.Messages) != 1 || env.Messages[0].Ack == nil {
		t.Fatalf("leader received %s, want a single ack", formatAsJSON(env))
	}
}

// Call IDs are unique only within a connection, so an agent can send messages whose call ID matches
// a call to another agent. Such messages must not affect the other agent's call.
func TestAgentCannotAnswerOtherAgentsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		good, bad := f.connectWelcomed(t, "good"), f.connectWelcomed(t, "bad")
		c, call := f.startCall(t, good, "good")
		defer c.Close("")
		bad.send(t, wire.Message{Chunk: &wire.Chunk{CallID: call, Bytes: []byte("forged")}}, wire.Message{Credit: &wire.Credit{CallID: call, Bytes: 1 << 60}},
			wire.Message{Reply: &wire.Reply{CallID: call, Outcome: "completed", Result: job.JSON(`"forged"`)}})
		f.waitUntilHubReadsAgentInput(t, bad)
		own, callID := f.startCall(t, bad, "bad")
		defer own.Close("")
		bad.send(t, wire.Message{Reply: &wire.Reply{CallID: callID, Outcome: "completed"}})
		if m, err := own.Next(t.Context()); err != nil || m.Reply == nil {
			t.Fatalf("got %s, %v; want a reply", formatAsJSON(m), err)
		}
		good.send(t, wire.Message{Reply: &wire.Reply{CallID: call, Outcome: "completed", Result: job.JSON(`"true"`)}})
		if m, err := c.Next(t.Context()); err != nil || m.Reply == nil || string(m.Reply.Result) != `"true"` {
			t.Errorf("caller received %s, %v; want the reply of the agent that it called", formatAsJSON(m), err)
		}
		var counted dto.Metric
		if err := f.hub.metrics.unknownCallMessages.Write(&counted); err != nil || counted.Counter.GetValue() != 3 {
			t.Errorf("got %v messages for unknown calls, want 3", counted.Counter.GetValue())
		}
	})
}

// An agent that exceeds its credit receives an error and is disconnected. Other agents are
// unaffected.
func TestAgentExceedingCreditIsDisconnected(t *testing.T) {
	part := make([]byte, 100_000)
	for name, flood := range map[string]func(call uint64) *wire.Chunk{
		"call reply": func(call uint64) *wire.Chunk { return &wire.Chunk{CallID: call, Bytes: part} },
		"job output": func(uint64) *wire.Chunk { return &wire.Chunk{Job: 1, Fence: 2, Bytes: part} },
	} {
		runSynctestCase(t, name, func(t *testing.T) {
			f := newHubFixture(t)
			good, bad := f.connectWelcomed(t, "good"), f.connectWelcomed(t, "bad")
			x, call := f.startCall(t, bad, "bad")
			defer x.Close("")
			out := f.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2}) // the test never reads from this reader
			defer out.Close()
			for range 10 {
				bad.send(t, wire.Message{Chunk: flood(call)})
			}
			if e, _ := bad.waitForCloseAndLastError(t); e == nil || e.Code != "credit_exceeded" || e.Fatal {
				t.Errorf("got %s, want a credit_exceeded error that is not fatal", formatAsJSON(e))
			}
			if kept := f.hub.jobOutputs.totalBytes; kept > wire.InitialOutputCredit+2*int64(len(part)) {
				t.Errorf("%d bytes of output are retained, want at most the initial credit plus two chunks", kept)
			}
			y, callID := f.startCall(t, good, "good")
			defer y.Close("")
			good.send(t, wire.Message{Reply: &wire.Reply{CallID: callID, Outcome: "completed"}})
			if m, err := y.Next(t.Context()); err != nil || m.Reply == nil {
				t.Errorf("call to the other agent: got %s, %v; want a reply", formatAsJSON(m), err)
			}
			for { // the call to the disconnected agent must end with agent_gone
				m, err := x.Next(t.Context())
				if e, ok := errors.AsType[*job.Error](err); ok && e.Code == "agent_gone" {
					break
				}
				if err != nil || m.Chunk == nil {
					t.Fatalf("call to the disconnected agent: got %s, %v; want a chunk or agent_gone", formatAsJSON(m), err)
				}
			}
		})
	}
}

// The hub retains only a limited amount of a job's output while no reader is attached. Once a
// reader attaches, it receives all later output.
func TestUnreadOutputIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a := f.connectWelcomed(t, "a")
		part, credit, sent := make([]byte, 50_000), int64(wire.InitialOutputCredit), int64(0)
		write := func(n int) {
			for range n {
				c := &wire.Chunk{Job: 1, Fence: 2, OutputOffset: sent, Bytes: part}
				for credit <= 0 {
					for _, m := range a.mustReadFrame(t) {
						credit += m.Credit.Bytes
					}
				}
				a.send(t, wire.Message{Chunk: c})
				sent += c.OutputLength()
				credit -= c.CreditCost()
			}
		}
		write(100)
		f.waitUntilHubReadsAgentInput(t, a)
		f.hub.jobOutputs.mu.Lock()
		if kept := f.hub.jobOutputs.totalBytes; kept > maxRetainedBytesPerAttempt+wire.InitialOutputCredit {
			t.Errorf("%d bytes are retained without a reader, which exceeds the limit", kept)
		}
		f.hub.jobOutputs.mu.Unlock()

		read := func(at int64) (first, length int64) {
			out := f.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2, Offset: at, AttemptEnded: true})
			defer out.Close()
			first = -1
			for {
				c, err := out.Next(t.Context())
				if err != nil {
					return first, length
				}
				if first < 0 {
					first = c.OutputOffset
				}
				length += c.OutputLength()
			}
		}
		if first, length := read(sent - 123_456); first != sent-123_456 || length != 123_456 {
			t.Errorf("resumed at offset %d with %d bytes, want offset %d with 123456 bytes", first, length, sent-123_456)
		}
		if first, length := read(0); first == 0 || first+length != sent {
			t.Errorf("late reader got %d bytes from offset %d, want only the tail of the %d bytes sent", length, first, sent)
		}

		out := f.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2, Offset: sent})
		defer out.Close()
		lost, at := make(chan int64), sent
		go func() {
			ctx, stop := context.WithTimeout(context.Background(), time.Minute) //nolint:usetesting // the test waits for it
			defer stop()
			for range 100 {
				c, err := out.Next(ctx)
				if err != nil || c.OutputOffset != at {
					break
				}
				at += c.OutputLength()
			}
			lost <- at
		}()
		write(100)
		if end := <-lost; end != sent {
			t.Errorf("reader stopped at offset %d, want %d", end, sent)
		}
	})
}

func TestOutputOfFinishedJobsIsLimited(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	r := outputRegistry{maxTotalBytes: limit}
	for id := range job.ID(2 * limit / outputOverheadBytes) {
		r.getOrCreate(attemptKey{id, 1})
		r.markAttemptEnded(attemptKey{id, 1})
	}
	if r.totalBytes > limit || len(r.byAttempt) != limit/outputOverheadBytes {
		t.Errorf("retained %d outputs with %d bytes, want exactly as many as fit in the limit", len(r.byAttempt), r.totalBytes)
	}
	for _, o := range r.byAttempt {
		r.expire(o)
	}
	if r.totalBytes != 0 {
		t.Errorf("got %d bytes in use after all outputs expired, want 0", r.totalBytes)
	}
}
