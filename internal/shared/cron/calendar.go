package cron

import (
	"iter"
	"math/bits"
)

// calendarExpr is a parsed cron expression. It represents a set of civil times.
type calendarExpr struct {
	secondBits, minuteBits uint64 // one bit per value
	// secondWildcardStep and minuteWildcardStep are n if the field was written as "*/n", 1 if it
	// was "*", and 0 otherwise.
	secondWildcardStep, minuteWildcardStep int
	hourBits                               uint32
	monthBits                              uint16 // bits 1 to 12
	dayOfMonth                             dayOfMonthField
	dayOfWeek                              dayOfWeekField

	zone       zone
	exclusions *exclusions
	// excludedWeekdays contains the weekdays that never have a tick, because every time of day that
	// the expression matches falls in an exclusion window.
	excludedWeekdays weekdaySet
	searchCache      *searchCache
}

// dayOfMonthField is the parsed day-of-month field of a cron expression.
type dayOfMonthField struct {
	wildcard      bool   // the field is "*" or "?" and does not restrict the day
	dayBits       uint32 // bits 1 to 31
	singleDayBits uint32 // the days that were listed individually
	// offsetsFromLastDay has bit n set for each "L-n" item. Bit 0 represents "L".
	offsetsFromLastDay uint32
	// nearestWorkdays has bit n set for each "nW" item.
	nearestWorkdays uint32
	// nearestWorkdaysFromLast has bit n set if the expression contains "L-nW", the workday nearest
	// to n days before the month's last day. Bit 0 represents "LW".
	nearestWorkdaysFromLast uint32
}

// dayOfWeekField is the parsed day-of-week field of a cron expression.
type dayOfWeekField struct {
	wildcard bool // the field is "*" or "?"
	weekdays weekdaySet
	// nthWeekdayBits has bit 8*d+n set for each "d#n" item (the nth occurrence of weekday d in the
	// month).
	nthWeekdayBits uint64
	// lastWeekdaysOfMonth has bit d set for each "dL" item (the last occurrence of weekday d in the
	// month).
	lastWeekdaysOfMonth weekdaySet
}

const (
	allSixtyBits = 1<<60 - 1
	allHours     = 1<<24 - 1
	allMonths    = 1<<13 - 2
	allWeekdays  = 1<<7 - 1
	// onlySecondZero is the secondBits of an expression that fires on the full minute.
	onlySecondZero = 1
)

// allDayBits returns the set of all days of a month, which is bits 1 to monthDays.
func allDayBits(monthDays int) uint32 { return 1<<(monthDays+1) - 2 }

func (c *calendarExpr) coversAllHours() bool { return c.hourBits == allHours }

// hasFixedHours reports whether the expression fires at fixed wall-clock times, even across a clock
// change such as daylight saving time. Other expressions fire by elapsed time. See the package
// documentation.
func (c *calendarExpr) hasFixedHours() bool {
	return !c.coversAllHours() && c.minuteWildcardStep == 0 && c.secondWildcardStep == 0
}

// matchingDayBits returns a bit set of the days on which the expression matches, in a month that has
// monthDays days and starts on firstWeekday. If the expression restricts both the day of the month and
// the day of the week, a day needs to match only one of them. Exclusions are not applied.
func (c *calendarExpr) matchingDayBits(monthDays, firstWeekday int) uint32 {
	switch {
	case c.dayOfMonth.wildcard && c.dayOfWeek.wildcard:
		return allDayBits(monthDays)
	case c.dayOfWeek.wildcard:
		return c.dayOfMonth.matchingDayBits(monthDays, firstWeekday)
	case c.dayOfMonth.wildcard:
		return c.dayOfWeek.matchingDayBits(monthDays, firstWeekday)
	}
	return c.dayOfMonth.matchingDayBits(monthDays, firstWeekday) | c.dayOfWeek.matchingDayBits(monthDays, firstWeekday)
}

func (f *dayOfMonthField) matchingDayBits(monthDays, firstWeekday int) uint32 {
	set := f.dayBits
	for offset := range setBits(f.offsetsFromLastDay) {
		if offset < monthDays {
			set |= 1 << (monthDays - offset)
		}
	}

	for day := range setBits(f.nearestWorkdays) {
		if day <= monthDays {
			set |= 1 << nearestWorkday(day, monthDays, firstWeekday)
		}
	}
	for offset := range setBits(f.nearestWorkdaysFromLast) {
		if offset < monthDays {
			set |= 1 << nearestWorkday(monthDays-offset, monthDays, firstWeekday)
		}
	}
	return set & allDayBits(monthDays)
}

