package chanutil

import (
	"context"
	"time"
)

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

// WaitTimeout blocks until c is notified and returns true. It returns false if the timeout passes first.
func WaitTimeout(c <-chan struct{}, timeout time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(timeout):
		return false
	}
}

// IsClosed reports whether c is closed, without blocking. Nothing may send on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Acquire takes a slot of a semaphore, which is a buffered channel, and returns true. It returns false if
// ctx is done first. To release the slot, receive from the channel.
func Acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
