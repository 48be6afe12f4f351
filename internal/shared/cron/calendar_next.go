package cron

import (
	"math"
	"math/bits"
)

// maxSearchYears is the number of years without a matching day after which the search gives up.
const maxSearchYears = 100

func (c *calendarExpr) next(after int64) (tick, planned int64, ok bool) {
	return c.searchCache.next(after, c.searchNextTick)
}

// searchNextTick returns the first tick later than the given Unix time, without using the cache.
func (c *calendarExpr) searchNextTick(after int64) (tick, planned int64, ok bool) {
	if c.hasFixedHours() {
		return c.nextByWallClock(after)
	}
	return c.nextByElapsedTime(after)
}

// nextByWallClock returns the first tick later than the given Unix time, for an expression with
// fixed hours. If the clock is set back, some civil times occur twice, and only the first
// occurrence fires. The search therefore starts just after the highest civil time that the clock
// has ever shown.
func (c *calendarExpr) nextByWallClock(after int64) (tick, planned int64, ok bool) {
	wall, p := c.zone.maxWallTime(after)
	planned, ok = c.nextCivilTime(wall + 1)
	if !ok {
		return 0, 0, false
	}
	return c.zone.firstInstantReachingWall(planned, after+1, p), planned, true
}

// nextByElapsedTime returns the next tick of an expression that has no fixed hours (see
// hasFixedHours). It divides the zone's timeline into periods in which the UTC offset is constant.
// It stops at the first period that contains a matching civil time.
//
// The loop reuses the result of its last search for a match. That search started at the civil time
// "low" and found the match "planned". The loop searches again only if a clock change sets the
// clock to before "low" or after "planned".
func (c *calendarExpr) nextByElapsedTime(after int64) (tick, planned int64, ok bool) {
	t := after + 1
	p := c.zone.periodAt(t)
	low := t + p.utcOffsetSeconds
	planned, ok = c.nextCivilTime(low)
	for {
		if ok && planned-p.utcOffsetSeconds < p.endUnix {
			return planned - p.utcOffsetSeconds, planned, true
		}
		if p.endUnix > maxUnixTime {
			return 0, 0, false
		}
		// Move to the next period of constant UTC offset, which starts at t. The last search
		// started at the civil time "low". Once t is far enough past that time, no clock change can
		// set the clock back to before it. The last search has then covered every possible match.
		t = p.endUnix
		if t >= low+maxOffsetSpreadSeconds/2 {
			if !ok {
				return 0, 0, false
			}
			// Skip ahead to the earliest instant at which a clock with any UTC offset could show
			// the planned time.
			t = max(t, planned-maxOffsetSpreadSeconds/2)
		}
		p = c.zone.periodAt(t)
		if wall := t + p.utcOffsetSeconds; wall < low || ok && wall > planned {
			low = wall
			planned, ok = c.nextCivilTime(low)
		}
	}
}

// nextCivilTime returns the first civil time, at or after the given one, that matches the
// expression and is not excluded.
func (c *calendarExpr) nextCivilTime(from int64) (int64, bool) {
	if from > maxUnixTime+maxOffsetSpreadSeconds {
		return 0, false
	}
	number, second := splitDayAndSecond(from)
	date := civilToTime(from)
	year := date.Year()
	month := int(date.Month())
	dom := date.Day()
	for limit := year + maxSearchYears; year <= limit; {
		n := daysIn(month, year)
		if c.monthBits>>month&1 == 0 {
			number += int64(n - dom + 1)
			second = 0
			dom = 1
			year, month = nextMonth(year, month)
			continue
		}
		first := weekdayOfDayNumber(number - int64(dom-1))
		days := c.matchingDayBits(n, first) &^ c.exclusions.yearlyDayBits[month]
		if c.excludedWeekdays != 0 {
			days &^= dayBitsForWeekdays(c.excludedWeekdays, first)
		}
		for days &= math.MaxUint32 << dom; days != 0; days &= math.MaxUint32 << dom {
			d := bits.TrailingZeros32(days)
			if d != dom {
				number += int64(d - dom)
				second = 0
				dom = d
			}
			if end := skipSpan(c.exclusions.dateRanges, number); end > number {
				return c.nextCivilTime(end * secondsPerDay)
			}
			if t := c.nextAllowedTimeOfDay(weekdayOfDayNumber(number), second); t >= 0 {
				return number*secondsPerDay + t, true
			}
			number++
			second = 0
			dom++
		}
		number += int64(n - dom + 1)
		second = 0
		dom = 1
		year, month = nextMonth(year, month)
	}
	return 0, false
}

func nextMonth(year, month int) (int, int) {
	if month == 12 {
		return year + 1, 1
	}
	return year, month + 1
}

func daysIn(month, year int) int {
	isLeapYear := year%4 == 0 && (year%100 != 0 || year%400 == 0)
	if month == 2 && !isLeapYear {
		return 28
	}
	return maxDaysInMonth(month)
}
