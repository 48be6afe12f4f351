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
func compileExclusions(entries []exclusion) exclusions {
	compiled := exclusions{parsedEntries: entries}
	for _, entry := range entries {
		switch {
		case entry.dates != nil:
			compiled.dateRanges = append(compiled.dateRanges, *entry.dates)
		case entry.yearlyRange != nil:
			compiled.addYearlyRange(entry.yearlyRange[0], entry.yearlyRange[1])
		default:
			compiled.addWindows(entry)
		}
	}

	compiled.dateRanges = mergeSpans(compiled.dateRanges)
	for i := range compiled.windowsByWeekday {
		compiled.windowsByWeekday[i] = mergeSpans(compiled.windowsByWeekday[i])
	}
	return compiled
}

// addYearlyRange excludes an inclusive range of days in every year. If the last day precedes the
// first, the range wraps around the end of the year.
func (e *exclusions) addYearlyRange(from, to monthDay) {
	for date := from; ; {
		e.yearlyDayBits[date.month] |= 1 << date.day
		if date == to {
			return
		}
		date.day++
		if date.day > maxDaysInMonth(date.month) {
			date = monthDay{month: date.month%12 + 1, day: 1}
		}
	}
}

// addWindows excludes the entry's time window on each of its weekdays. It splits a window that passes midnight.
func (e *exclusions) addWindows(entry exclusion) {
	from, to := int64(entry.startMinute)*60, int64(entry.endMinute)*60
	for weekday := range 7 {
		if entry.weekdays&(1<<weekday) == 0 {
			continue
		}
		e.windowsByWeekday[weekday] = append(e.windowsByWeekday[weekday], span{from, min(to, secondsPerDay)})
		if to > secondsPerDay {
			next := (weekday + 1) % 7
			e.windowsByWeekday[next] = append(e.windowsByWeekday[next], span{0, to - secondsPerDay})
		}
	}
}

// mergeSpans sorts the spans in place, and joins those that overlap or touch.
func mergeSpans(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return int(a.start - b.start) })
	merged := spans[:0]
	for _, next := range spans {
		if n := len(merged); n > 0 && next.start <= merged[n-1].end {
			merged[n-1].end = max(merged[n-1].end, next.end)
		} else {
			merged = append(merged, next)
		}
	}
	return merged
}

// skipSpan returns the end of the span that contains x, or x if there is none. The spans must be
// sorted and must not overlap.
func skipSpan(spans []span, x int64) int64 {
	i := sort.Search(len(spans), func(i int) bool { return spans[i].end > x })
	if i < len(spans) && spans[i].start <= x {
		return spans[i].end
	}
	return x
}

// skipExcluded returns the end of the exclusion that contains a civil time, or that time if it is not
// excluded. The result may itself fall in another exclusion.
func (e *exclusions) skipExcluded(civil int64) int64 {
	dayNumber, second := splitDayAndSecond(civil)
	if end := skipSpan(e.dateRanges, dayNumber); end > dayNumber {
		return end * secondsPerDay
	}
	if date := civilToTime(civil); e.yearlyDayBits[date.Month()]&(1<<date.Day()) != 0 {
		return (dayNumber + 1) * secondsPerDay
	}
	midnight := dayNumber * secondsPerDay
	windows := e.windowsByWeekday[weekdayOfDayNumber(dayNumber)]
	return midnight + skipSpan(windows, second)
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
