package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/stepstest"
)

// registerOptionalFeatures adds the handlers and middleware without which some cases are skipped.
func registerOptionalFeatures(a *agent.Agent) {
	agent.Handle(a, "conformance.steps", stepstest.Run)
	agent.Handle(a, "conformance.stream", runStreamActions)
	agent.Handle(a, "conformance.pinned", stepstest.Run)
	agent.Handle(a, "conformance.middleware", func(context.Context, *agent.Job[any]) (string, error) { return "handler", nil })
	declaring := task.Definition[any, any]{Type: "conformance.declared", MaxAttempts: 1, Timeout: 30 * time.Second}
	agent.Handle(a, declaring, func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
	agent.Handle(a, "conformance.units", func(_ context.Context, j *agent.Job[any]) (string, error) {
		return cmp.Or(strings.Join(j.Resources["gpu"], ","), "none"), nil
	})
	agent.Handle(a, "conformance.partial", func(ctx context.Context, j *agent.Job[struct{ Step bool }]) (string, error) {
		work := func(ctx context.Context) (string, error) {
			<-ctx.Done()
			return "partial", nil
		}
		if j.Args.Step {
			return agent.Step(ctx, "import", work)
		}
		return work(ctx)
	})
	a.Use(wrapResult("outer"), wrapResult("inner"))
	agent.HandleTwin(a, func(_ context.Context, desired map[string]any) (map[string]any, error) {
		if message, ok := desired["fail"].(string); ok {
			return nil, errors.New(message)
		}
		return desired, nil
	})
}

type blockArgs struct{ Activity, Until string }

func block(args blockArgs, alive func() bool) error {
	for alive() {
		if _, err := os.Stat(args.Until); err == nil {
			return nil
		}
		f, err := os.OpenFile(args.Activity, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		_, err = f.WriteString(".")
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

func wrapResult(name string) agent.Middleware {
	return func(next agent.HandlerFunc) agent.HandlerFunc {
		return func(ctx context.Context, j *agent.RawJob) (any, error) {
			out, err := next(ctx, j)
			if j.Type == "conformance.middleware" {
				out = fmt.Sprintf("%s(%s)", name, out)
			}
			return out, err
		}
	}
}
