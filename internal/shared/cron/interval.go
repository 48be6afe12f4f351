package cron

import (
	"sync"
	"time"
)

// interval is an "@every" expression. It fires at the anchor and then once per period.
type interval struct {
	anchorUnix, periodSeconds int64
	// explicitAnchor reports whether the expression has a "from" clause.
	explicitAnchor bool

	zone        zone
	exclusions  *exclusions
	searchCache *searchCache
}

// searchCache caches the result of a tickSource's last search. A rule queries all of its sources
// each time it looks for a tick, so the same search is often repeated. A search can be slow,
// because it may have to step through every month of 100 years or skip maxConsecutiveExcludedTicks
// ticks.
type searchCache struct {
	mu                                        sync.Mutex
	searchedAfter, tickUnix, plannedCivilTime int64
	populated, found                          bool
}

// next returns the first tick after the given time. It calls the search function and caches the
// result, unless the cached result still applies.
//
// For example, if a search from 10:00 found a tick at 10:05, that result applies to any time from
// 10:00 until just before 10:05. If the search found no tick, the result applies to any time from
// 10:00 on.
func (c *searchCache) next(after int64, search func(int64) (int64, int64, bool)) (tick, planned int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	passed := c.found && after >= c.tickUnix
	isStale := !c.populated || after < c.searchedAfter || passed
	if isStale {
		c.tickUnix, c.plannedCivilTime, c.found = search(after)
		c.searchedAfter = after
		c.populated = true
	}
	return c.tickUnix, c.plannedCivilTime, c.found
}

// maxIntervalSeconds is the longest period of an "@every" expression, 100 years.
const maxIntervalSeconds = 36525 * secondsPerDay

// maxConsecutiveExcludedTicks is the maximum number of excluded periods that an "@every" expression
// skips while searching for its next tick. If the search reaches this limit, the expression is
// treated as having no more ticks.
const maxConsecutiveExcludedTicks = 100_000

func (i *interval) next(after int64) (tick, planned int64, ok bool) {
	if i.exclusions.empty() {
		t := i.firstTickFrom(after + 1)
		return t, t, t <= maxUnixTime
	}
	return i.searchCache.next(after, i.searchNextTick)
}

// searchNextTick returns the first tick that is later than the given Unix time and is not excluded.
func (i *interval) searchNextTick(after int64) (tick, planned int64, ok bool) {
	candidate := i.firstTickFrom(after + 1)
	period := i.zone.periodAt(candidate)
	for range maxConsecutiveExcludedTicks {
		if candidate > maxUnixTime {
			break
		}
		if candidate >= period.endUnix {
			period = i.zone.periodAt(candidate)
		}

		wall := candidate + period.utcOffsetSeconds
		end := i.exclusions.skipExcluded(wall)
		if end == wall {
			return candidate, wall, true
		}

		// The tick falls in an excluded period, so continue the search at the end of that period.
		// If the zone's UTC offset changes before then, continue at the change instead. The clock
		// jumps at that point, and may land outside the excluded period.
		candidate = i.firstTickFrom(min(end-period.utcOffsetSeconds, period.endUnix))
	}
	return 0, 0, false
}

// firstTickFrom returns the first tick at or after t, ignoring exclusions.
func (i *interval) firstTickFrom(t int64) int64 {
	if t <= i.anchorUnix {
		return i.anchorUnix
	}
	return t + floorMod(i.anchorUnix-t, i.periodSeconds)
}

func (i *interval) String() string {
	s := "@every " + (time.Duration(i.periodSeconds) * time.Second).String()
	if i.explicitAnchor {
		s += " from " + civilToTime(i.anchorUnix).Format(time.RFC3339)
	}
	return s
}

// oneShot is an "@at" expression, which fires once.
type oneShot struct {
	tickUnix, plannedCivilTime int64

	exclusions *exclusions
}

func (o *oneShot) next(after int64) (tick, planned int64, ok bool) {
	ok = o.tickUnix > after && o.exclusions.skipExcluded(o.plannedCivilTime) == o.plannedCivilTime
	return o.tickUnix, o.plannedCivilTime, ok
}

func (o *oneShot) String() string { return "@at " + civilToTime(o.tickUnix).Format(time.RFC3339) }
