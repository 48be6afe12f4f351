package blocking

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// ErrTimeout means that a call did not return in time, or that an earlier call with the same Guard
// is still stuck.
var ErrTimeout = errors.New("the file system is not responding")

// Guard allows one call at a time, so a hung resource blocks at most one thread. A Guard is safe
// for concurrent use.
type Guard struct {
	timeout       time.Duration
	semaphore     chan struct{}
	callStartedAt atomic.Pointer[time.Time] // start time of the running call, or nil if there is none
}

// NewGuard returns a guard whose callers wait for at most timeout.
func NewGuard(timeout time.Duration) *Guard {
	return &Guard{timeout: timeout, semaphore: make(chan struct{}, 1)}
}

// CallWithTimeout runs f and returns its result. It stops waiting in two cases:
//   - If the guard's timeout expires, it returns ErrTimeout.
//   - If ctx is cancelled, it returns context.Cause(ctx).
//
// If f has already started, it keeps running in the background. Once it has run for longer than the
// timeout, other calls with the same guard fail immediately with ErrTimeout. They work again when f
// returns.
func CallWithTimeout[T any](ctx context.Context, g *Guard, f func() (T, error)) (T, error) {
	var zero T
	if started := g.callStartedAt.Load(); started != nil && time.Since(*started) >= g.timeout {
		return zero, ErrTimeout
	}

	ctx, cancel := context.WithTimeoutCause(ctx, g.timeout, ErrTimeout)
	defer cancel()
	if !chanutil.Acquire(ctx, g.semaphore) {
		return zero, context.Cause(ctx)
	}

	g.callStartedAt.Store(new(time.Now()))
	var value T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = f()
		g.callStartedAt.Store(nil)
		<-g.semaphore
		done <- err
	}()

	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}

// ErrNamedPipe means that a file is a named pipe, which blocks its reader until there is a writer.
var ErrNamedPipe = errors.New("a named pipe cannot be reread; use a regular file")

// CallRejectingPipes is like CallWithTimeout, for a function that rereads the files at the given paths.
// If any path is a named pipe, it returns ErrNamedPipe without calling the function.
//
// Opening a pipe blocks until the pipe has a writer. Replacing the pipe with a regular file would
// not unblock the call, so the guard would remain stuck.
func CallRejectingPipes[T any](ctx context.Context, g *Guard, read func() (T, error), paths ...string) (T, error) {
	value, err := CallWithTimeout(ctx, g, func() (T, error) {
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
				var zero T
				return zero, fmt.Errorf("%s: %w", path, ErrNamedPipe)
			}
		}
		return read()
	})
	if errors.Is(err, ErrTimeout) {
		err = fmt.Errorf("read %q: %w", paths, err)
	}
	return value, err
}
