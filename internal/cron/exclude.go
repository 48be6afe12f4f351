package cron

import (
	"slices"
	"sort"
)

// exclusions are the civil times that a rule leaves out. Whole days and parts of
// days are kept apart, so that a calendar can take whole days out of its months
// before it looks for a time.
type exclusions struct {
	// dates are ranges of numbered days, in order and apart from each other.
	dates []dateRange
	// yearly has a bit for every day of every month, as dayOfMonthField has them.
	yearly [13]uint32
	// weekly are the windows of each weekday, in order and apart from each other.
	weekly [7][]timeWindow
	// entries are the strings they were made of.
	entries []exclusion
}

// dateRange is a row of numbered days, both ends included.
type dateRange struct{ from, to int64 }

// timeWindow is a part of a day in seconds, without its end.
type timeWindow struct{ from, to int64 }

// exclusion is one string of Config.Exclude. One of its three parts is set.
type exclusion struct {
	text  string
	dates *dateRange
	// yearly are a first and a last month and day; the last may come before the
	// first.
	yearly *[2]monthDay
	// days are the weekdays on which a window begins.
	days weekdaySet
	// startMinute and endMinute are minutes since midnight. endMinute is greater than startMinute,
	// and exceeds one day if the window continues past midnight.
	from, to int
}

type monthDay struct{ month, day int }

// weekdaySet has a bit for each weekday, the lowest for Sunday.
type weekdaySet uint8

// compileExclusions makes parts into what lookups need.
func compileExclusions(parts []exclusion) exclusions {
	x := exclusions{entries: parts}
	for _, p := range parts {
		switch {
		case p.dates != nil:
			x.dates = append(x.dates, *p.dates)
		case p.yearly != nil:
			x.addYearly(p.yearly[0], p.yearly[1])
		default:
			x.addWindows(p)
		}
	}
	slices.SortFunc(x.dates, func(a, b dateRange) int { return int(a.from - b.from) })
	merged := x.dates[:0]
	for _, d := range x.dates {
		if n := len(merged); n > 0 && d.from <= merged[n-1].to+1 {
			merged[n-1].to = max(merged[n-1].to, d.to)
		} else {
			merged = append(merged, d)
		}
	}
	x.dates = merged
	for i := range x.weekly {
		x.weekly[i] = mergeWindows(x.weekly[i])
	}
	return x
}

// addYearlyRange sets the bits from one day to another, around the end of the year
// when they are in that order.
func (e *exclusions) addYearly(from, to monthDay) {
	for at := from; ; {
		e.yearly[at.month] |= 1 << at.day
		if at == to {
			return
		}
		if at.day++; at.day > maxDaysInMonth(at.month) {
			at = monthDay{month: at.month%12 + 1, day: 1}
		}
	}
}

func (e *exclusions) addWindows(p exclusion) {
	from, to := int64(p.from)*60, int64(p.to)*60
	for d := range 7 {
		if p.days&(1<<d) == 0 {
			continue
		}
		e.weekly[d] = append(e.weekly[d], timeWindow{from, min(to, secondsPerDay)})
		if to > secondsPerDay {
			next := (d + 1) % 7
			e.weekly[next] = append(e.weekly[next], timeWindow{0, to - secondsPerDay})
		}
	}
}

func mergeWindows(list []timeWindow) []timeWindow {
	slices.SortFunc(list, func(a, b timeWindow) int { return int(a.from - b.from) })
	merged := list[:0]
	for _, w := range list {
		if n := len(merged); n > 0 && w.from <= merged[n-1].to {
			merged[n-1].to = max(merged[n-1].to, w.to)
		} else {
			merged = append(merged, w)
		}
	}
	return merged
}

// dateRangeEnd returns the last day of the range of dates that a numbered day is in.
func (e *exclusions) dateRangeEnd(number int64) (last int64, ok bool) {
	if len(e.dates) == 0 {
		return 0, false
	}
	i := sort.Search(len(e.dates), func(i int) bool { return e.dates[i].to >= number })
	if i == len(e.dates) || e.dates[i].from > number {
		return 0, false
	}
	return e.dates[i].to, true
}

// windowEnd returns the end of the window that a second of a weekday is in, or the
// second itself.
func (e *exclusions) windowEnd(weekday int, second int64) int64 {
	list := e.weekly[weekday]
	i := sort.Search(len(list), func(i int) bool { return list[i].to > second })
	if i < len(list) && list[i].from <= second {
		return list[i].to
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
	if date := civilToTime(c); e.yearly[date.Month()]&(1<<date.Day()) != 0 {
		return (number + 1) * secondsPerDay
	}
	return c - second + e.windowEnd(weekday(number), second)
}

// empty reports whether nothing is excluded.
func (e *exclusions) empty() bool { return len(e.entries) == 0 }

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
