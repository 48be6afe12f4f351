package cron

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// Describe returns an English description of when the rule fires, such as "at 09:00 Monday through
// Friday, Europe/Berlin, except 24 December". Each "H" in an expression is replaced by the value
// that the hash selects.
func (r *Rule) Describe() string {
	parts := make([]string, len(r.tickSources))
	dependsOnZone := !r.exclusions.empty() || !r.config.Start.IsZero() || !r.config.End.IsZero()
	for i, source := range r.tickSources {
		parts[i] = source.describe()
		if _, isInterval := source.(*interval); !isInterval {
			dependsOnZone = true
		}
	}

	text := strings.Join(parts, " and also ")
	if dependsOnZone {
		text += ", " + r.zone.loc.String()
	}
	if !r.config.Start.IsZero() {
		text += ", starting at " + formatCivilTime(r.zone.toWallTime(r.startUnix))
	}
	if !r.config.End.IsZero() {
		text += ", ending before " + formatCivilTime(r.zone.toWallTime(r.endUnix))
	}

	if !r.exclusions.empty() {
		except := make([]string, len(r.exclusions.parsedEntries))
		for i, e := range r.exclusions.parsedEntries {
			except[i] = e.describe()
		}
		text += ", except " + strings.Join(except, ", ")
	}
	return text
}

func (i *interval) describe() string {
	count, unit := i.periodSeconds, "second"
	units := [...]struct {
		seconds int64
		name    string
	}{{secondsPerDay, "day"}, {3600, "hour"}, {60, "minute"}}
	for _, u := range units {
		if i.periodSeconds%u.seconds == 0 {
			count, unit = i.periodSeconds/u.seconds, u.name
			break
		}
	}

	text := "every " + unit
	if count > 1 {
		text = fmt.Sprintf("every %d %ss", count, unit)
	}
	if i.explicitAnchor {
		text += " from " + civilToTime(i.anchorUnix).Format(time.RFC3339)
	}
	return text
}

func (o *oneShot) describe() string { return "once at " + formatCivilTime(o.plannedCivilTime) }

// formatCivilTime formats a civil time, for example "09:00 on 1 January 2027".
func formatCivilTime(civil int64) string { return formatTimeOfDay(civil) + " on " + formatDate(civil) }

// formatTimeOfDay formats the time of day of a civil time as HH:MM, or as HH:MM:SS if the
// seconds are not zero.
func formatTimeOfDay(civil int64) string {
	if _, second := splitDayAndSecond(civil); second%60 != 0 {
		return civilToTime(civil).Format(time.TimeOnly)
	}
	return civilToTime(civil).Format("15:04")
}

func formatDate(civil int64) string { return civilToTime(civil).Format("2 January 2006") }

func (c *calendarExpr) describe() string {
	when := c.describeTimes()
	days := c.describeDays()
	if days == "" && strings.HasPrefix(when, "at ") && !c.coversAllHours() {
		days = " " + everyDayPhrase
	}
	return when + days
}

// describeTimes describes the times of day at which the expression fires. It lists up to three times. For
// more, it prefers a pattern such as "every 15 minutes", then a list of up to eight times, and finally
// describes each field.
func (c *calendarExpr) describeTimes() string {
	timesPerDay := bits.OnesCount64(c.secondBits) * bits.OnesCount64(c.minuteBits) * bits.OnesCount32(c.hourBits)
	if timesPerDay <= 3 {
		return c.describeTimeList()
	}
	if text := c.describeStepPattern(); text != "" {
		return text
	}
	if timesPerDay <= 8 {
		return c.describeTimeList()
	}

	return c.describeTimeFields()
}

// describeTimeFields describes the second, minute and hour fields in turn, as in "at second 30 of minutes 5
// and 20 of every hour".
func (c *calendarExpr) describeTimeFields() string {
	var text string
	switch {
	case c.secondBits == allSixtyBits:
		text = "every second of "
	case c.secondBits != onlySecondZero:
		text = "at " + describeNumbers("second", c.secondBits) + " of "
	}

	switch {
	case c.minuteBits == allSixtyBits:
		text += "every minute"
	case c.secondBits == onlySecondZero:
		text = "at " + describeNumbers("minute", c.minuteBits)
	default:
		text += describeNumbers("minute", c.minuteBits)
	}

	switch {
	case !c.coversAllHours():
		return text + " of " + describeNumbers("hour", uint64(c.hourBits))
	case c.minuteBits == allSixtyBits:
		return text
	}
	return text + " of every hour"
}

