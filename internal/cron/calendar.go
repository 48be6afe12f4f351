package cron

import "math/bits"

// calendar is a cron expression: a set of civil times.
type calendar struct {
	secondBits, minuteBits uint64 // one bit per value
	// secondWildcardStep and minuteWildcardStep are n where the field was written as */n, 1
	// for *, 0 for anything else.
	secondWildcardStep, minuteWildcardStep int
	hourBits                               uint32
	monthBits                              uint16 // bits 1 to 12
	dayOfMonth                             dayOfMonthField
	dayOfWeek                              dayOfWeekField

	zone       zone
	exclusions *exclusions
	// excludedWeekdays are the weekdays on which exclusions leave no time of the day.
	excludedWeekdays weekdaySet
	searchCache      *searchCache
}

// dayOfMonthField is the day-of-month field.
type dayOfMonthField struct {
	wildcard      bool   // "*" or "?": says nothing about the day
	dayBits       uint32 // bits 1 to 31
	singleDayBits uint32 // the days that were listed individually
	// offsetsFromLastDay has a bit for each n of L-n, the lowest for L.
	offsetsFromLastDay uint32
	// nearestWorkdays has a bit for each n of nW.
	nearestWorkdays uint32
	// nearestWorkdaysFromLast has a bit for each n of L-nW, the lowest for LW.
	nearestWorkdaysFromLast uint32
}

// dayOfWeekField is the day-of-week field.
type dayOfWeekField struct {
	wildcard bool // "*" or "?"
	weekdays weekdaySet
	// nthWeekdayBits has a bit for each weekday and number of d#n, at 8*d+n.
	nthWeekdayBits uint64
	// lastWeekdaysOfMonth has a bit for each d of dL.
	lastWeekdaysOfMonth weekdaySet
}

const (
	allSixtyBits = 1<<60 - 1
	allHours     = 1<<24 - 1
	allMonths    = 1<<13 - 2
	allWeekdays  = 1<<7 - 1
)

// coversAllHours reports whether all hours are named.
func (c *calendar) coversAllHours() bool { return c.hourBits == allHours }

// hasFixedHours reports whether the hours are fixed, see the package's documentation.
func (c *calendar) hasFixedHours() bool {
	return !c.coversAllHours() && c.minuteWildcardStep == 0 && c.secondWildcardStep == 0
}

// matchingDayBits has a bit for each day of a month that both day fields let
// through, before exclusions. The month has n days and begins on the weekday first.
func (c *calendar) matchingDayBits(n, first int) uint32 {
	switch {
	case c.dayOfMonth.wildcard && c.dayOfWeek.wildcard:
		return 1<<(n+1) - 2
	case c.dayOfWeek.wildcard:
		return c.dayOfMonth.matchingDayBits(n, first)
	case c.dayOfMonth.wildcard:
		return c.dayOfWeek.matchingDayBits(n, first)
	}
	return c.dayOfMonth.matchingDayBits(n, first) | c.dayOfWeek.matchingDayBits(n, first)
}

func (f *dayOfMonthField) matchingDayBits(n, first int) uint32 {
	set := f.dayBits
	for b := f.offsetsFromLastDay; b != 0; b &= b - 1 {
		if d := n - bits.TrailingZeros32(b); d >= 1 {
			set |= 1 << d
		}
	}
	for b := f.nearestWorkdays; b != 0; b &= b - 1 {
		if d := bits.TrailingZeros32(b); d <= n {
			set |= 1 << nearestWorkday(d, n, first)
		}
	}
	for b := f.nearestWorkdaysFromLast; b != 0; b &= b - 1 {
		if d := n - bits.TrailingZeros32(b); d >= 1 {
			set |= 1 << nearestWorkday(d, n, first)
		}
	}
	return set & (1<<(n+1) - 1)
}

// nearestWorkday is the day from Monday to Friday that is nearest to day d
// without leaving the month.
func nearestWorkday(d, n, first int) int {
	switch (first + d - 1) % 7 {
	case 6: // Saturday
		if d > 1 {
			return d - 1
		}
		return d + 2
	case 0: // Sunday
		if d < n {
			return d + 1
		}
		return d - 2
	}
	return d
}

func (f *dayOfWeekField) matchingDayBits(n, first int) uint32 {
	set := dayBitsForWeekdays(f.weekdays, first)
	for b := f.nthWeekdayBits; b != 0; b &= b - 1 {
		i := bits.TrailingZeros64(b)
		set |= 1 << (1 + (i/8-first+7)%7 + 7*(i%8-1))
	}
	for b := f.lastWeekdaysOfMonth; b != 0; b &= b - 1 {
		d := 1 + (bits.TrailingZeros8(uint8(b))-first+7)%7
		set |= 1 << (d + (n-d)/7*7)
	}
	return set & (1<<(n+1) - 2)
}

// dayBitsForWeekdays has a bit for each day 1 to 31 that falls on one of the weekdays.
func dayBitsForWeekdays(days weekdaySet, first int) uint32 {
	if days == 0 {
		return 0
	}
	// The week turned so that its lowest bit is the first of the month, five
	// times, and moved to where day 1 is.
	week := uint64(days)<<7 | uint64(days)
	week = week >> first & allWeekdays
	return uint32((week | week<<7 | week<<14 | week<<21 | week<<28) << 1)
}

// nextTimeOfDay returns the first time of the day that is not before second, -1 when
// there is none.
func (c *calendar) nextTimeOfDay(second int64) int64 {
	h, m, s := int(second/3600), int(second/60%60), int(second%60)
	if c.hourBits>>h&1 != 0 {
		if c.minuteBits>>m&1 != 0 {
			if b := c.secondBits >> s; b != 0 {
				return second + int64(bits.TrailingZeros64(b))
			}
		}
		if b := c.minuteBits >> (m + 1); b != 0 {
			m += 1 + bits.TrailingZeros64(b)
			return int64(h*3600 + m*60 + bits.TrailingZeros64(c.secondBits))
		}
	}
	b := c.hourBits >> (h + 1)
	if b == 0 {
		return -1
	}
	h += 1 + bits.TrailingZeros32(b)
	return int64(h*3600 + bits.TrailingZeros64(c.minuteBits)*60 + bits.TrailingZeros64(c.secondBits))
}

// nextAllowedTimeOfDay is nextTimeOfDay without what the windows of a weekday exclude.
func (c *calendar) nextAllowedTimeOfDay(weekday int, second int64) int64 {
	for second < secondsPerDay {
		t := c.nextTimeOfDay(second)
		if t < 0 {
			return -1
		}
		if second = c.exclusions.windowEnd(weekday, t); second == t {
			return t
		}
	}
	return -1
}

// precompute computes what next needs; called once, when all fields are set.
func (c *calendar) precompute() {
	c.excludedWeekdays, c.searchCache = 0, new(searchCache)
	for d := range 7 {
		if c.nextAllowedTimeOfDay(d, 0) < 0 {
			c.excludedWeekdays |= 1 << d
		}
	}
}

// matchesAnyDate reports whether any month of any year has a day for it, exclusions
// aside.
func (c *calendar) matchesAnyDate() bool {
	for month := 1; month <= 12; month++ {
		if c.monthBits>>month&1 == 0 {
			continue
		}
		for first := range 7 {
			if c.matchingDayBits(maxDaysInMonth(month), first) != 0 || month == 2 && c.matchingDayBits(28, first) != 0 {
				return true
			}
		}
	}
	return false
}
