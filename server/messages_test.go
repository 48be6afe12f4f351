package server

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestAgentMessagesReachListeners sends messages to an agent, which publishes a reply to each one.
// A client that subscribes to the agent's messages must receive the replies.
func TestAgentMessagesReachListeners(t *testing.T) {
	t.Parallel()
	s := startNode(t, Config{})
	c, err := client.New(client.Config{Addrs: []string{s.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	runAgent(t, c, s.URL(), "a", func(a *agent.Agent) {
		a.OnMessage(func(_ context.Context, m agent.Message) {
			if err := a.Publish(m.Topic, strings.ToUpper(string(m.Bytes)+string(m.Data))); err != nil {
				t.Error(err)
			}
		})
	})
	runAgent(t, c, s.URL(), "deaf", func(*agent.Agent) {})

	// The subscription starts asynchronously. Keep sending messages until one arrives, which proves
	// that the subscription is active.
	received := make(chan api.AgentMessage)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		defer close(received)
		for m, err := range c.Messages(ctx, "a") {
			if err != nil {
				return
			}
			received <- m
		}
	}()
	for started := false; !started; {
		if err := c.SendMessage(ctx, "a", "", "begin"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-received:
			started = true
		default:
		}
	}
	if err := errors.Join(c.SendMessage(ctx, "a", "one", []byte("raw")), c.SendMessage(ctx, "a", "two", map[string]int{"n": 1})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`one "RAW"`, `two "{\"N\":1}"`} {
		m := <-received
		for m.Topic == "" {
			m = <-received
		}
		if got := m.Topic + " " + string(m.Data); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for agent, code := range map[string]string{"deaf": "messages_not_supported", "nobody": "agent_not_found"} {
		if e, ok := errors.AsType[*client.Error](c.SendMessage(ctx, agent, "", 1)); !ok || e.Code != code {
			t.Errorf("message to %s: got unexpected error %v", agent, e)
		}
	}
}
