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
