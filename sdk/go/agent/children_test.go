package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/task"
)

var (
	// factorial invokes itself, fails for -1, and waits forever for -2.
	factorial = task.Definition[int, int]{Type: "factorial", Timeout: time.Minute}
	echoBytes = task.Definition[[]byte, []byte]{Type: "bytes"}
	describe  = task.Definition[any, string]{Type: "describe", Queue: "gpu", Timeout: time.Hour}
)

func registerChildren(a *agent.Agent) {
	agent.Handle(a, factorial, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		switch j.Args {
		case -2:
			_, err := agent.WaitFor(ctx, "forever", "never")
			return 0, err
		case -1:
			time.Sleep(time.Second)
			return 0, errors.New("negative")
		case 0:
			return 1, agent.Sleep(ctx, "nap", 24*time.Hour)
		}
		n, err := agent.Invoke(ctx, "rest", factorial.With(j.Args-1))
		return n * j.Args, err
	})
	agent.Handle(a, echoBytes, func(_ context.Context, j *agent.Job[[]byte]) ([]byte, error) { return j.Args, nil })
	agent.Handle(a, describe, func(_ context.Context, j *agent.Job[any]) (string, error) {
		return fmt.Sprintf("%v %d %s %s", j.Args, j.Parent, j.Queue, j.Timeout), nil
	})
}

func TestChildSteps(t *testing.T) {
	t.Parallel()
	numbers := func(n ...int) []task.Child[int] { return factorial.Each(n) }
	for want, parent := range map[string]func(context.Context) (any, error){
		`completed "x 1 gpu 1h0m0s"`: func(ctx context.Context) (any, error) { return agent.Invoke(ctx, "s", describe.With("x")) },
		`completed "y 1 default 0s"`: func(ctx context.Context) (any, error) {
			return agent.Invoke(ctx, "s", agent.Workflow[string]("describe", "y"))
		},
		"completed [6,1,24]": func(ctx context.Context) (any, error) { return agent.Map(ctx, "s", numbers(3, 0, 4)) },
		"completed []":       func(ctx context.Context) (any, error) { return agent.Map(ctx, "s", numbers()) },
		"completed 120": func(ctx context.Context) (any, error) {
			var n int
			_, err := agent.Race(ctx, "s", agent.Branches{"a": agent.Child(factorial.With(-1), &n), "b": agent.Child(factorial.With(-2), nil), "c": agent.Child(factorial.With(5), &n)})
			return n, err
		},
		"completed 2": func(ctx context.Context) (any, error) { return agent.Detach(ctx, "s", factorial.With(-1)) },
		"completed true": func(ctx context.Context) (any, error) { // several pages, by count and by size
			inputs := append(slices.Repeat([][]byte{{255}}, 501), make([]byte, job.MaxPayloadBytes), make([]byte, job.MaxPayloadBytes))
			results, err := agent.Map(ctx, "s", echoBytes.Each(inputs))
			return slices.EqualFunc(results, inputs, slices.Equal), err
		},
		`job 2 failed: negative} {6 <nil>}]`: func(ctx context.Context) (any, error) {
			settled, err := agent.MapSettled(ctx, "s", numbers(-1, 3))
			return fmt.Sprint(settled), err
		},
		`child_failed: step "s": child job 3 failed: negative`: func(ctx context.Context) (any, error) {
			return agent.Map(ctx, "s", numbers(0, -1, -1))
		},
		`child_failed: step "s": the step timed out`: func(ctx context.Context) (any, error) {
			return agent.MapSettled(ctx, "s", numbers(0, -2), agent.StepTimeout(time.Hour))
		},
		"suspended":                 func(ctx context.Context) (any, error) { return agent.Map(ctx, "s", numbers(0, -2)) },
		"has no branches":           func(ctx context.Context) (any, error) { return agent.Race(ctx, "s", nil) },
		"child 0 cannot be encoded": func(ctx context.Context) (any, error) { return agent.Invoke(ctx, "s", describe.With("\xff")) },
		"child 0 is too large": func(ctx context.Context) (any, error) {
			return agent.Invoke(ctx, "s", echoBytes.With(make([]byte, 2<<20)))
		},
		"declare it as []byte": func(ctx context.Context) (any, error) {
			return agent.Invoke(ctx, "s", task.Definition[int, string]{Type: "bytes"}.With(1))
		},
		`no handler for the type "absent"`: func(ctx context.Context) (any, error) {
			return agent.Invoke(ctx, "s", agent.Workflow[int]("absent", nil))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (any, error) { return parent(ctx) }, agenttest.Job{Children: registerChildren})
			got := o.State + " " + string(o.Result)
			if f := o.Failure; f != nil && f.Permanent {
				got = f.Kind + ": " + f.Message
			}
			if !strings.Contains(got, want) {
				t.Errorf("got %s (%+v), want %s", got, o.Failure, want)
			}
		})
	}
}

func TestChildErrorCancelsSiblings(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{Children: registerChildren}, func(ctx context.Context) error {
		var g sync.WaitGroup
		group, cancel := context.WithCancelCause(ctx) // as errgroup does
		g.Go(func() { _, err := agent.Invoke(group, "fails", factorial.With(-1)); cancel(err) })
		g.Go(func() { _, err := agent.Invoke(group, "waits", factorial.With(-2)); cancel(err) })
		g.Go(func() {
			_, err := agent.Step(group, "runs", func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
			cancel(err)
		})
		g.Wait()
		if err := context.Cause(group); !errors.As(err, new(*agent.ChildError)) {
			return err
		}
		_, _ = agent.Invoke(group, "too late", factorial.With(0))
		return constantStep(ctx, "refund", 1)
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.State != "completed" || !slices.Equal(slices.Sorted(slices.Values(o.Steps)), []string{"fails", "refund", "runs", "too late", "waits"}) || len(o.Children) != 2 {
			t.Errorf("got %+v, %+v; want two children, the failure, the cancellations and the refund", o, o.Failure)
		}
	})
}

func TestChildStopsWithTheTestedJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		at := agenttest.Start(t, func(ctx context.Context, j *agent.Job[any]) (any, error) {
			j.Logf("job %d", j.ID)
			if j.Parent == 0 {
				return agent.Invoke(ctx, "s", task.Definition[any, any]{Type: j.Type}.With(nil))
			}
			j.Logf("waiting")
			<-ctx.Done()
			return nil, ctx.Err()
		}, agenttest.Job{})
		time.Sleep(3 * time.Second)
		at.Cancel("")
		if o := at.Wait(); o.State != "cancelled" || len(o.Logs) != 1 || time.Since(start) > 4*time.Second {
			t.Errorf("got %+v after %s, want a prompt cancellation with only the parent's log", o, time.Since(start))
		}
	})
}

func TestHandleRejectsTasksThatCannotRun(t *testing.T) {
	for want, d := range map[string]task.Definition[int, int]{
		"receives a list": {Type: "t", Collect: &api.CollectPolicy{Wait: time.Second}},
		`the queue "a b"`: {Type: "t", Queue: "a b"},
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %q", got)
				}
			}()
			agent.Handle(new(agent.Agent), d, func(context.Context, *agent.Job[int]) (int, error) { return 0, nil })
		})
	}
}
