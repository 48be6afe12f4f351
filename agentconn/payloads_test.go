package agentconn

import (
	"testing"

	"github.com/orrery-io/orrery/job"
	"github.com/orrery-io/orrery/wire"
)

func TestQueuedPayloadsAreLimitedAcrossAgents(t *testing.T) {
	t.Parallel()
	const size = 2 * freePayloadBytes
	a, _ := unwired(wire.Msgpack)
	b, _ := unwired(wire.Msgpack)
	h := a.hub
	h.cfg.PayloadBytes = size
	b.hub, a.welcomed, b.welcomed = h, true, true
	h.byAgent["a"], h.byAgent["b"] = a, b
	call := func(agent job.Key, payload []byte, accepted bool) {
		t.Helper()
		if _, err := h.Call(agent, wire.Call{Type: "t", PayloadBytes: payload, Forget: true}); (err == nil) != accepted {
			t.Errorf("%d bytes for %s: got %v, want accepted=%v", len(payload), agent, err, accepted)
		}
	}
	shared := make([]byte, size)
	call("a", shared, true)
	call("b", make([]byte, size), false)
	call("b", make([]byte, freePayloadBytes), true)
	call("b", shared, true)
	a.hangUp()
	b.take()
	call("b", make([]byte, size), false) // still being written
	b.take()
	call("b", make([]byte, size), true)
}
