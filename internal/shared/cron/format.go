package cron

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
)

// String returns the expression in canonical form, with numbers instead of names. The seconds field
// is omitted if it is just 0. A weekday before "#" or "L" is a name, because the schedulers that have
// this syntax disagree about the numbers.
func (c *calendarExpr) String() string {
	fields := []string{
		formatMinutesOrSeconds(c.minuteWildcardStep, c.minuteBits),
		formatSet(uint64(c.hourBits), &hourFieldSpec),
		c.dayOfMonth.String(),
		formatSet(uint64(c.monthBits), &monthFieldSpec),
		c.dayOfWeek.String(),
	}
	if c.secondBits != 1 || c.secondWildcardStep != 0 {
		fields = append([]string{formatMinutesOrSeconds(c.secondWildcardStep, c.secondBits)}, fields...)
	}
	return strings.Join(fields, " ")
}

// formatMinutesOrSeconds formats a minutes or seconds field. It keeps "*" and "*/n" as they are,
// because the equivalent list of values can behave differently when the clock changes (see
// hasFixedHours).
func formatMinutesOrSeconds(wildcardStep int, set uint64) string {
	switch wildcardStep {
	case 0:
		return strings.Join(formatSetItems(set), ",")
	case 1:
		return "*"
	}
	return "*/" + strconv.Itoa(wildcardStep)
}

// formatSet returns "*" if set contains every value of the field, and a list of values and ranges
// otherwise.
func formatSet(set uint64, spec *fieldSpec) string {
	if bits.OnesCount64(set) == spec.maxValue-spec.minValue+1 {
		return "*"
	}
	return strings.Join(formatSetItems(set), ",")
}

func formatSetItems(set uint64) (items []string) {
	for _, r := range valueRanges(set) {
		if r.lo == r.hi {
			items = append(items, strconv.Itoa(r.lo))
		} else {
			items = append(items, fmt.Sprintf("%d-%d", r.lo, r.hi))
		}
	}
	return items
}

// valueRange is an inclusive range of consecutive values.
type valueRange struct{ lo, hi int }

// valueRanges splits a bit set into ranges of consecutive values. If a range has only two values,
// they are returned separately, so that they print as "1,2" rather than "1-2".
func valueRanges(set uint64) (ranges []valueRange) {
	for set != 0 {
		lo := bits.TrailingZeros64(set)
		length := bits.TrailingZeros64(^(set >> lo))
		hi := lo + length - 1
		set &^= (1<<length - 1) << lo

		if hi == lo+1 {
			ranges = append(ranges, valueRange{lo, lo})
			lo = hi
		}
		ranges = append(ranges, valueRange{lo, hi})
	}
	return ranges
}

func (f *dayOfMonthField) String() string {
	if f.wildcard {
		return "*"
	}

	items := formatSetItems(uint64(f.dayBits))
	for day := range setBits(f.nearestWorkdays) {
		items = append(items, strconv.Itoa(day)+"W")
	}
	for offset := range setBits(f.offsetsFromLastDay) {
		if offset > 0 {
			items = append(items, "L-"+strconv.Itoa(offset))
		} else {
			items = append(items, "L")
		}
	}
	for offset := range setBits(f.nearestWorkdaysFromLast) {
		if offset > 0 {
			items = append(items, "L-"+strconv.Itoa(offset)+"W")
		} else {
			items = append(items, "LW")
		}
	}
	return strings.Join(items, ",")
}

func (f *dayOfWeekField) String() string {
	if f.wildcard {
		return "*"
	}

	items := formatSetItems(uint64(f.weekdays))
	for bit := range setBits(f.nthWeekdayBits) {
		items = append(items, fmt.Sprintf("%s#%d", weekdayNames[bit/8], bit%8))
	}
	for weekday := range setBits(f.lastWeekdaysOfMonth) {
		items = append(items, weekdayNames[weekday]+"L")
	}
	return strings.Join(items, ",")
}
