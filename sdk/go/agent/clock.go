package agent

import (
	"sync/atomic"
	"time"
)

// leaseClock is the clock by which leases are measured: the monotonic one, plus the time
// during which the machine was suspended. The monotonic clock stands still then,
// while the cluster gives the work away.
type leaseClock struct {
	// createdAt has both readings, of the wall clock and of the monotonic one.
	createdAt time.Time
	// readTotalSuspended returns for how long the machine has been suspended in all.
	readTotalSuspended func() time.Duration
	suspendedAtStart   time.Duration

	// lastWallDriftNanos is the offset between the wall clock and the monotonic clock when
	// suspendedNanos, the suspension time since createdAt, was last updated.
	lastWallDriftNanos, suspendedNanos atomic.Int64
}

// newLeaseClock returns a clock that counts suspensions from now on.
func newLeaseClock(suspended func() time.Duration) *leaseClock {
	return &leaseClock{createdAt: time.Now(), readTotalSuspended: suspended, suspendedAtStart: suspended()}
}

// suspendDriftThreshold is what the two clocks may move against each other before that can
// mean a suspension.
const suspendDriftThreshold = 100 * time.Millisecond

func (c *leaseClock) now() time.Time {
	t := time.Now()
	return t.Add(c.suspendedTime(t.Round(0).Sub(c.createdAt.Round(0)), t.Sub(c.createdAt)))
}

// suspendedTime returns for how long the machine was suspended, given what has passed by
// both clocks. It asks the system only when they have moved against each other:
// after a suspension, and after somebody set the time.
func (c *leaseClock) suspendedTime(wall, monotonic time.Duration) time.Duration {
	drift := wall - monotonic
	if moved := drift - time.Duration(c.lastWallDriftNanos.Load()); moved > suspendDriftThreshold || moved < -suspendDriftThreshold {
		c.suspendedNanos.Store(int64(c.readTotalSuspended() - c.suspendedAtStart))
		c.lastWallDriftNanos.Store(int64(drift))
	}
	return time.Duration(c.suspendedNanos.Load())
}
