package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// registerOptionalFeatures adds the handlers and middleware without which some cases are skipped.
func registerOptionalFeatures(a *agent.Agent) {
	agent.Handle(a, "conformance.steps", runSteps)
	agent.Handle(a, "conformance.middleware", func(context.Context, *agent.Job[any]) (string, error) { return "handler", nil })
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

type stepSpec struct {
	Name, Signal, Fail string
	Value              any
	MS                 int
}

func runSteps(ctx context.Context, j *agent.Job[struct{ Steps []stepSpec }]) ([]any, error) {
	var outcomes []any
	for _, step := range j.Args.Steps {
		outcome, err := step.run(ctx)
		switch {
		case errors.Is(err, agent.ErrNoSignal):
			outcome = "no signal"
		case errors.As(err, new(*agent.StepError)):
			outcome = "failed"
		case err != nil:
			return nil, err
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes, nil
}

func (s stepSpec) run(ctx context.Context) (any, error) {
	d := time.Duration(s.MS) * time.Millisecond
	switch {
	case s.Signal != "" && d > 0:
		return agent.WaitForTimeout(ctx, s.Name, s.Signal, d)
	case s.Signal != "":
		return agent.WaitFor(ctx, s.Name, s.Signal)
	case d > 0:
		return nil, agent.Sleep(ctx, s.Name, d)
	case s.Fail != "":
		return agent.TryStep(ctx, s.Name, func(context.Context) (any, error) { return nil, errors.New(s.Fail) })
	}
	return agent.Step(ctx, s.Name, func(context.Context) (any, error) { return s.Value, nil })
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