// nearestWorkday returns the workday (Monday to Friday) that is nearest to the given day within the same
// month. The month starts on firstWeekday, where 0 is Sunday.
func nearestWorkday(day, monthDays, firstWeekday int) int {
	switch (firstWeekday + day - 1) % 7 {
	case 6: // Saturday
		if day > 1 {
			return day - 1
		}
		return day + 2 // Friday is in the previous month, so use Monday
	case 0: // Sunday
		if day < monthDays {
			return day + 1
		}
		return day - 2 // Monday is in the next month, so use Friday
	}
	return day
}

func (f *dayOfWeekField) matchingDayBits(monthDays, firstWeekday int) uint32 {
	set := dayBitsForWeekdays(f.weekdays, firstWeekday)
	firstDayOn := func(weekday int) int { return 1 + (weekday-firstWeekday+7)%7 }

	for bit := range setBits(f.nthWeekdayBits) {
		weekday, nth := bit/8, bit%8
		set |= 1 << (firstDayOn(weekday) + 7*(nth-1))
	}
	for weekday := range setBits(f.lastWeekdaysOfMonth) {
		day := firstDayOn(weekday)
		laterWeeks := (monthDays - day) / 7
		set |= 1 << (day + 7*laterWeeks)
	}
	return set & allDayBits(monthDays)
}

// dayBitsForWeekdays converts a set of weekdays to days of a month that starts on firstWeekday. Bit n of
// the result is set if day n falls on one of the weekdays. Bits beyond the end of the month may be set.
func dayBitsForWeekdays(days weekdaySet, firstWeekday int) uint32 {
	if days == 0 {
		return 0
	}

	// Convert the set of weekdays to a set of days of the month:
	//  1. Rotate the bits so that bit 0 is the weekday on which the month starts.
	//  2. Repeat that week five times.
	//  3. Shift left by one, so that bit n stands for day n.
	week := uint64(days)<<7 | uint64(days)
	week = week >> firstWeekday & allWeekdays
	return uint32((week | week<<7 | week<<14 | week<<21 | week<<28) << 1)
}

// nextTimeOfDay returns the first matching time of day at or after the given second, or -1 if there
// is none. The argument and the result are in seconds since midnight.
func (c *calendarExpr) nextTimeOfDay(second int64) int64 {
	hour := int(second / 3600)
	minute := int(second / 60 % 60)

	// If the current hour matches, try the rest of the current minute, and then the hour's later minutes.
	if c.hourBits>>hour&1 != 0 {
		secondsLeft := c.secondBits >> (second % 60)
		if c.minuteBits>>minute&1 != 0 && secondsLeft != 0 {
			return second + int64(bits.TrailingZeros64(secondsLeft))
		}
		if laterMinutes := c.minuteBits >> (minute + 1); laterMinutes != 0 {
			minute += 1 + bits.TrailingZeros64(laterMinutes)
			return int64(hour*3600 + minute*60 + bits.TrailingZeros64(c.secondBits))
		}
	}

	laterHours := c.hourBits >> (hour + 1)
	if laterHours == 0 {
		return -1
	}
	hour += 1 + bits.TrailingZeros32(laterHours)
	return int64(hour*3600 + bits.TrailingZeros64(c.minuteBits)*60 + bits.TrailingZeros64(c.secondBits))
}

// nextAllowedTimeOfDay is like nextTimeOfDay but skips the exclusion windows of the given weekday.
func (c *calendarExpr) nextAllowedTimeOfDay(weekday int, second int64) int64 {
	for second < secondsPerDay {
		match := c.nextTimeOfDay(second)
		if match < 0 {
			return -1
		}
		windowEnd := skipSpan(c.exclusions.windowsByWeekday[weekday], match)
		if windowEnd == match { // no window contains the match
			return match
		}
		second = windowEnd
	}
	return -1
}

// precompute computes excludedWeekdays and resets the search cache. Call it after setting all other
// fields.
func (c *calendarExpr) precompute() {
	c.excludedWeekdays = 0
	c.searchCache = new(searchCache)

	for weekday := range 7 {
		if c.nextAllowedTimeOfDay(weekday, 0) < 0 {
			c.excludedWeekdays |= 1 << weekday
		}
	}
}

// matchesAnyDate reports whether the day and month fields match at least one date in some year. It
// ignores exclusions.
func (c *calendarExpr) matchesAnyDate() bool {
	for month := range setBits(c.monthBits) {
		for firstWeekday := range 7 {
			matchesLeapYear := c.matchingDayBits(maxDaysInMonth(month), firstWeekday) != 0
			matchesShortFebruary := month == 2 && c.matchingDayBits(28, firstWeekday) != 0
			if matchesLeapYear || matchesShortFebruary {
				return true
			}
		}
	}
	return false
}

// setBits yields the positions of the bits that are set, in ascending order.
func setBits[T ~uint8 | uint16 | uint32 | uint64](set T) iter.Seq[int] {
	return func(yield func(int) bool) {
		for rest := uint64(set); rest != 0; rest &= rest - 1 {
			if !yield(bits.TrailingZeros64(rest)) {
				return
			}
		}
	}
}
