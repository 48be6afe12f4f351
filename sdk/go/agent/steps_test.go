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

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

// runSteps runs a handler in virtual time, and passes its outcome to check.
func runSteps(t *testing.T, j agenttest.Job, handler func(context.Context) error, check func(*testing.T, agenttest.Outcome)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		check(t, agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (any, error) { return nil, handler(ctx) }, j))
	})
}

func constantStep[T any](ctx context.Context, name string, result T) error {
	_, err := agent.Step(ctx, name, func(context.Context) (T, error) { return result, nil })
	return err
}

func TestStepMistakeFailsJobEvenIfIgnored(t *testing.T) {
	t.Parallel()
	nested := func(inner func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := agent.Step(ctx, "outer", func(ctx context.Context) (int, error) { return 0, inner(ctx) })
			return err
		}
	}
	returning := func(result string) func(context.Context) error {
		return func(ctx context.Context) error { return constantStep(ctx, "a", job.JSON(result)) }
	}
	for want, mistake := range map[string]func(context.Context) error{
		`"a" is used twice`: func(ctx context.Context) error {
			return errors.Join(constantStep(ctx, "a", 1), constantStep(ctx, "a", 2))
		},
		`fmt.Sprintf("b %d", i)`: func(ctx context.Context) error {
			return errors.Join(agent.Sleep(ctx, "b", time.Hour), constantStep(ctx, "b", 2))
		},
		`"nap" is nested`:   nested(func(ctx context.Context) error { return agent.Sleep(ctx, "nap", time.Hour) }),
		`"inner" is nested`: nested(func(ctx context.Context) error { return constantStep(ctx, "inner", 1) }),
		`"captured" is nested`: func(ctx context.Context) error {
			return nested(func(context.Context) error { return constantStep(ctx, "captured", 1) })(ctx)
		},
		"1 to 200 bytes": func(ctx context.Context) error { return agent.Sleep(ctx, "", time.Hour) },
		"signal name": func(ctx context.Context) error {
			_, err := agent.WaitFor(ctx, "w", "")
			return err
		},
		"cannot be encoded": func(ctx context.Context) error { return constantStep(ctx, "a", make(chan int)) },
		"cannot be decoded": func(ctx context.Context) error { return constantStep[fmt.Stringer](ctx, "a", time.Second) },
		"the limit is":      returning(`"` + strings.Repeat("x", job.MaxStepResultBytes) + `"`),
		"levels deep":       returning(strings.Repeat("[", job.MaxJSONDepth+1) + strings.Repeat("]", job.MaxJSONDepth+1)),
		"UTF-8":             returning("\"\xff\""),
	} {
		runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
			_ = mistake(ctx)
			_ = constantStep(context.WithoutCancel(ctx), "later", 1)
			return nil
		}, func(t *testing.T, o agenttest.Outcome) {
			if o.Failure == nil || !o.Failure.Permanent || !strings.Contains(o.Failure.Message, want) || slices.Contains(o.Steps, "later") {
				t.Errorf("got failure %+v and steps %q; want a permanent failure with %q, and no later step", o.Failure, o.Steps, want)
			}
		})
	}
}

func TestNoStepRunsAfterIgnoredSuspension(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
		if _, err := agent.WaitFor(ctx, "approval", "ok"); !errors.Is(err, agent.ErrSuspended) {
			t.Errorf("WaitFor returned %v, want ErrSuspended", err)
		}
		_ = constantStep(context.WithoutCancel(ctx), "escalate", 1)
		return nil
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.State != "suspended" || len(o.Steps) > 0 {
			t.Errorf("got state %s and steps %q, want a suspension without steps", o.State, o.Steps)
		}
	})
}

func TestSuspensionWaitsForOtherGoroutines(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = agent.WaitFor(ctx, "approval", "ok") })
		wg.Go(func() {
			time.Sleep(time.Second) // work outside a step
			_, _ = agent.Step(ctx, "ask", func(context.Context) (int, error) { time.Sleep(time.Minute); return 0, nil })
		})
		wg.Wait()
		return nil
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.State != "suspended" || !slices.Equal(o.Steps, []string{"ask"}) {
			t.Errorf("got state %s and steps %q, want a suspension after the step", o.State, o.Steps)
		}
	})
}

func TestSequentialHandlerIsSuspendedPromptly(t *testing.T) {
	t.Parallel()
	var waited time.Duration
	runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
		start := time.Now()
		_, err := agent.WaitFor(ctx, "approval", "ok")
		waited = time.Since(start)
		return err
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.State != "suspended" || waited > 100*time.Millisecond {
			t.Errorf("got state %s after %s of virtual time, want a prompt suspension", o.State, waited)
		}
	})
}

func TestStepRecordsItsDeadline(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = agent.Step(limited, "flight", func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
		return constantStep(ctx, "refund", 1)
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.State != "completed" || !slices.Equal(o.Steps, []string{"flight", "refund"}) {
			t.Errorf("got failure %+v and steps %q, want both steps recorded", o.Failure, o.Steps)
		}
	})
}

func TestJobIsSuspendedBeforeItsTimeout(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{Timeout: time.Second}, func(ctx context.Context) error {
		result := make(chan error)
		go func() { _, err := agent.WaitFor(ctx, "approval", "ok"); result <- err }()
		return <-result
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.State != "suspended" {
			t.Errorf("got state %s, want a suspension", o.State)
		}
	})
}

func TestReturnedStepErrorIsPermanent(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
		_, err := agent.Step(ctx, "card", func(context.Context) (int, error) { return 0, &agent.Error{Kind: "declined", HTTPStatus: 402} })
		return err
	}, func(t *testing.T, o agenttest.Outcome) {
		if f := o.Failure; f == nil || !f.Permanent || f.Kind != "declined" || f.HTTPStatus != 402 || f.Step != "card" {
			t.Errorf("got failure %+v, want the step's failure as a permanent one", f)
		}
	})
}

func TestNullSignalIsNotATimeout(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{Signals: map[string][]any{"ok": {nil}}}, func(ctx context.Context) error {
		if payload, err := agent.WaitForTimeout(ctx, "first", "ok", time.Hour); string(payload) != "null" || err != nil {
			return fmt.Errorf("the first wait returned %q instead of null: %w", payload, err)
		}
		_, err := agent.WaitForTimeout(ctx, "second", "ok", -time.Hour)
		return err
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.Failure == nil || o.Failure.Kind != "no_signal" || !o.Failure.Permanent || o.Failure.Step != "second" {
			t.Errorf("got failure %+v, want ErrNoSignal", o.Failure)
		}
	})
}

func TestStepWithUnusableResultIsRecorded(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{}, func(ctx context.Context) error {
		return constantStep(ctx, "send", make(chan int))
	}, func(t *testing.T, o agenttest.Outcome) {
		if o.Failure == nil || o.Failure.Kind != job.ResultDiscardedCode || !slices.Contains(o.Steps, "send") {
			t.Errorf("got failure %+v and steps %q; want result_discarded after a recorded step", o.Failure, o.Steps)
		}
	})
}
