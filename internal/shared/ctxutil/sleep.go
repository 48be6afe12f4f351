package ctxutil

import (
	"context"
	"time"
)

// Sleep waits for d and returns true, or returns false as soon as ctx is cancelled.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Poll calls done immediately and then at every interval, until it returns true. Poll returns false if
// ctx ends first.
func Poll(ctx context.Context, interval time.Duration, done func() bool) bool {
	for !done() {
		if !Sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// Tick is Sleep for periodic background work. It waits until the time is a multiple of the interval,
// and for at least half an interval. Loops whose intervals are multiples of 250 ms therefore wake an
// idle process together, which matters because a wakeup costs more than most periodic work.
func Tick(ctx context.Context, interval time.Duration) bool {
	now := time.Now()
	return Sleep(ctx, now.Add(interval).Round(interval).Sub(now))
}
