package simulation

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// A script is a handler that a checked scenario defines for one job.
type script func(context.Context, *agent.Job[string]) error

var (
	// scriptTask runs the script that its payload names.
	scriptTask = task.Definition[string, any]{Type: "script"}
	// namedTask and namedBulkTask are like newTask and newBulkTask, for the children of a script.
	namedTask     = task.Definition[string, int]{Type: "task"}
	namedBulkTask = task.Definition[string, int]{Type: "task", Queue: "bulk"}
)

func (s *scenarioRun) handleScripts(a *agent.Agent) {
	agent.Handle(a, scriptTask.Type, func(ctx context.Context, j *agent.Job[string]) (any, error) {
		run, _ := s.scripts.Load(j.Args)
		return nil, run.(script)(ctx, j)
	})
}

// addScript returns the payload with which scriptTask calls run.
func (s *scenarioRun) addScript(run script) string {
	s.scriptCount++
	name := fmt.Sprint("script-", s.scriptCount)
	s.scripts.Store(name, run)
	return name
}

func (s *scenarioRun) submitScript(run script, options ...jsonObject) resource {
	s.t.Helper()
	return s.submit(jsonObject{"type": scriptTask.Type, "payload": s.addScript(run)}, options...)
}

// submitChildren submits a job that waits for the given scripts in the step "children".
func (s *scenarioRun) submitChildren(options jsonObject, children ...script) resource {
	s.t.Helper()
	var payloads []string
	for _, child := range children {
		payloads = append(payloads, s.addScript(child))
	}
	return s.submitScript(func(ctx context.Context, _ *agent.Job[string]) error {
		_, err := agent.Map(ctx, "children", scriptTask.Each(payloads))
		return err
	}, options)
}

// An action is a part of a script.
type action func(context.Context) error

// sequence returns an action that runs the given ones until one fails.
func sequence(actions ...action) action {
	return func(ctx context.Context) error {
		for _, act := range actions {
			if err := act(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

func scriptOf(actions ...action) script {
	return func(ctx context.Context, _ *agent.Job[string]) error { return sequence(actions...)(ctx) }
}

// inParallel returns an action that runs the given ones concurrently, and returns the first error.
func inParallel(actions ...action) action {
	return func(ctx context.Context) error {
		var group errgroup.Group
		for _, act := range actions {
			group.Go(func() error { return act(ctx) })
		}
		return group.Wait()
	}
}

// ignoringError returns an action that catches the error of act.
func ignoringError(act action) action {
	return func(ctx context.Context) error {
		_ = act(ctx) // if the attempt is ending, the next step ends it too
		return nil
	}
}

// functionStep returns a step whose function takes the given time, unless it is cancelled.
func functionStep(name string, d time.Duration, options ...agent.RetryOption) action {
	return func(ctx context.Context) error {
		_, err := agent.Step(ctx, name, func(ctx context.Context) (int, error) {
			select {
			case <-time.After(d):
				return 1, nil
			case <-ctx.Done():
				return 0, context.Cause(ctx)
			}
		}, options...)
		return err
	}
}

// failingStep is the step "fail".
func failingStep(ctx context.Context) error {
	_, err := agent.Step(ctx, "fail", func(context.Context) (int, error) { return 0, agent.Permanent(errPlanned) })
	return err
}

// awaitGo is the step "wait", which waits for the signal "go".
func awaitGo(ctx context.Context) error {
	_, err := agent.WaitFor(ctx, "wait", "go")
	return err
}

func childStep[Out any](name string, child task.Child[Out]) action {
	return func(ctx context.Context) error {
		_, err := agent.Invoke(ctx, name, child)
		return err
	}
}

// blockFor returns an action that ignores a cancellation for the given time.
func blockFor(d time.Duration) action {
	return func(ctx context.Context) error {
		time.Sleep(d)
		return context.Cause(ctx)
	}
}
