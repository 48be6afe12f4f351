package agentconn

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestQueuedPayloadsAreLimitedAcrossAgents(t *testing.T) {
	t.Parallel()
	const size = 2 * maxUnbudgetedPayloadBytes
	a, _ := newDetachedSession(wire.Msgpack)
	b, _ := newDetachedSession(wire.Msgpack)
	h := a.hub
	h.cfg.MaxQueuedPayloadBytes = size
	b.hub, a.welcomeSent, b.welcomeSent = h, true, true
	h.sessionsByAgent["a"], h.sessionsByAgent["b"] = a, b
	call := func(agent model.Key, payload []byte, accepted bool) {
		t.Helper()
		if _, err := h.Call(t.Context(), agent, wire.Call{Type: "t", PayloadBytes: payload, FireAndForget: true}); (err == nil) != accepted {
			t.Errorf("%d bytes for %s: got %v, want accepted=%v", len(payload), agent, err, accepted)
		}
	}
	shared := make([]byte, size)
	call("a", shared, true)
	call("b", make([]byte, size), false)
	call("b", make([]byte, maxUnbudgetedPayloadBytes), true)
	call("b", shared, true)
	a.failOpenCalls()
	b.takeSendQueue()
	call("b", make([]byte, size), false) // rejected, because the shared payload is still being written and occupies the whole budget
	b.takeSendQueue()
	call("b", make([]byte, size), true)
}

func TestBroadcastWaitsForSlowAgents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		payload := make([]byte, 2*maxUnbudgetedPayloadBytes)
		a, _ := newDetachedSession(wire.Msgpack)
		b, _ := newDetachedSession(wire.Msgpack)
		h := a.hub
		h.payloadBudget.encodedCopyMemory = memory.NewPool("copies", int64(len(payload)))
		b.hub, a.welcomeSent, b.welcomeSent = h, true, true
		h.sessionsByAgent["a"], h.sessionsByAgent["b"] = a, b
		call := func(agent model.Key) error {
			_, err := h.Call(t.Context(), agent, wire.Call{Type: "t", PayloadBytes: payload, FireAndForget: true})
			return err
		}
		if call("absent") == nil || call("a") != nil {
			t.Fatal("want the call to fail for the absent agent and to succeed for the connected agent")
		}
		second := make(chan error, 1)
		go func() { second <- call("b") }()
		if synctest.Wait(); len(second) > 0 {
			t.Fatal("the second copy was queued before the first was written")
		}
		a.takeSendQueue()
		a.takeSendQueue()
		if err := <-second; err != nil {
			t.Error(err)
		}
	})
}

func TestFrameAndPayloadMemoryIsSharedAmongNamespaces(t *testing.T) {
	t.Parallel()
	const size = largeFrameCopies * wire.MaxFrameSize
	h := New(Config{InboundMemory: memory.NewPool("in", 2*size), MaxQueuedPayloadBytes: 2 * size, HasSeveralNamespaces: func() bool { return true }})
	noWait, cancel := context.WithCancel(t.Context())
	cancel()
	for i, namespace := range []string{"a", "a", "b"} {
		s := &session{hub: h, sessionRequestInfo: sessionRequestInfo{namespace: namespace}}
		frameErr := s.reserveLargeFrame(noWait)
		_, payloadErr := h.reserveEncodedCopy(noWait, namespace, make([]byte, size), nil)
		if want := i != 1; (frameErr == nil) != want || (payloadErr == nil) != want {
			t.Errorf("reservation %d: got %v and %v, want accepted=%v", i, frameErr, payloadErr, want)
		}
	}
}
