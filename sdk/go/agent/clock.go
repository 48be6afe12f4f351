package agent

import (
	"sync/atomic"
	"time"
)

// leaseClock is the clock that measures leases. Its time is the monotonic clock plus the time that
// the machine has spent suspended.
//
// The monotonic clock alone is not enough, because it stops while the machine is suspended. In the
// cluster, leases keep expiring during that time.
type leaseClock struct {
	// createdAt holds both a wall clock and a monotonic clock reading.
	createdAt time.Time
	// readTotalSuspended returns the total time that the machine has been suspended.
	readTotalSuspended func() time.Duration
	suspendedAtStart   time.Duration

	// suspendedNanos is how long the machine has been suspended since createdAt.
	//
	// lastWallDriftNanos is how far the wall clock had run ahead of the monotonic clock when
	// suspendedNanos was last updated. If this drift changes, the machine may have been suspended
	// again.
	lastWallDriftNanos, suspendedNanos atomic.Int64
}

// newLeaseClock returns a leaseClock that counts only the suspensions that happen from now on.
func newLeaseClock(suspended func() time.Duration) *leaseClock {
	return &leaseClock{createdAt: time.Now(), readTotalSuspended: suspended, suspendedAtStart: suspended()}
}

// suspendDriftThreshold is how far the wall clock and the monotonic clock may drift apart before
// leaseClock checks for a suspension.
const suspendDriftThreshold = 100 * time.Millisecond

func (c *leaseClock) now() time.Time {
	now := time.Now()
	wall := now.Round(0).Sub(c.createdAt.Round(0)) // Round(0) strips the monotonic reading
	return now.Add(c.suspendedTime(wall, now.Sub(c.createdAt)))
}

// suspendedTime returns how long the machine has been suspended since createdAt. The arguments are
// the time since createdAt, measured by the wall clock and by the monotonic clock.
//
// To avoid a system call, suspendedTime normally returns a cached value. It refreshes the value
// when the difference between the two clocks has changed by more than suspendDriftThreshold.
// Suspending the machine or setting the system time causes such a change.
func (c *leaseClock) suspendedTime(wall, monotonic time.Duration) time.Duration {
	drift := wall - monotonic
	moved := drift - time.Duration(c.lastWallDriftNanos.Load())
	if moved.Abs() > suspendDriftThreshold {
		c.suspendedNanos.Store(int64(c.readTotalSuspended() - c.suspendedAtStart))
		c.lastWallDriftNanos.Store(int64(drift))
	}
	return time.Duration(c.suspendedNanos.Load())
}
