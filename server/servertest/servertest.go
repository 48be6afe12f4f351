package servertest

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
)

// Node is a running node. The embedded client is connected to it.
type Node struct {
	*client.Client
	// URL is the node's loopback URL. Use it for client.Config.Addr, agent.Config.Addrs or
	// ORRERY_ADDR.
	URL string

	t testing.TB
}

// Start starts a node for a test. The node keeps running until the test has finished, including any
// cleanup functions registered after this call. The node's warnings and errors are written to the
// test's output. The test fails if the node cannot start or stops with an error.
func Start(t testing.TB) *Node {
	t.Helper()
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	node, err := server.New(server.Config{Data: t.TempDir(), HTTP: "127.0.0.1:0", BackupEvery: -1, Log: log})
	if err != nil {
		t.Fatalf("servertest: %v", err)
	}

	// Detach from the test's context, which is cancelled before the test's cleanup functions run.
	// Those functions may still need the node.
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("servertest: the node failed: %v", err)
		}
	})

	c, err := client.New(client.Config{
		Addr:              node.URL(),
		EnqueueTimeout:    30 * time.Second, // a test machine may be busy
		IgnoreEnvironment: true,
	})
	if err != nil {
		t.Fatalf("servertest: %v", err)
	}
	return &Node{Client: c, URL: node.URL(), t: t}
}

// Agent starts an agent that runs until the test ends. It returns as soon as the agent is
// connected. Before starting the agent, it calls the register function, which should add handlers
// and middleware.
func (n *Node) Agent(register func(*agent.Agent)) *agent.Agent {
	n.t.Helper()
	return n.AgentWith(agent.Config{}, register)
}

// AgentWith is like Agent, but takes a configuration, for example to set labels, queues or slots.
// If cfg.Addrs is empty, the agent connects to this node. If cfg.Log is nil, the agent's log is
// discarded.
func (n *Node) AgentWith(cfg agent.Config, register func(*agent.Agent)) *agent.Agent {
	n.t.Helper()
	if len(cfg.Addrs) == 0 {
		cfg.Addrs = []string{n.URL}
	}
	cfg.Log = obs.OrDiscard(cfg.Log)

	connected := make(chan struct{}, 1)
	onConnected := cfg.Hooks.Connected
	cfg.Hooks.Connected = func(addr string) {
		chanutil.Notify(connected)
		if onConnected != nil {
			onConnected(addr)
		}
	}
	cfg.IgnoreEnvironment = true

	a, err := agent.New(cfg)
	if err != nil {
		n.t.Fatalf("servertest: %v", err)
	}
	register(a)

	ended := make(chan error, 1)
	go func() { ended <- a.Run(context.WithoutCancel(n.t.Context())) }()
	n.t.Cleanup(func() {
		_ = a.Close()
		if err := <-ended; err != nil {
			n.t.Errorf("servertest: the agent failed: %v", err)
		}
	})

	select {
	case <-connected:
	case err := <-ended:
		ended <- err // for the cleanup function
		n.t.Fatalf("servertest: the agent stopped before it connected: %v", err)
	case <-time.After(time.Minute):
		n.t.Fatal("servertest: the agent did not connect within a minute")
	}
	return a
}
