//go:build long

package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestMain runs the test binary as the agent under test if its only argument is "agent".
func TestMain(m *testing.M) {
	if !slices.Equal(os.Args[1:], []string{"agent"}) {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	cfg := agentConfig(os.Environ(), wire.JSON)
	cfg.Hooks.Stuck = func(*agent.RawJob) { os.Exit(1) }
	a, err := newAgent(cfg, func() bool { return true })
	if err == nil {
		err = a.Run(ctx)
	}
	if err != nil {
		panic(err)
	}
}

// TestGoAgentProcess runs the cases in real time, with real signals.
func TestGoAgentProcess(t *testing.T) {
	cfg := Config{AgentCommand: []string{os.Args[0], "agent"}, OnResult: func(r Result) { requirePass(t, r) }}
	if err := Run(t.Context(), cfg, allCases(t)); err != nil {
		t.Error(err)
	}
}
