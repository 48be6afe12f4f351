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
// neither a retry nor a compensation overlaps it. A late result is a success. A late error that is not
// [Permanent] becomes a retryable [Error] of the kind "timeout". To limit a child step, use [StepTimeout].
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
		return callWatched(ctx, fn)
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
	out, err := callWatched(limited, fn)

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