func (c *calendarExpr) describeTimeList() string {
	var times []string
	for second := int64(0); second < secondsPerDay; second++ {
		second = c.nextTimeOfDay(second)
		if second < 0 {
			break
		}
		times = append(times, formatTimeOfDay(second))
	}
	return "at " + joinWithAnd(times)
}

// describeStepPattern describes an expression that fires every n seconds, minutes or hours, either
// all day or during one range of hours. It returns "" for other expressions.
func (c *calendarExpr) describeStepPattern() string {
	minuteStep, secondStep := uniformStep(c.minuteBits, 60), uniformStep(c.secondBits, 60)
	everyMinute := c.minuteBits == allSixtyBits

	var every string
	switch {
	case everyMinute && c.secondBits == allSixtyBits:
		every = "every second"
	case everyMinute && c.secondBits != onlySecondZero && secondStep > 0:
		every = fmt.Sprintf("every %d seconds", secondStep)
	case c.secondBits != onlySecondZero:
		return ""
	case everyMinute:
		every = "every minute"
	case bits.OnesCount64(c.minuteBits) == 1:
		return c.describeHourlyPattern()
	case minuteStep > 0:
		every = fmt.Sprintf("every %d minutes", minuteStep)
	default:
		return ""
	}

	if c.coversAllHours() {
		return every
	}
	return c.describeHourRange(every)
}

// describeHourRange appends the first and last time of day to a phrase such as "every minute". It returns
// "" if the expression's hours do not form one range.
func (c *calendarExpr) describeHourRange(every string) string {
	if len(valueRanges(uint64(c.hourBits))) > 1 {
		return ""
	}
	return every + " from " + formatTimeOfDay(c.nextTimeOfDay(0)) + " to " + formatTimeOfDay(c.lastTimeOfDay())
}

// describeHourlyPattern describes an expression that fires at one fixed minute of the hour, as in
// "every hour at minute 15". It is a helper for describeStepPattern.
func (c *calendarExpr) describeHourlyPattern() string {
	minute := bits.TrailingZeros64(c.minuteBits)
	if c.coversAllHours() {
		if minute == 0 {
			return "every hour"
		}
		return "every hour at minute " + strconv.Itoa(minute)
	}

	if n := uniformStep(uint64(c.hourBits), 24); n > 0 {
		return fmt.Sprintf("every %d hours starting at %s", n, formatTimeOfDay(c.nextTimeOfDay(0)))
	}
	return c.describeHourRange("every hour")
}

// lastTimeOfDay returns the last matching time of day, in seconds since midnight.
func (c *calendarExpr) lastTimeOfDay() int64 {
	hour := bits.Len32(c.hourBits) - 1
	minute := bits.Len64(c.minuteBits) - 1
	second := bits.Len64(c.secondBits) - 1
	return int64(hour*3600 + minute*60 + second)
}

// uniformStep returns n if the set is exactly what "*/n" matches in a field with the given number
// of values. For example, it returns 15 for the set {0, 15, 30, 45} and the size 60. The step n
// must be greater than 1 and must divide the size. For the set {0}, the result is the size itself.
// For any other set, the result is 0.
func uniformStep(set uint64, size int) int {
	if set&1 == 0 {
		return 0
	}

	step := size
	if rest := set &^ 1; rest != 0 {
		step = bits.TrailingZeros64(rest)
	}
	if step < 2 || size%step != 0 {
		return 0
	}

	var multiples uint64
	for v := 0; v < size; v += step {
		multiples |= 1 << v
	}
	if multiples != set {
		return 0
	}
	return step
}

// describeNumbers describes a set of numbers with a noun, for example "minute 5" or "minutes 5, 20
// and 30 through 35".
func describeNumbers(noun string, set uint64) string {
	if bits.OnesCount64(set) > 1 {
		noun += "s"
	}
	return noun + " " + describeBitSet(set, strconv.Itoa)
}

// describeBitSet lists the values in set. Three or more consecutive values are written as "a
// through b".
func describeBitSet(set uint64, name func(int) string) string {
	var words []string
	for _, r := range valueRanges(set) {
		if r.lo == r.hi {
			words = append(words, name(r.lo))
		} else {
			words = append(words, name(r.lo)+" through "+name(r.hi))
		}
	}
	return joinWithAnd(words)
}
