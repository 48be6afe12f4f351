package cron

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// describeDays describes the days and months on which the expression fires, with a leading space.
// It returns "" if the day and month fields are all wildcards.
func (c *calendarExpr) describeDays() string {
	months := ""
	if c.monthBits != allMonths {
		months = describeBitSet(uint64(c.monthBits), func(m int) string { return time.Month(m).String() })
	}

	switch {
	case c.dayOfMonth.wildcard && c.dayOfWeek.wildcard:
		return c.describeInMonths("", months)
	case c.dayOfMonth.wildcard:
		return c.describeInMonths(withOnPrefix(c.dayOfWeek.describe()), months)
	case !c.dayOfWeek.wildcard: // both day fields are restricted
		days := " on " + c.dayOfMonth.describe() + " of the month or" + withOnPrefix(c.dayOfWeek.describe())
		return c.describeInMonths(days, months)
	case months == "":
		return " on " + c.dayOfMonth.describe() + " of the month"
	case bits.OnesCount16(c.monthBits) == 1 && c.dayOfMonth.hasOnlyPlainDays(): // as in "on 24 December"
		return " on " + describeBitSet(uint64(c.dayOfMonth.dayBits), strconv.Itoa) + " " + months
	}
	return " on " + c.dayOfMonth.describe() + " of " + months
}

// withOnPrefix prepares a description of days for appending to a sentence. For example, "Monday"
// becomes " on Monday". Phrases such as "every day" and "Monday through Friday" need no "on", so
// they get only a leading space.
func withOnPrefix(days string) string {
	_, rest, _ := strings.Cut(days, " ")
	if days == everyDayPhrase || strings.HasPrefix(rest, "through ") {
		return " " + days
	}
	return " on " + days
}

const everyDayPhrase = "every day"

func (c *calendarExpr) describeInMonths(days, months string) string {
	if months == "" {
		return days
	}
	if days == "" && !c.coversAllHours() {
		days = " " + everyDayPhrase
	}
	return days + " in " + months
}

// hasOnlyPlainDays reports whether the field has no L or W items.
func (f *dayOfMonthField) hasOnlyPlainDays() bool {
	return f.offsetsFromLastDay == 0 && f.nearestWorkdays == 0 && f.nearestWorkdaysFromLast == 0
}

// describe lists the field's days. In the sets of offsets, bit 0 is the last day itself, which has its own wording.
func (f *dayOfMonthField) describe() string {
	var words []string
	if f.dayBits != 0 {
		words = append(words, describeNumbers("day", uint64(f.dayBits)))
	}

	for day := range setBits(f.nearestWorkdays) {
		words = append(words, fmt.Sprintf("the weekday nearest to day %d", day))
	}
	for offset := range setBits(f.offsetsFromLastDay &^ 1) {
		words = append(words, "the "+formatOrdinal(offset+1)+"-to-last day")
	}
	if f.offsetsFromLastDay&1 != 0 {
		words = append(words, "the last day")
	}

	for offset := range setBits(f.nearestWorkdaysFromLast &^ 1) {
		words = append(words, "the weekday nearest to the "+formatOrdinal(offset+1)+"-to-last day")
	}
	if f.nearestWorkdaysFromLast&1 != 0 {
		words = append(words, "the last weekday")
	}
	return joinWithAnd(words)
}

func (f *dayOfWeekField) describe() string {
	var words []string
	if f.weekdays != 0 {
		words = append(words, f.weekdays.describe())
	}
	for bit := range setBits(f.nthWeekdayBits) {
		weekday, nth := bit/8, bit%8
		words = append(words, fmt.Sprintf("the %s %s", ordinals[nth], time.Weekday(weekday)))
	}
	for weekday := range setBits(f.lastWeekdaysOfMonth) {
		words = append(words, "the last "+time.Weekday(weekday).String())
	}

	text := joinWithAnd(words)
	if f.nthWeekdayBits != 0 || f.lastWeekdaysOfMonth != 0 {
		text += " of the month"
	}
	return text
}

var ordinals = [...]string{1: "first", 2: "second", 3: "third", 4: "fourth", 5: "fifth"}

// describe lists the weekdays in the set, starting the week on Monday.
func (w weekdaySet) describe() string {
	if w == allWeekdays {
		return everyDayPhrase
	}
	// Move Sunday from bit 0 to bit 6, so that it is listed last.
	sunday := w & 1
	fromMonday := uint64(w>>1 | sunday<<6)
	return describeBitSet(fromMonday, func(d int) string { return time.Weekday((d + 1) % 7).String() })
}

func (e *exclusion) describe() string {
	switch {
	case e.dates != nil:
		return describeRange(formatDate(e.dates.start*secondsPerDay), formatDate((e.dates.end-1)*secondsPerDay))
	case e.yearlyRange != nil:
		return describeRange(e.yearlyRange[0].String(), e.yearlyRange[1].String())
	case e.startMinute == 0 && e.endMinute == minutesPerDay:
		return e.weekdays.describe()
	}

	end := e.endMinute
	if end > minutesPerDay {
		end -= minutesPerDay
	}
	return e.weekdays.describe() + " from " + formatMinutes(e.startMinute) + " to " + formatMinutes(end)
}

// formatMinutes formats minutes since midnight as HH:MM.
func formatMinutes(n int) string { return fmt.Sprintf("%02d:%02d", n/60, n%60) }

func (m monthDay) String() string { return fmt.Sprintf("%d %s", m.day, time.Month(m.month)) }

func describeRange(from, to string) string {
	if from == to {
		return from
	}
	return from + " through " + to
}
