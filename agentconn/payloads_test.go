package agentconn

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestBroadcastWaitsForSlowAgents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		payload := make([]byte, 2*memory.FreeBytes)
		a, _ := newDetachedSession(wire.Msgpack)
		b, _ := newDetachedSession(wire.Msgpack)
		h := a.hub
		h.cfg.Memory = memory.NewSemaphore(int64(len(payload)))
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
