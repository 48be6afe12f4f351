package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// overrunDelay is how long a handler or step may outlast its context without a warning.
const overrunDelay = 5 * time.Second

// handlerWatch logs warnings about the handler of one attempt or call. It is safe for concurrent use.
type handlerWatch struct {
	executor     *executor
	job          *RawJob
	ctx          context.Context //nolint:containedctx // a step's own context may be detached from the handler's
	runningSteps atomic.Int32
}

// handlerWatchKey is the context key for a *handlerWatch. A context that did not come from an agent has none.
type handlerWatchKey struct{}

// watchHandler warns if the handler outlasts its context. The caller must call stop when the handler returns.
func (w *handlerWatch) watchHandler() (stop func()) {
	return afterOverrun(w.ctx, func(event string) {
		if w.runningSteps.Load() == 0 { // otherwise, the step's warning is more precise
			w.warn(fmt.Sprintf("a handler is still running %s after its %s", overrunDelay, event))
		}
	})
}

// watchStep is like watchHandler, for one call of a step's function.
func watchStep(ctx context.Context, name string) (stop func()) {
	w, ok := ctx.Value(handlerWatchKey{}).(*handlerWatch)
	if !ok {
		return func() {}
	}

	var once sync.Once
	report := func(event string) {
		once.Do(func() {
			w.warn(fmt.Sprintf("a step is still running %s after its %s", overrunDelay, event), "step", name)
		})
	}

	w.runningSteps.Add(1)
	stopOwn, stopOuter := afterOverrun(ctx, report), afterOverrun(w.ctx, report)
	return func() {
		stopOwn()
		stopOuter()
		w.runningSteps.Add(-1)
	}
}

// afterOverrun calls report with "timeout" or "cancellation", overrunDelay after ctx ends, unless stop is called first.
func afterOverrun(ctx context.Context, report func(event string)) (stop func()) {
	stopped := make(chan struct{})
	unregister := context.AfterFunc(ctx, func() {
		select {
		case <-stopped:
		case <-time.After(overrunDelay):
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				report("timeout")
			} else if !errors.Is(context.Cause(ctx), ErrSuspended) {
				report("cancellation")
			}
		}
	})
	return func() {
		unregister()
		close(stopped)
	}
}

func (w *handlerWatch) warn(message string, attrs ...any) {
	log := w.executor.log.With(w.job.traceAttr()).With("job_id", int64(w.job.ID), "type", w.job.Type)
	log.Warn(message, attrs...) //nolint:sloglint // there are four fixed messages
}
