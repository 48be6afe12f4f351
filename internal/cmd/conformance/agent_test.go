package main

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// agentConfig returns the configuration that the environment of the agent under test specifies.
func agentConfig(env []string, format wire.Format) agent.Config {
	cfg := agent.Config{Format: format}
	for _, entry := range env {
		switch name, value, _ := strings.Cut(entry, "="); name {
		case "ORRERY_ADDR":
			cfg.Addrs = strings.Split(value, ",")
		case "ORRERY_AGENT_ID":
			cfg.ID = value
		case "ORRERY_AGENT_SLOTS":
			cfg.Slots, _ = strconv.Atoi(value)
		case "ORRERY_AGENT_GPUS":
			cfg.Resources = []agent.Resource{{Name: "gpu", Units: 4, IDs: strings.Split(value, ",")}}
		}
	}
	return cfg
}

// newAgent returns a Go agent with the handlers that the cases require. The handler that ignores
// cancellation runs for as long as alive returns true.
func newAgent(cfg agent.Config, alive func() bool) (*agent.Agent, error) {
	cfg.Versions, cfg.Pinned = map[string]string{"conformance.pinned": "1"}, []string{"conformance.pinned"}
	a, err := agent.New(cfg)
	if err != nil {
		return nil, err
	}
	registerHandlers(a)
	registerOptionalFeatures(a)
	agent.Handle(a, blockingJobType, func(_ context.Context, j *agent.Job[blockArgs]) (any, error) { return nil, block(j.Args, alive) })
	return a, nil
}

func registerHandlers(a *agent.Agent) {
	agent.Handle(a, "conformance.hostile", useHostileValue)
	agent.Handle(a, "conformance.echo", func(_ context.Context, j *agent.Job[json.RawMessage]) (json.RawMessage, error) {
		return j.Args, nil
	})
	type failure struct {
		Kind, Message string
		Permanent     bool
	}
	agent.Handle(a, "conformance.fail", func(_ context.Context, j *agent.Job[failure]) (any, error) {
		err := error(&agent.Error{Kind: j.Args.Kind, Message: j.Args.Message})
		if j.Args.Permanent {
			err = agent.Permanent(err)
		}
		return nil, err
	})
	type args struct {
		MS      int
		Lines   int
		Percent float64
		Data    string
		Parts   int
		Until   string
	}
	sleep := func(ctx context.Context, ms int) error {
		select {
		case <-time.After(time.Duration(ms) * time.Millisecond):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	agent.Handle(a, "conformance.sleep", func(ctx context.Context, j *agent.Job[args]) (any, error) {
		err := sleep(ctx, j.Args.MS)
		for ; err == nil && j.Args.Until != ""; err = sleep(ctx, 20) {
			if _, missing := os.Stat(j.Args.Until); missing == nil {
				break
			}
		}
		return nil, err
	})
	agent.Handle(a, "conformance.sum", func(_ context.Context, j *agent.Job[args]) (sum int, _ error) {
		for n, err := range agent.InputValues[int](j.RawJob) {
			if err != nil {
				return 0, err
			}
			sum += n
		}
		return sum, nil
	})
	agent.Handle(a, "conformance.log", func(_ context.Context, j *agent.Job[args]) (any, error) {
		for i := range j.Args.Lines {
			j.Logf("line %d", i+1)
		}
		return nil, nil
	})
	agent.Handle(a, "conformance.progress", func(ctx context.Context, j *agent.Job[args]) (any, error) {
		j.Progress(j.Args.Percent, "")
		return nil, sleep(ctx, j.Args.MS)
	})
	agent.Handle(a, "conformance.checkpoint", func(ctx context.Context, j *agent.Job[args]) (any, error) {
		if j.Args.Data != "" {
			if err := j.Checkpoint(ctx, []byte(j.Args.Data)); err != nil {
				return nil, err
			}
		}
		if j.LastCheckpoint == nil {
			return nil, nil
		}
		return string(j.LastCheckpoint), nil
	})
	agent.Handle(a, "conformance.snooze", func(_ context.Context, j *agent.Job[args]) (any, error) {
		return nil, agent.Snooze(time.Duration(j.Args.MS) * time.Millisecond)
	})
	agent.Handle(a, "conformance.send", func(_ context.Context, j *agent.Job[args]) (any, error) {
		for i := range j.Args.Parts {
			if err := j.Send(i + 1); err != nil {
				return nil, err
			}
		}
		return nil, nil
	})
}
