package grouptest

import (
	"context"
	"sync"
)

// Group runs goroutines and keeps their first error.
type Group struct {
	running sync.WaitGroup
	failed  context.Context //nolint:containedctx // its cause is the first error
	fail    context.CancelCauseFunc
	cancel  context.CancelCauseFunc
}

// WithContext returns a Group, and a context that the group's first error cancels.
func WithContext(ctx context.Context) (*Group, context.Context) {
	g := new(Group)
	g.failed, g.fail = context.WithCancelCause(context.WithoutCancel(ctx))
	ctx, g.cancel = context.WithCancelCause(ctx)
	return g, ctx
}

// Go calls f on a new goroutine.
func (g *Group) Go(f func() error) {
	g.running.Go(func() {
		if err := f(); err != nil {
			g.fail(err)
			g.cancel(context.Cause(g.failed))
		}
	})
}

// Wait returns the first error when all goroutines have returned.
func (g *Group) Wait() error {
	g.running.Wait()
	g.cancel(nil)
	return context.Cause(g.failed)
}
