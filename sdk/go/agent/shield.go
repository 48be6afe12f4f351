package agent

import (
	"context"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Shield returns a context for cleanup steps. After [AllowCleanup], a cancellation of the job waits until no
// shielded step is in progress, and then goes to the other steps. Without Shield, a job that is cancelled
// during "work" would receive the cancellation in "delete", which would not run:
//
//	_, workErr := agent.Step(ctx, "work", work)
//	_, deleteErr := agent.Step(agent.Shield(ctx), "delete", deleteServer)
//
// The returned context has the values of ctx, but ends only when the attempt does, so the failure of a
// sibling in an errgroup does not cancel the cleanup either. The timeout of AllowCleanup still applies.
//
// In the handler of a call, Shield returns ctx.
func Shield(ctx context.Context) context.Context {
	at := attemptFromContext(ctx)
	if at == nil {
		return ctx
	}
	at.steps.usedShield.Store(true)
	values := context.WithValue(context.WithoutCancel(ctx), shieldKey{}, true)
	shielded := &mergedContext{Context: at.ctx, value: values.Value}
	if signal, ok := ctx.Value(stopSignalKey{}).(*stopSignal); ok {
		return &stopSignal{shielded, signal.reads}
	}
	return shielded
}

// reportShield marks a final result if the handler has called Shield. The cluster then
// assumes that a cancelled step was not part of the cleanup. The caller holds s.mu.
func (s *stepState) reportShield(r *wire.Result) {
	if r != nil && (r.Outcome == "completed" || r.Outcome == "failed") {
		r.Shielded = s.shieldsCleanup()
	}
}

func (s *stepState) shieldsCleanup() bool { return s.cleanupMillis > 0 && s.usedShield.Load() }

type shieldKey struct{}

// mergedContext adds the values of another context to that of an attempt.
type mergedContext struct {
	context.Context //nolint:containedctx // the type is itself a context
	value           func(key any) any
}

func (c *mergedContext) Value(key any) any {
	if v := c.value(key); v != nil {
		return v
	}
	return c.Context.Value(key) // context.Cause finds the cause this way
}
