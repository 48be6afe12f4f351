package cron

import (
	"slices"
	"sort"
)

// exclusions are the civil times that a rule leaves out. Whole days and parts of
// days are kept apart, so that a calendar can take whole days out of its months
// before it looks for a time.
type exclusions struct {
	// dateRanges are ranges of numbered days, in order and apart from each other.
	dateRanges []dateRange
	// yearlyDayBits has a bit for every day of every month, as dayOfMonthField has them.
	yearlyDayBits [13]uint32
	// windowsByWeekday are the windows of each weekday, in order and apart from each other.
	windowsByWeekday [7][]timeWindow
	// parsedEntries are the strings they were made of.
	parsedEntries []exclusion
}

// dateRange is a row of numbered days, both ends included.
type dateRange struct{ firstDay, lastDay int64 }

// timeWindow is a part of a day in seconds, without its end.
type timeWindow struct{ startSecond, endSecond int64 }

// exclusion is one string of Config.Exclude. One of its three parts is set.
type exclusion struct {
	text  string
	dates *dateRange
	// yearlyRange are a first and a last month and day; the last may come before the
	// first.
	yearlyRange *[2]monthDay
	// weekdays are the weekdays on which a window begins.
	weekdays weekdaySet
	// startMinute and endMinute are minutes since midnight. endMinute is greater than startMinute,
	// and exceeds one day if the window continues past midnight.
	startMinute, endMinute int
}

type monthDay struct{ month, day int }

// weekdaySet has a bit for each weekday, the lowest for Sunday.
type weekdaySet uint8

// compileExclusions makes parts into what lookups need.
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

// addYearlyRange sets the bits from one day to another, around the end of the year
// when they are in that order.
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

// dateRangeEnd returns the last day of the range of dates that a numbered day is in.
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

// windowEnd returns the end of the window that a second of a weekday is in, or the
// second itself.
func (e *exclusions) windowEnd(weekday int, second int64) int64 {
	list := e.windowsByWeekday[weekday]
	i := sort.Search(len(list), func(i int) bool { return list[i].endSecond > second })
	if i < len(list) && list[i].startSecond <= second {
		return list[i].endSecond
	}
	return second
}

// skipExcluded returns the end of what c falls into, a civil time later than c, or c
// itself when it is not excluded. What it returns may be excluded too, by
// another part.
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

// empty reports whether nothing is excluded.
func (e *exclusions) empty() bool { return len(e.parsedEntries) == 0 }

// maxDaysInMonth is how many days a month can have.
func maxDaysInMonth(month int) int {
	switch month {
	case 2:
		return 29
	case 4, 6, 9, 11:
		return 30
	}
	return 31
}
