package agent

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Timeout limits each attempt of a [Step] to d, which must be positive. By default, there is no limit.
//
// The timeout cancels the function's context, and the step then waits for the function to return, so that
// neither a retry nor a compensation overlaps it. A late error that is not [Permanent] becomes a retryable
// [Error] of the kind "timeout". A late result is a success only if the function has never called its context's
// Done or Err method, even indirectly. Otherwise, the work may be incomplete, so the attempt also fails with the
// kind "timeout". To limit a child step, use [StepTimeout].
func Timeout(d time.Duration) RetryOption {
	if d <= 0 {
		return RetryOption{err: fmt.Errorf("the timeout is %s; pass a positive duration, or omit the option", d)}
	}
	return RetryOption{timeout: d}
}

// callWithTimeout makes one call of a step's function. A timeout of zero means no limit.
func callWithTimeout[T any](ctx context.Context, step string, timeout time.Duration, fn func(context.Context) (T, error)) (T, error) {
	if timeout == 0 {
		defer watchStep(ctx, step)()
		return callWatched(newStopSignal(ctx), fn)
	}

	deadline := time.Now().Add(timeout)
	exceeded := &Error{
		Kind:    "timeout",
		Message: fmt.Sprintf("step %q exceeded its timeout of %s", step, timeout),
		Err:     context.DeadlineExceeded,
	}
	limited, cancel := context.WithDeadlineCause(ctx, deadline, exceeded)
	defer cancel()
	defer watchStep(limited, step)()
	signal := newStopSignal(limited)
	out, err := callWatched(signal, fn)

	if err == nil && signal.wasRead() && errors.Is(context.Cause(limited), exceeded) {
		var zero T
		const format = "step %q returned after its timeout of %s, so its work may be incomplete; raise the timeout"
		return zero, &Error{Kind: "timeout", Message: fmt.Sprintf(format, step, timeout), Err: context.DeadlineExceeded}
	}
	// Use the clock, because a socket that has the same deadline can fail before the context ends.
	if err == nil || time.Now().Before(deadline) {
		return out, err
	}
	// These errors forbid the retry that a timeout would cause.
	if errors.Is(usableError(err), ErrLeaseLost) || toWireFailure(err).Permanent {
		return out, err
	}
	return out, exceeded
}
