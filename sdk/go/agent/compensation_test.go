package agent_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/internal/grouptest"
)

var (
	once        = agent.MaxAttempts(1)
	slowBackoff = agent.Retry(api.RetryPolicy{Initial: time.Minute})
)

// expectCleanup is like expectRun for a job that allows cleanup and is cancelled after a second.
func expectCleanup(t *testing.T, want string, handler func(context.Context) error) {
	t.Helper()
	expectRun(t, agenttest.Job{CancelAfter: time.Second}, want, func(ctx context.Context) error {
		return cmp.Or(agent.AllowCleanup(ctx, time.Hour), handler(ctx))
	})
}

func TestCancellationWaitsForShieldedSteps(t *testing.T) {
	t.Parallel()
	for want, next := range map[string]func(context.Context) error{
		"completed [work next] 2m": func(ctx context.Context) error { return flakyStep(agent.Shield(ctx), "next", 1, slowBackoff) },
		"cancelled [work next] 1m": func(ctx context.Context) error { return constantStep(ctx, "next", 1) },
		"cancelled [work nap] 1m":  func(ctx context.Context) error { return agent.Sleep(ctx, "nap", day) },
		"cancelled [work race] 1m": func(ctx context.Context) error {
			_, err := agent.Race(ctx, "race", agent.Branches{"due": agent.Timer(day)})
			return err
		},
	} {
		expectCleanup(t, want, func(ctx context.Context) error {
			return cmp.Or(agent.Sleep(agent.Shield(ctx), "work", time.Minute), next(ctx))
		})
	}
}

func TestParkedStepDoesNotWakeAShieldedJob(t *testing.T) {
	t.Parallel()
	expectCleanup(t, "cancelled [drain work delete] 10m", func(ctx context.Context) error {
		g, _ := grouptest.WithContext(ctx)
		g.Go(func() error { return flakyStep(ctx, "work", 1, slowBackoff) })
		g.Go(func() error { return agent.Sleep(agent.Shield(ctx), "drain", 10*time.Minute) })
		return cmp.Or(g.Wait(), constantStep(ctx, "delete", 1))
	})
}

func TestCancellationFollowsAHandledFailure(t *testing.T) {
	t.Parallel()
	for want, cleanUp := range map[string]func(context.Context, error) error{
		"cancelled [ship resend] 1s": func(ctx context.Context, err error) error {
			agent.Shield(ctx)
			return err
		},
		`failed [ship resend] 1s cleanup_skipped at "resend"`: func(context.Context, error) error { return nil },
		`failed [ship resend refund] 1s cleanup_skipped at "resend"`: func(ctx context.Context, err error) error {
			return cmp.Or(constantStep(ctx, "refund", 1), err)
		},
	} {
		expectCleanup(t, want, func(ctx context.Context) error {
			_ = flakyStep(ctx, "ship", 1, once)
			return cleanUp(ctx, flakyStep(ctx, "resend", 1, slowBackoff))
		})
	}
}

func TestShieldEndsOnlyWithTheAttempt(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, "completed [drain] 1m", func(ctx context.Context) error {
		group, cancel := context.WithCancel(ctx)
		cancel()
		shielded := agent.Shield(group)
		err := agent.Sleep(shielded, "drain", time.Minute)
		if cause := context.Cause(shielded); !errors.Is(cause, err) {
			t.Errorf("got the cause %v, want %v", cause, err)
		}
		return err
	})
}

func TestCompensationWaitsForRetriedSibling(t *testing.T) {
	t.Parallel()
	// With a delay, a replay reaches the compensation before the sibling.
	for _, delay := range []time.Duration{0, time.Millisecond} {
		trip := func(ctx context.Context) error {
			go func() {
				time.Sleep(delay)
				_ = flakyStep(ctx, "hotel", 1, slowBackoff)
			}()
			_, err := agent.Step(ctx, "flight", func(context.Context) (any, error) {
				time.Sleep(time.Second)
				return nil, errors.New("sold out")
			}, once)
			return cmp.Or(constantStep(agent.Shield(ctx), "unbook", 1), err)
		}
		const want = `failed [flight hotel unbook] 1m0s error at "flight"`
		expectRun(t, agenttest.Job{}, want, trip)
		expectCleanup(t, want, trip)
	}
}

func TestContinueAsNewWaitsForRetriedStep(t *testing.T) {
	t.Parallel()
	for _, cancelAfter := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[int]) (any, error) {
				_ = agent.AllowCleanup(ctx, time.Hour)
				go func() { _ = flakyStep(ctx, "report", 1, slowBackoff) }()
				time.Sleep(time.Millisecond)
				return nil, j.ContinueAsNew(ctx, 1)
			}, agenttest.Job{CancelAfter: cancelAfter})
			if got, want := summarize(o), "continued [report] 1m0s"; got != want {
				t.Errorf("with CancelAfter %v, got %s, want %s", cancelAfter, got, want)
			}
		})
	}
}

func TestFailureAfterTheHandlerEndsFailsTheJob(t *testing.T) {
	t.Parallel()
	for ending, want := range map[string]string{
		"return":   `failed [report] 0s error at "report": step "report" failed: down`,
		"continue": `failed [report] 0s error at "report": step "report" failed: down`,
		"fail":     `failed [report] 0s error at "": out of stock`,
		"cancel":   "completed [report] 0s",
	} {
		synctest.Test(t, func(t *testing.T) {
			o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[int]) (any, error) {
				branch, cancel := context.WithCancel(ctx)
				go func() {
					defer cancel()
					_, _ = agent.Step(branch, "report", func(context.Context) (any, error) {
						time.Sleep(time.Second)
						return nil, errors.New("down")
					}, once)
				}()
				time.Sleep(time.Millisecond)

				switch ending {
				case "continue":
					return nil, j.ContinueAsNew(ctx, 1)
				case "fail":
					return nil, agent.Permanent(errors.New("out of stock"))
				case "cancel":
					cancel()
				}
				return 1, nil
			}, agenttest.Job{})
			if got := summarize(o); got != want {
				t.Errorf("%s: got %s, want %s", ending, got, want)
			}
		})
	}
}
