package cron

import (
	"sync"
	"time"
)

// interval is an "@every" expression. It fires at the anchor and then once per period.
type interval struct {
	anchor, periodSeconds int64
	// explicitAnchor is set when the expression named the anchor itself.
	explicitAnchor bool

	zone        zone
	exclusions  *exclusions
	searchCache *searchCache
}

// searchCache caches the last search of a tickSource. A search may skip a century of months or up
// to maxConsecutiveExcludedTicks ticks, and a rule queries all of its sources for every tick.
type searchCache struct {
	mu                   sync.Mutex
	after, tick, planned int64
	populated, found     bool
}

// next returns search(after), from the cache if the last result still applies.
func (c *searchCache) next(after int64, search func(int64) (int64, int64, bool)) (tick, planned int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.populated || after < c.after || c.found && after >= c.tick {
		c.tick, c.planned, c.found = search(after)
		c.after, c.populated = after, true
	}
	return c.tick, c.planned, c.found
}

// maxIntervalSeconds bounds the seconds between two ticks to a hundred years.
const maxIntervalSeconds = 36525 * secondsPerDay

// maxConsecutiveExcludedTicks is how many ticks in a row may be excluded, each by something that
// doesn't touch what excluded the one before, until there is never another.
const maxExcludedTicks = 100_000

func (i *interval) next(after int64) (tick, planned int64, ok bool) {
	if i.exclusions.empty() {
		t := i.firstTickFrom(after + 1)
		return t, t, t <= maxUnixTime
	}
	return i.searchCache.next(after, i.search)
}

// search returns the first tick later than after that is not excluded.
func (i *interval) search(after int64) (tick, planned int64, ok bool) {
	t := i.firstTickFrom(after + 1)
	s := i.zone.periodAt(t)
	for range maxExcludedTicks {
		if t > maxUnixTime {
			break
		}
		if t >= s.end {
			s = i.zone.periodAt(t)
		}
		wall := t + s.offset
		end := i.exclusions.skipExcluded(wall)
		if end == wall {
			return t, wall, true
		}
		// Everything up to the end is excluded, as long as the clock runs on
		// without a change; at the change it shows something else.
		t = i.firstTickFrom(min(end-s.offset, s.end))
	}
	return 0, 0, false
}

// firstTickFrom is the first tick that is not before t.
func (i *interval) firstTickFrom(t int64) int64 {
	if t <= i.anchor {
		return i.anchor
	}
	return t + mod(i.anchor-t, i.periodSeconds)
}

func (i *interval) String() string {
	s := "@every " + (time.Duration(i.periodSeconds) * time.Second).String()
	if i.explicitAnchor {
		s += " from " + civilToTime(i.anchor).Format(time.RFC3339)
	}
	return s
}

// oneShot is "@at": one instant.
type oneShot struct {
	at, planned int64

	exclusions *exclusions
}

func (o *oneShot) next(after int64) (tick, planned int64, ok bool) {
	return o.at, o.planned, o.at > after && o.exclusions.skipExcluded(o.planned) == o.planned
}

func (o *oneShot) String() string { return "@at " + civilToTime(o.at).Format(time.RFC3339) }
