package workload

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// PollInterval is the time between two readings of a job counter.
const PollInterval = 5 * time.Millisecond

// Window is a measured interval, which follows Warmup and lasts for Duration.
type Window struct{ Warmup, Duration time.Duration }

// Measure runs load until the window ends, and returns a sample from each end of the window together
// with load's error. The window ends early if load fails or ctx is done.
func Measure[S any](
	ctx context.Context, window Window, load func(context.Context) error, sample func(context.Context) S,
) (first, last S, err error) {
	ctx, stop := context.WithCancel(ctx)
	background, ctx := errgroup.WithContext(ctx)
	background.Go(func() error { return load(ctx) })

	ctxutil.Sleep(ctx, window.Warmup)
	end := time.Now().Add(window.Duration)
	first = sample(ctx)
	ctxutil.Sleep(ctx, time.Until(end))
	last = sample(ctx)

	stop()
	return first, last, background.Wait()
}

// Counter counts the jobs that have reached some state.
type Counter struct {
	// State completes the sentence "3 jobs were ...".
	State string
	Count func() (int, error)
	// StallTimeout is how long Await waits for the count to advance.
	StallTimeout time.Duration
}

// Await waits until the count is at least want.
func (c Counter) Await(ctx context.Context, want int) error {
	previous, advancedAt := 0, time.Now()
	for ctx.Err() == nil {
		count, err := c.Count()
		switch {
		case err != nil || count >= want:
			return err
		case count > previous:
			previous, advancedAt = count, time.Now()
		case time.Since(advancedAt) > c.StallTimeout:
			return fmt.Errorf("only %d of %d jobs were %s", count, want, c.State)
		}
		time.Sleep(PollInterval)
	}
	return context.Cause(ctx)
}
