package agenttest_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// effects lists the steps whose functions have run.
type effects []string

func (e *effects) step(ctx context.Context, name string) error {
	_, err := agent.Step(ctx, name, func(context.Context) (any, error) {
		*e = append(*e, name)
		return nil, nil
	})
	return err
}

// server is a child that holds a resource for a day. Its payload is the duration of its cleanup.
var server = task.Definition[time.Duration, any]{Type: "server"}

func (e *effects) registerServer(a *agent.Agent) {
	agent.Handle(a, server, func(ctx context.Context, j *agent.Job[time.Duration]) (any, error) {
		if err := cmp.Or(agent.AllowCleanup(ctx, time.Hour), e.step(ctx, "create")); err != nil {
			return nil, err
		}
		err := agent.Sleep(ctx, "use", 24*time.Hour)
		if !errors.Is(err, agent.ErrCancelled) {
			return nil, err
		}
		ctx = agent.Shield(ctx)
		return nil, cmp.Or(e.step(ctx, "stop"), agent.Sleep(ctx, "drain", j.Args), e.step(ctx, "delete"), err)
	})
}

func TestCancelledChildCleansUpAfterItsParent(t *testing.T) {
	child := server.With(time.Minute)
	invoke := func(ctx context.Context) error {
		_, err := agent.Invoke(ctx, "child", child)
		return err
	}
	tests := []struct {
		name   string
		job    agenttest.Job
		parent func(context.Context, *effects) error
		want   string
	}{
		{"parent is cancelled", agenttest.Job{CancelAfter: time.Second}, func(ctx context.Context, _ *effects) error {
			return invoke(ctx)
		}, "cancelled: create stop delete"},
		{"parent cleans up", agenttest.Job{CancelAfter: time.Second}, func(ctx context.Context, e *effects) error {
			return cmp.Or(agent.AllowCleanup(ctx, time.Hour), invoke(ctx), e.step(ctx, "next"))
		}, "cancelled: create next stop delete"},
		{"child loses a race", agenttest.Job{}, func(ctx context.Context, e *effects) error {
			_, err := agent.Race(ctx, "race", agent.Branches{"child": agent.Child(child, nil), "due": agent.Timer(time.Second)})
			return cmp.Or(err, e.step(ctx, "next"))
		}, "completed: create next stop delete"},
		{"step times out", agenttest.Job{}, func(ctx context.Context, _ *effects) error {
			_, err := agent.Invoke(ctx, "child", child, agent.StepTimeout(time.Second))
			return err
		}, "failed: create stop delete"},
		{"cleanup times out", agenttest.Job{CancelAfter: time.Second}, func(ctx context.Context, _ *effects) error {
			_, err := agent.Invoke(ctx, "child", server.With(time.Hour))
			return err
		}, "cancelled: create stop"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var e effects
				tt.job.Children = e.registerServer
				o := agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (any, error) { return nil, tt.parent(ctx, &e) }, tt.job)
				if got := o.State + ": " + strings.Join(e, " "); got != tt.want || o.Elapsed != time.Second {
					t.Errorf("got %q after %s, want %q after 1s", got, o.Elapsed, tt.want)
				}
			})
		})
	}
}

func TestChildOfSuspendedJobIsNotCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e effects
		o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[any]) (any, error) {
			if j.Parent == 0 {
				return agent.Invoke(ctx, "child", task.Definition[any, any]{Type: j.Type}.With(nil))
			}
			_ = agent.AllowCleanup(ctx, time.Hour)
			_, err := agent.WaitFor(ctx, "forever", "never")
			return nil, cmp.Or(e.step(ctx, "delete"), err)
		}, agenttest.Job{})
		if o.State != "suspended" || len(e) > 0 {
			t.Errorf("got state %q and the steps %v, want a suspended job and no cleanup", o.State, e)
		}
	})
}

func TestCancelledCompensationOutranksOriginalError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := func(context.Context) (any, error) {
			return nil, agent.RetryAfter(errors.New("unavailable"), time.Minute)
		}
		o := agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (any, error) {
			_ = agent.AllowCleanup(ctx, time.Hour)
			_, err := agent.Step(ctx, "ship", fail, agent.MaxAttempts(1))
			_, _ = agent.Step(ctx, "refund", fail)
			return nil, err
		}, agenttest.Job{CancelAfter: time.Second})
		if f := o.Failure; o.State != "failed" || f.Kind != "cleanup_skipped" || f.Step != "refund" {
			t.Errorf("got state %q and failure %+v, want the skipped refund", o.State, f)
		}
	})
}

func TestSignalWinsTieWithTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			return agent.Race(ctx, "race", agent.Branches{"due": agent.Timer(time.Hour), "stop": agent.Signal("stop", nil)})
		}, agenttest.Job{Signals: map[string][]any{"stop": {agenttest.After(time.Hour, nil)}}})
		if winner, err := agenttest.Result[string](o); winner != "stop" {
			t.Errorf("got %q, %v; want the signal to win", winner, err)
		}
	})
}
