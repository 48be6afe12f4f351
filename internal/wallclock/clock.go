package wallclock

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Tolerance is the largest difference between two clocks that agree.
	Tolerance = 2 * time.Second
	// SettleTime is how long a step of the system clock must last to be accepted.
	SettleTime = 30 * time.Second
)

// Reading is the time that a clock showed at one instant.
type Reading struct {
	wall    time.Time
	takenAt time.Time // only its monotonic part is used
}

// ReadingOf returns the Reading of a clock that shows wall right now.
func ReadingOf(wall time.Time) Reading { return Reading{wall: wall.Round(0), takenAt: time.Now()} }

// at returns what the clock shows at another instant, if it is not adjusted in between.
func (r Reading) at(instant time.Time) time.Time { return r.wall.Add(instant.Sub(r.takenAt)) }

func (r Reading) agreesWith(other Reading) bool {
	return r.at(other.takenAt).Sub(other.wall).Abs() <= Tolerance
}

// Majority returns the first of the readings that agrees with at least quorum of them, counting itself.
func Majority(readings []Reading, quorum int) (Reading, bool) {
	for _, r := range readings {
		votes := 0
		for _, other := range readings {
			if r.agreesWith(other) {
				votes++
			}
		}
		if votes >= quorum {
			return r, true
		}
	}
	return Reading{}, false
}

// Steady is the system clock without its brief steps. It notices a step only when it is read, so read
// it every few seconds. The zero value is ready to use, and is safe for concurrent use.
type Steady struct {
	// Offset, if not nil, returns an error to add to the system clock. Only tests set it.
	Offset func() time.Duration

	mu       sync.Mutex
	accepted Reading // the latest reading that was not ignored
	step     Reading // the first reading since the latest step
}

func (s *Steady) readSystem() Reading {
	now, offset := time.Now(), injectedOffset()
	if s.Offset != nil {
		offset = s.Offset()
	}
	return Reading{wall: now.Round(0).Add(offset), takenAt: now}
}

// Now returns the current time.
func (s *Steady) Now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()

	system := s.readSystem()
	switch {
	case s.accepted.takenAt.IsZero(), s.accepted.agreesWith(system):
		s.accepted = system
		s.step = system
	case !s.step.agreesWith(system):
		s.step = system
	case system.takenAt.Sub(s.step.takenAt) >= SettleTime:
		s.accepted = system
	}
	return s.accepted.at(system.takenAt)
}

// Clock is one node's view of the cluster's time. It is the system clock until the first call to Set.
// It is safe for concurrent use.
type Clock struct {
	// Local is this node's vote on the time.
	Local Steady
	// StoppedAt, if not zero, is the time that Now always returns. Set it before the first use.
	StoppedAt time.Time
	agreed    atomic.Pointer[Reading]
}

// Set records the time on which the nodes agree.
func (c *Clock) Set(agreed Reading) { c.agreed.Store(&agreed) }

// Now returns the system time if it is within Tolerance of the agreed time, and otherwise the agreed
// time. A nil Clock returns the system time.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	if !c.StoppedAt.IsZero() {
		return c.StoppedAt
	}
	return c.correct(c.Local.readSystem())
}

// Skew returns how far the system clock is ahead of Now. It is zero while the two agree.
func (c *Clock) Skew() time.Duration {
	system := c.Local.readSystem()
	return system.wall.Sub(c.correct(system))
}

func (c *Clock) correct(system Reading) time.Time {
	if agreed := c.agreed.Load(); agreed != nil && !agreed.agreesWith(system) {
		return agreed.at(system.takenAt)
	}
	return system.wall
}
