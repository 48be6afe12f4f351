package cron

import (
	"fmt"
	"math/bits"
	"strconv"
	"time"
)

// describeDays says on which days and in which months, with a space in front, or
// "" when on all of them.
func (c *calendar) describeDays() string {
	months := ""
	if c.months != allMonths {
		months = describeValues(uint64(c.months), func(m int) string { return time.Month(m).String() })
	}
	switch {
	case c.dom.wildcard && c.dow.wildcard:
		return c.describeInMonths("", months)
	case c.dom.wildcard:
		return c.describeInMonths(withOnPrefix(c.dow.describe()), months)
	case !c.dow.wildcard:
		return c.describeInMonths(" on "+c.dom.describe()+" of the month or"+withOnPrefix(c.dow.describe()), months)
	case months == "":
		return " on " + c.dom.describe() + " of the month"
	case bits.OnesCount16(c.months) == 1 && c.dom.onlyNumbers():
		return " on " + describeValues(uint64(c.dom.days), strconv.Itoa) + " " + months
	}
	return " on " + c.dom.describe() + " of " + months
}

// withOnPrefix puts "on" before days that need it.
func withOnPrefix(days string) string {
	if days == everyDay {
		return " " + days
	}
	return " on " + days
}

const everyDay = "every day"

func (c *calendar) describeInMonths(days, months string) string {
	if months == "" {
		return days
	}
	if days == "" && !c.coversAllHours() {
		days = " " + everyDay
	}
	return days + " in " + months
}

// hasOnlyPlainDays reports whether the field has numbers of days only.
func (f *dayOfMonthField) onlyNumbers() bool {
	return f.offsetsFromLastDay == 0 && f.nearestWorkdays == 0 && f.nearestWorkdaysFromLast == 0
}

func (f *dayOfMonthField) describe() string {
	var words []string
	if f.days != 0 {
		words = append(words, describeNumbers("day", uint64(f.days)))
	}
	for b := f.nearestWorkdays; b != 0; b &= b - 1 {
		words = append(words, fmt.Sprintf("the working day nearest to day %d", bits.TrailingZeros32(b)))
	}
	for b := f.offsetsFromLastDay &^ 1; b != 0; b &= b - 1 {
		words = append(words, "the day "+pluralize(bits.TrailingZeros32(b), "day")+" before the last")
	}
	if f.offsetsFromLastDay&1 != 0 {
		words = append(words, "the last day")
	}
	for b := f.nearestWorkdaysFromLast &^ 1; b != 0; b &= b - 1 {
		words = append(words, "the working day nearest to the day "+pluralize(bits.TrailingZeros32(b), "day")+" before the last")
	}
	if f.nearestWorkdaysFromLast&1 != 0 {
		words = append(words, "the last working day")
	}
	return joinWithAnd(words)
}

func (f *dayOfWeekField) describe() string {
	var words []string
	if f.days != 0 {
		words = append(words, f.days.describe())
	}
	for b := f.nthOfMonth; b != 0; b &= b - 1 {
		i := bits.TrailingZeros64(b)
		words = append(words, fmt.Sprintf("the %s %s", ordinals[i%8], time.Weekday(i/8)))
	}
	for b := f.lastOfMonth; b != 0; b &= b - 1 {
		words = append(words, "the last "+time.Weekday(bits.TrailingZeros8(uint8(b))).String())
	}
	text := joinWithAnd(words)
	if f.nthOfMonth != 0 || f.lastOfMonth != 0 {
		text += " of the month"
	}
	return text
}

var ordinals = [...]string{1: "first", 2: "second", 3: "third", 4: "fourth", 5: "fifth"}

// describe lists weekdays from Monday on.
func (w weekdaySet) describe() string {
	if w == allWeekdays {
		return everyDay
	}
	fromMonday := uint64(w>>1 | w&1<<6)
	return describeValues(fromMonday, func(d int) string { return time.Weekday((d + 1) % 7).String() })
}

func (e *exclusion) describe() string {
	switch {
	case e.dates != nil:
		return describeRange(formatDate(e.dates.from*secondsPerDay), formatDate(e.dates.to*secondsPerDay))
	case e.yearly != nil:
		return describeRange(e.yearly[0].String(), e.yearly[1].String())
	case e.from == 0 && e.to == 24*60:
		return e.days.describe()
	}
	to := fmt.Sprintf("%02d:%02d", e.to/60, e.to%60)
	if e.to > 24*60 {
		to = fmt.Sprintf("%02d:%02d", e.to/60-24, e.to%60)
	}
	return fmt.Sprintf("%s from %02d:%02d to %s", e.days.describe(), e.from/60, e.from%60, to)
}

func (m monthDay) String() string { return fmt.Sprintf("%d %s", m.day, time.Month(m.month)) }

func describeRange(from, to string) string {
	if from == to {
		return from
	}
	return from + " to " + to
}
