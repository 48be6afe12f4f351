package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// agentKindEnv is the name of an environment variable. If the variable is set, the test binary acts
// as the agent under test instead of running tests. The variable's value is "json", "msgpack" or
// the name of a mutant (a deliberately faulty agent).
const agentKindEnv = "ORRERY_CONFORMANCE_AGENT"

func TestMain(m *testing.M) {
	if os.Getenv(agentKindEnv) != "" {
		if err := runAgent(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// runAgent runs a Go agent with the handlers that the cases require.
func runAgent() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	slots, err := strconv.Atoi(os.Getenv("ORRERY_AGENT_SLOTS"))
	if err != nil {
		return err
	}
	cfg := agent.Config{Addrs: strings.Split(os.Getenv("ORRERY_ADDR"), ","), ID: os.Getenv("ORRERY_AGENT_ID"), Slots: slots, Format: wire.JSON}
	cfg.Hooks.Stuck = func(*agent.RawJob) { os.Exit(1) }
	kind := os.Getenv(agentKindEnv)
	if kind == "msgpack" {
		cfg.Format = wire.Msgpack
	}
	m := mutants[kind]
	if m != nil {
		if err := m.installProxy(&cfg); err != nil {
			return err
		}
	}
	for {
		a, err := agent.New(cfg)
		if err != nil {
			return err
		}
		registerHandlers(a)
		registerOptionalFeatures(a)
		err = a.Run(ctx)
		if m == nil || !m.retriesAfterFatal || ctx.Err() != nil {
			return err
		}
	}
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
