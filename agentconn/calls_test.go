package agentconn

import (
	"errors"
	"testing"

	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestUnreadRepliesAreLimited(t *testing.T) {
	t.Parallel()
	const size = 100 << 10
	s, _ := newDetachedSession(wire.Msgpack)
	h := s.hub
	h.cfg.Memory, h.sessionsByAgent["a"], s.welcomeSent = memory.NewSemaphore(size), s, true
	call := func(m wire.Message, want error) *ActiveCall {
		t.Helper()
		c, err := h.Call(t.Context(), "a", wire.Call{Type: "t"})
		if err != nil {
			t.Fatal(err)
		}
		if m.Reply != nil {
			m.Reply.CallID = c.id
		} else {
			m.Chunk.CallID = c.id
		}
		s.handleCallMessage(&m)
		if _, err := c.Next(t.Context()); !errors.Is(err, want) {
			t.Errorf("call %d: got %v, want %v", c.id, err, want)
		}
		return c
	}
	reply := func(n int) wire.Message {
		return wire.Message{Reply: &wire.Reply{Outcome: "completed", ResultBytes: make([]byte, n)}}
	}
	first := call(reply(size), nil) // this reply counts against the budget until first.Next or first.Close is called
	call(reply(size), errNoReplyMemory).Close("")
	call(reply(100), nil).Close("")
	call(wire.Message{Chunk: &wire.Chunk{Bytes: make([]byte, size)}}, errNoReplyMemory).Close("")
	first.Close("")
	call(reply(size), nil).Close("")
	if h.cfg.Memory.Used() != 0 {
		t.Errorf("%d bytes were not released", h.cfg.Memory.Used())
	}
}

func TestAgentCannotReplyWithNodeErrorKinds(t *testing.T) {
	t.Parallel()
	s, _ := newDetachedSession(wire.Msgpack)
	s.hub.sessionsByAgent["a"], s.welcomeSent = s, true
	for sent, want := range map[string]string{
		"agent_busy":          "handler_agent_busy",
		"agent_gone":          "handler_agent_gone",
		"agent_not_connected": "handler_agent_not_connected",
		"too_many_streams":    "handler_too_many_streams",
		"draining":            "draining",
		"smtp":                "smtp",
	} {
		c, err := s.hub.Call(t.Context(), "a", wire.Call{Type: "t"})
		if err != nil {
			t.Fatal(err)
		}
		s.handleCallMessage(&wire.Message{Reply: &wire.Reply{CallID: c.id, Outcome: "failed", Error: &wire.Failure{Kind: sent}}})
		if m, err := c.Next(t.Context()); err != nil || m.Reply.Error.Kind != want {
			t.Errorf("kind %q: got %+v, %v, want %q", sent, m.Reply.Error, err, want)
		}
		c.Close("")
	}
}
