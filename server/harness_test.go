package server

import (
	"context"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// The helpers in this file run nodes and agents inside the test process. Tests that kill or pause a
// node use harness_process_test.go and harness_cluster_test.go instead.

// newNode creates a node on a free loopback port. The node uses a temporary data directory unless
// cfg.Data is set.
func newNode(tb testing.TB, cfg Config) *Server {
	tb.Helper()
	if cfg.Data == "" {
		cfg.Data = tb.TempDir()
	}
	cfg.HTTP = "127.0.0.1:0"
	s, err := New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

// runNode runs s until the test ends or stop is called. It returns when the node is ready.
func runNode(tb testing.TB, s *Server) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(tb.Context())) // keep the node running while the test's other cleanup functions run
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Run(ctx); err != nil {
			tb.Errorf("node: %v", err)
		}
	}()
	stop = func() {
		cancel()
		select {
		case <-done:
		case <-time.After(testTimeout):
			tb.Fatal("the node did not stop")
		}
	}
	tb.Cleanup(stop)
	select {
	case <-s.Ready():
	case <-done:
		tb.Fatal("the node stopped before it was ready")
	case <-time.After(testTimeout):
		tb.Fatal("the node did not become ready")
	}
	return stop
}

// startNode creates a node and runs it until the test ends.
func startNode(tb testing.TB, cfg Config) *Server {
	tb.Helper()
	s := newNode(tb, cfg)
	runNode(tb, s)
	return s
}

// runAgent starts an agent that stays connected until the test ends. It returns as soon as the
// agent is ready.
func runAgent(t *testing.T, c *client.Client, url, id string, register func(a *agent.Agent)) {
	t.Helper()
	connected := make(chan struct{}, 1)
	a, err := agent.New(agent.Config{Addrs: []string{url}, ID: id, Slots: 2, Hooks: agent.Hooks{Connected: func(string) {
		select {
		case connected <- struct{}{}:
		default:
		}
	}}})
	if err != nil {
		t.Fatal(err)
	}
	register(a)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context())) // cancelled by the cleanup below
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-connected:
	case err := <-ended:
		t.Fatal(err)
	}
	// A follower may welcome the agent before it has applied the registration.
	for limit := timeoutContext(t); ; time.Sleep(10 * time.Millisecond) {
		if _, err := c.Agent(limit, id); err == nil {
			return
		} else if limit.Err() != nil {
			t.Fatal(err)
		}
	}
}
