package stepstest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// stepSpec is one step in the job's payload. The fields that are set select its kind; see the run method.
type stepSpec struct {
	Name, Signal, Fail string
	Value              any
	MS                 int
	Abort              string
	Invoke, Detach     *childSpec
	Map, Race          []childSpec
	Repeat             *int
	Settled, Catch     bool
	TimeoutMillis      int `json:"timeout_ms"`
}

type childSpec struct {
	Type, Queue, Workflow string
	Payload, Input        any
	MaxAttempts           int `json:"max_attempts"`
}

func (c childSpec) child() task.Child[any] {
	if c.Workflow != "" {
		return agent.Workflow[any](c.Workflow, c.Input)
	}
	return task.Definition[any, any]{Type: c.Type, Queue: c.Queue, MaxAttempts: c.MaxAttempts}.With(c.Payload)
}

func (s stepSpec) children() []task.Child[any] {
	children := sliceutil.Map(slices.Concat(s.Map, s.Race), childSpec.child)
	return slices.Repeat(children, *cmp.Or(s.Repeat, new(1)))
}

func (s stepSpec) options() []agent.StepOption {
	if s.TimeoutMillis == 0 {
		return nil
	}
	return []agent.StepOption{agent.StepTimeout(time.Duration(s.TimeoutMillis) * time.Millisecond)}
}

func (s stepSpec) mapSettled(ctx context.Context) ([]any, error) {
	settled, err := agent.MapSettled(ctx, s.Name, s.children(), s.options()...)
	outcomes := make([]any, len(settled))
	for i, child := range settled {
		outcomes[i] = child.Value
		if child.Err != nil {
			outcomes[i] = "failed"
		}
	}
	return outcomes, err
}

func (s stepSpec) race(ctx context.Context) (value any, err error) {
	branches := agent.Branches{}
	for i, child := range s.children() {
		branches[fmt.Sprintf("%06d", i)] = agent.Child(child, &value)
	}
	_, err = agent.Race(ctx, s.Name, branches)
	return value, err
}

// Run is a handler that runs the steps in its payload and returns their outcomes.
func Run(ctx context.Context, j *agent.Job[struct{ Steps []stepSpec }]) ([]any, error) {
	outcomes := []any{}
	for _, step := range j.Args.Steps {
		outcome, err := step.run(ctx)
		switch {
		case errors.Is(err, agent.ErrNoSignal):
			outcome = "no signal"
		case errors.As(err, new(*agent.StepError)), step.Catch && errors.As(err, new(*agent.ChildError)):
			outcome = "failed"
		case err != nil:
			return nil, err
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes, nil
}

func (s stepSpec) run(ctx context.Context) (any, error) {
	duration := time.Duration(s.MS) * time.Millisecond
	switch {
	case s.Invoke != nil:
		return agent.Invoke(ctx, s.Name, s.Invoke.child(), s.options()...)
	case s.Map != nil && s.Settled:
		return s.mapSettled(ctx)
	case s.Map != nil:
		return agent.Map(ctx, s.Name, s.children(), s.options()...)
	case s.Race != nil:
		return s.race(ctx)
	case s.Detach != nil:
		_, err := agent.Detach(ctx, s.Name, s.Detach.child())
		return "detached", err
	case s.Abort != "":
		return nil, agent.Permanent(errors.New(s.Abort))
	case s.Signal != "" && duration > 0:
		return agent.WaitForTimeout(ctx, s.Name, s.Signal, duration)
	case s.Signal != "":
		return agent.WaitFor(ctx, s.Name, s.Signal)
	case duration > 0:
		return nil, agent.Sleep(ctx, s.Name, duration)
	case s.Fail != "":
		return agent.Step(ctx, s.Name, func(context.Context) (any, error) { return nil, errors.New(s.Fail) })
	}
	return agent.Step(ctx, s.Name, func(context.Context) (any, error) { return s.Value, nil })
}
