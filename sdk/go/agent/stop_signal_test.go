package agent_test

import (
	"context"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

func TestReturnAfterStop(t *testing.T) {
	t.Parallel()
	watches := func(ctx context.Context) error {
		for ctx.Err() == nil {
			time.Sleep(time.Second)
		}
		return nil
	}
	ignores := func(context.Context) error {
		time.Sleep(2 * time.Minute)
		return nil
	}
	step := func(ctx context.Context, name string, fn func(context.Context) error, options ...agent.RetryOption) error {
		_, err := agent.Step(ctx, name, func(ctx context.Context) (any, error) { return nil, fn(ctx) }, options...)
		return err
	}
	readsOnce := func(ctx context.Context) error { return ctx.Err() }

	for _, tt := range []struct {
		name, want string
		handler    func(context.Context) error
	}{
		{"handler watches", "timed_out []", watches},
		{"handler ignores", "completed []", ignores},
		{"handler watches a derived context", "timed_out []", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return watches(ctx)
		}},
		{"handler watches a shield", "timed_out []", func(ctx context.Context) error { return watches(agent.Shield(ctx)) }},
		{"only earlier steps read their contexts", "completed [a b]", func(ctx context.Context) error {
			_ = step(ctx, "a", readsOnce)
			_ = step(agent.Shield(ctx), "b", readsOnce)
			return ignores(ctx)
		}},
		{"step watches", "timed_out []", func(ctx context.Context) error { return step(ctx, "a", watches) }},
		{"step watches the handler's context", "timed_out []", func(ctx context.Context) error {
			return step(ctx, "a", func(context.Context) error { return watches(ctx) })
		}},
		{"step ignores", "completed [a]", func(ctx context.Context) error { return step(ctx, "a", ignores, agent.Timeout(time.Hour)) }},
		{"step watches its own timeout", `failed [a] 0s timeout at "a": step "a" failed: step "a" returned after its timeout`, func(ctx context.Context) error {
			return step(ctx, "a", watches, agent.Timeout(time.Second), agent.MaxAttempts(1))
		}},
		{"step ignores its own timeout", "completed [a]", func(ctx context.Context) error {
			return step(ctx, "a", ignores, agent.Timeout(time.Second))
		}},
		{"step returns before its own timeout", "completed [a]", func(ctx context.Context) error {
			return step(ctx, "a", readsOnce, agent.Timeout(time.Second))
		}},
		{"step is detached from the stop", "completed [a]", func(ctx context.Context) error {
			return step(context.WithoutCancel(ctx), "a", func(ctx context.Context) error {
				_ = ignores(ctx)
				return ctx.Err()
			})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) { expectRun(t, agenttest.Job{Timeout: time.Minute}, tt.want, tt.handler) })
	}
}
