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
	dateRanges []span
	// yearlyDayBits holds the days that are excluded every year. It is indexed by month, and bit d
	// represents day d.
	yearlyDayBits [13]uint32
	// windowsByWeekday holds the excluded windows of each weekday, sorted and non-overlapping.
	windowsByWeekday [7][]span
	// parsedEntries holds the original exclusions, for descriptions and warnings.
	parsedEntries []exclusion
}

// span is a half-open interval. A date range counts days from 1970-01-01, and a time window counts
// seconds from midnight.
type span struct{ start, end int64 }

// exclusion is one parsed entry of Config.Exclude. Exactly one of dates, yearlyRange and weekdays
// is set.
type exclusion struct {
	text  string
	dates *span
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
	x.dateRanges = mergeSpans(x.dateRanges)
	for i := range x.windowsByWeekday {
		x.windowsByWeekday[i] = mergeSpans(x.windowsByWeekday[i])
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
		at.day++
		if at.day > maxDaysInMonth(at.month) {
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
		e.windowsByWeekday[d] = append(e.windowsByWeekday[d], span{from, min(to, secondsPerDay)})
		if to > secondsPerDay {
			next := (d + 1) % 7
			e.windowsByWeekday[next] = append(e.windowsByWeekday[next], span{0, to - secondsPerDay})
		}
	}
}

func mergeSpans(list []span) []span {
	slices.SortFunc(list, func(a, b span) int { return int(a.start - b.start) })
	merged := list[:0]
	for _, w := range list {
		if n := len(merged); n > 0 && w.start <= merged[n-1].end {
			merged[n-1].end = max(merged[n-1].end, w.end)
		} else {
			merged = append(merged, w)
		}
	}
	return merged
}

// skipSpan returns the end of the span that contains x, or x if there is none. The spans must be
// sorted and must not overlap.
func skipSpan(list []span, x int64) int64 {
	i := sort.Search(len(list), func(i int) bool { return list[i].end > x })
	if i < len(list) && list[i].start <= x {
		return list[i].end
	}
	return x
}

// skipExcluded returns the end of the exclusion that contains the civil time c, or c if it is not
// excluded. The result may itself fall in another exclusion.
func (e *exclusions) skipExcluded(c int64) int64 {
	number, second := splitDayAndSecond(c)
	if end := skipSpan(e.dateRanges, number); end > number {
		return end * secondsPerDay
	}
	if date := civilToTime(c); e.yearlyDayBits[date.Month()]&(1<<date.Day()) != 0 {
		return (number + 1) * secondsPerDay
	}
	return c - second + skipSpan(e.windowsByWeekday[weekdayOfDayNumber(number)], second)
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
