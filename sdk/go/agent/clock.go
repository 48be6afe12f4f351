package agent

import (
	"sync/atomic"
	"time"
)

// leaseClock is the clock by which leases are measured: the monotonic one, plus the time
// during which the machine was suspended. The monotonic clock stands still then,
// while the cluster gives the work away.
type leaseClock struct {
	// start has both readings, of the wall clock and of the monotonic one.
	start time.Time
	// readTotalSuspended returns for how long the machine has been suspended in all.
	totalSuspended   func() time.Duration
	suspendedAtStart time.Duration

	// lastWallDriftNanos is the offset between the wall clock and the monotonic clock when
	// suspendedNanos, the suspension time since createdAt, was last updated.
	drift, suspendedSinceStart atomic.Int64
}

// newLeaseClock returns a clock that counts suspensions from now on.
func newLeaseClock(suspended func() time.Duration) *leaseClock {
	return &leaseClock{start: time.Now(), totalSuspended: suspended, suspendedAtStart: totalSuspendedTime()}
}

// suspendDriftThreshold is what the two clocks may move against each other before that can
// mean a suspension.
const maxClockDrift = 100 * time.Millisecond

func (c *leaseClock) now() time.Time {
	t := time.Now()
	return t.Add(c.suspendedTime(t.Round(0).Sub(c.start.Round(0)), t.Sub(c.start)))
}

// suspendedTime returns for how long the machine was suspended, given what has passed by
// both clocks. It asks the system only when they have moved against each other:
// after a suspension, and after somebody set the time.
func (c *leaseClock) suspendedTime(wall, monotonic time.Duration) time.Duration {
	drift := wall - monotonic
	if moved := drift - time.Duration(c.drift.Load()); moved > maxClockDrift || moved < -maxClockDrift {
		c.suspendedSinceStart.Store(int64(c.totalSuspended() - c.suspendedAtStart))
		c.drift.Store(int64(drift))
	}
	return time.Duration(c.suspendedSinceStart.Load())
}
