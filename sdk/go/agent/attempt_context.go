package agent

import (
	"context"

	"github.com/orrery-io/orrery/sdk/go/internal/currentjob"
)

// attemptContext is a handler's context. It lets Step, Sleep and WaitFor find the attempt.
type attemptContext struct {
	context.Context //nolint:containedctx // this type implements context.Context
	attempt         *attempt
}

type attemptContextKey struct{}

// Value implements context.Context.
func (c *attemptContext) Value(key any) any {
	switch key.(type) {
	case attemptContextKey:
		return c.attempt
	case handlerWatchKey:
		return &c.attempt.watch
	case currentjob.Key:
		return c.attempt.id()
	}
	return c.Context.Value(key)
}

// attemptFromContext returns the attempt that ctx belongs to. It returns nil for calls and for
// contexts that did not come from an agent.
func attemptFromContext(ctx context.Context) *attempt {
	at, _ := ctx.Value(attemptContextKey{}).(*attempt)
	return at
}
