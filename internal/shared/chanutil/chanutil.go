package chanutil

import "context"

// Notify wakes up the receiver of c without blocking. c should have a capacity of one, so that a
// notification is not lost while the receiver is busy. Several notifications that arrive during
// that time are merged into one.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Wait blocks until c is notified and returns true. It returns false if ctx is done first.
func Wait(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}
