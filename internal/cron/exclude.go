package cron

import (
	"slices"
	"sort"
)

// exclusions is the compiled set of civil times at which a rule does not fire. Whole days are
// stored separately from time windows, so that a calendar can remove excluded days from a month
// before it searches for a time of day.
type exclusions struct {
	// dateRanges holds the excluded dates as sorted, non-overlapping ranges.
	dateRanges []dateRange
	// yearlyDayBits holds the days that are excluded every year. It is indexed by month, and bit d
	// represents day d.
	yearlyDayBits [13]uint32
	// windowsByWeekday holds the excluded windows of each weekday, sorted and non-overlapping.
	windowsByWeekday [7][]timeWindow
	// parsedEntries holds the original exclusions, for descriptions and warnings.
	parsedEntries []exclusion
}

// dateRange is an inclusive range of days, counted from 1970-01-01.
type dateRange struct{ firstDay, lastDay int64 }

// timeWindow is a half-open interval within one day, in seconds since midnight.
type timeWindow struct{ startSecond, endSecond int64 }

// exclusion is one parsed entry of Config.Exclude. Exactly one of dates, yearlyRange and weekdays
// is set.
type exclusion struct {
	text  string
	dates *dateRange
	// yearlyRange holds the first and last day of a range that recurs every year. If the last day
	// precedes the first, the range wraps around the end of the year.
	yearlyRange *[2]monthDay
	// weekdays contains the weekdays on which the window starts.
	weekdays weekdaySet
	// startMinute and endMinute are minutes since midnight. endMinute is greater than startMinute.
	// If the window continues past midnight, endMinute is greater than 24*60.
	startMinute, endMinute int
}

type monthDay struct{ month, day int }

// weekdaySet is a bit set of weekdays. Bit 0 is Sunday.
type weekdaySet uint8

// compileExclusions sorts and merges parsed exclusions for fast lookup.
func compileExclusions(parts []exclusion) exclusions {
	x := exclusions{parsedEntries: parts}
	for _, e := range parts {
		switch {
		case e.dates != nil:
			x.dateRanges = append(x.dateRanges, *e.dates)
		case e.yearlyRange != nil:
			x.addYearlyRange(e.yearlyRange[0], e.yearlyRange[1])
		default:
			x.addWindows(e)
		}
	}
	slices.SortFunc(x.dateRanges, func(a, b dateRange) int { return int(a.firstDay - b.firstDay) })
	merged := x.dateRanges[:0]
	for _, d := range x.dateRanges {
		if n := len(merged); n > 0 && d.firstDay <= merged[n-1].lastDay+1 {
			merged[n-1].lastDay = max(merged[n-1].lastDay, d.lastDay)
		} else {
			merged = append(merged, d)
		}
	}
	x.dateRanges = merged
	for i := range x.windowsByWeekday {
		x.windowsByWeekday[i] = mergeWindows(x.windowsByWeekday[i])
	}
	return x
}

// addYearlyRange excludes an inclusive range of days in every year. If the last day precedes the
// first, the range wraps around the end of the year.
func (e *exclusions) addYearlyRange(from, to monthDay) {
	for at := from; ; {
		e.yearlyDayBits[at.month] |= 1 << at.day
		if at == to {
			return
		}
		if at.day++; at.day > maxDaysInMonth(at.month) {
			at = monthDay{month: at.month%12 + 1, day: 1}
		}
	}
}

func (e *exclusions) addWindows(p exclusion) {
	from, to := int64(p.startMinute)*60, int64(p.endMinute)*60
	for d := range 7 {
		if p.weekdays&(1<<d) == 0 {
			continue
		}
		e.windowsByWeekday[d] = append(e.windowsByWeekday[d], timeWindow{from, min(to, secondsPerDay)})
		if to > secondsPerDay {
			next := (d + 1) % 7
			e.windowsByWeekday[next] = append(e.windowsByWeekday[next], timeWindow{0, to - secondsPerDay})
		}
	}
}

func mergeWindows(list []timeWindow) []timeWindow {
	slices.SortFunc(list, func(a, b timeWindow) int { return int(a.startSecond - b.startSecond) })
	merged := list[:0]
	for _, w := range list {
		if n := len(merged); n > 0 && w.startSecond <= merged[n-1].endSecond {
			merged[n-1].endSecond = max(merged[n-1].endSecond, w.endSecond)
		} else {
			merged = append(merged, w)
		}
	}
	return merged
}

// dateRangeEnd returns the last day of the excluded date range that contains the given day number.
// ok is false if no range contains it.
func (e *exclusions) dateRangeEnd(number int64) (last int64, ok bool) {
	if len(e.dateRanges) == 0 {
		return 0, false
	}
	i := sort.Search(len(e.dateRanges), func(i int) bool { return e.dateRanges[i].lastDay >= number })
	if i == len(e.dateRanges) || e.dateRanges[i].firstDay > number {
		return 0, false
	}
	return e.dateRanges[i].lastDay, true
}

// windowEnd looks for an excluded window that contains the given time of day on the given weekday,
// and returns the window's end. If there is no such window, it returns the time unchanged. Both
// times are in seconds since midnight.
func (e *exclusions) windowEnd(weekday int, second int64) int64 {
	list := e.windowsByWeekday[weekday]
	i := sort.Search(len(list), func(i int) bool { return list[i].endSecond > second })
	if i < len(list) && list[i].startSecond <= second {
		return list[i].endSecond
	}
	return second
}

// skipExcluded returns the end of the exclusion that contains the civil time c, or c if it is not
// excluded. The result may itself fall in another exclusion.
func (e *exclusions) skipExcluded(c int64) int64 {
	number, second := splitDayAndSecond(c)
	if last, ok := e.dateRangeEnd(number); ok {
		return (last + 1) * secondsPerDay
	}
	if date := civilToTime(c); e.yearlyDayBits[date.Month()]&(1<<date.Day()) != 0 {
		return (number + 1) * secondsPerDay
	}
	return c - second + e.windowEnd(weekdayOfDayNumber(number), second)
}

func (e *exclusions) empty() bool { return len(e.parsedEntries) == 0 }

// maxDaysInMonth returns the number of days that the month has in a leap year.
func maxDaysInMonth(month int) int {
	switch month {
	case 2:
		return 29
	case 4, 6, 9, 11:
		return 30
	}
	return 31
}
