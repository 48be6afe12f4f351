package agent

import (
	"context"
	"errors"
	"sync/atomic"
)

// stopSignal is the context of a handler or of a step's function. It counts the reads of its cancellation, which
// include deriving a context that can be cancelled.
type stopSignal struct {
	context.Context //nolint:containedctx // this type implements context.Context
	reads           *atomic.Int64
}

type stopSignalKey struct{}

func newStopSignal(ctx context.Context) *stopSignal { return &stopSignal{ctx, new(atomic.Int64)} }

func (s *stopSignal) wasRead() bool { return s.reads.Load() > 0 }

// Done implements context.Context.
func (s *stopSignal) Done() <-chan struct{} {
	s.reads.Add(1)
	return s.Context.Done()
}

// Err implements context.Context.
func (s *stopSignal) Err() error {
	s.reads.Add(1)
	return s.Context.Err()
}

// Value implements context.Context.
func (s *stopSignal) Value(key any) any {
	if key == (stopSignalKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// callWatched calls a handler or a step's function. If fn returns after the attempt was stopped, and has read its
// context, it may have left work undone. Its result is then replaced by the cause of the stop.
func callWatched[T any](signal *stopSignal, fn func(context.Context) (T, error)) (T, error) {
	ctx := signal.Context
	out, err := fn(signal)

	watch, ok := ctx.Value(handlerWatchKey{}).(*handlerWatch)
	if err != nil || !ok {
		return out, err
	}
	// A suspension does not stop a function, and neither does a stop from which its context is detached.
	cause := context.Cause(watch.ctx)
	if cause == nil || errors.Is(cause, ErrSuspended) || ctx.Err() == nil {
		return out, nil
	}

	// A step's function may use the handler's context instead of its own.
	handler, isStep := ctx.Value(stopSignalKey{}).(*stopSignal)
	if signal.wasRead() || (isStep && handler.wasRead()) {
		var zero T
		return zero, cause
	}
	return out, nil
}

// unwatched returns an equivalent of ctx that the agent can read without that counting as the handler's read.
func unwatched(ctx context.Context) context.Context {
	signal, ok := ctx.Value(stopSignalKey{}).(*stopSignal)
	if !ok || ctx.Done() != signal.Context.Done() {
		return ctx // the handler has detached from the signal, or has read it already
	}
	signal.reads.Add(-1) // for the call of Done above
	return &mergedContext{Context: signal.Context, value: ctx.Value}
}
