package cron

import (
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// Warnings returns a message for each behavior that the rule's author may not expect, such as
// skipped months or the effect of a clock change. It considers only ticks later than the given
// time. The messages have no final period. The call takes microseconds for most rules, and tens of
// milliseconds for the largest.
func (r *Rule) Warnings(from time.Time) []string {
	now := max(floorUnix(from), minUnixTime)
	if _, ok := r.next(now); !ok {
		return []string{r.warnNeverFires(now)}
	}

	var warnings []string
	for i, source := range r.tickSources {
		if expr, ok := source.(*calendarExpr); ok {
			text := quoteTruncated(r.config.Expressions[i])
			warnings = append(warnings, expr.warnBothDayFields(text)...)
			warnings = append(warnings, expr.warnSkippedMonths(text, r.zone.toWallTime(max(now, r.startUnix)))...)
		}
	}

	for _, source := range r.tickSources {
		for _, warning := range r.warnClockChanges(source, now) {
			if !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
	}
	return append(warnings, r.warnUnusedExclusions(now)...)
}

// warnNeverFires explains why the rule has no tick after now.
func (r *Rule) warnNeverFires(now int64) string {
	text := "the schedule never fires after " + civilToTime(now).Format(time.RFC3339)
	if r.endUnix <= now+1 {
		return text + " because it ended at " + formatRFC3339(r.config.End)
	}

	last := int64(minUnixTime)
	for _, source := range r.tickSources {
		tick, _, ok := withoutExclusions(source).next(max(now, r.startUnix-1))
		if ok && tick < r.endUnix {
			return text + " because all of its remaining times are excluded"
		}
		if ok {
			return text + " because it ends before its next planned time, " + civilToTime(tick).Format(time.RFC3339)
		}
		if o, single := source.(*oneShot); single {
			last = max(last, o.tickUnix)
		}
	}

	if last > minUnixTime {
		text += " because its last planned time was " + civilToTime(last).Format(time.RFC3339)
	}
	return text
}

// withoutExclusions returns a copy of source that ignores the rule's exclusions.
func withoutExclusions(source tickSource) tickSource {
	none := new(exclusions)
	switch t := source.(type) {
	case *calendarExpr:
		c := *t
		c.exclusions = none
		c.precompute()
		return &c
	case *interval:
		i := *t
		i.exclusions = none
		i.searchCache = new(searchCache)
		return &i
	case *oneShot:
		o := *t
		o.exclusions = none
		return &o
	}
	return source
}

// warnBothDayFields warns if an expression restricts both the day of the month and the day of the
// week. Such an expression fires when either field matches. Users often expect it to fire only when
// both fields match.
func (c *calendarExpr) warnBothDayFields(text string) []string {
	if c.dayOfMonth.wildcard || c.dayOfWeek.wildcard {
		return nil
	}
	return []string{fmt.Sprintf("%s restricts both the day of the month and the day of the week, so it fires when either field matches: "+
		"on %s of the month, and also%s",
		text, c.dayOfMonth.describe(), withOnPrefix(c.dayOfWeek.describe()))}
}

// lookaheadMonths is the number of months that warnSkippedMonths examines.
const lookaheadMonths = 12

// warnSkippedMonths warns if some upcoming months lack a day that the expression specifies, such as
// day 31. If the expression does not fire at all in some months, that is the only warning. Otherwise, there
// is one for each missing day. Only an expression that restricts exactly one of the day fields is examined.
func (c *calendarExpr) warnSkippedMonths(text string, wall int64) (warnings []string) {
	restrictsOneDayField := c.dayOfMonth.wildcard != c.dayOfWeek.wildcard
	if !restrictsOneDayField {
		return nil
	}

	date := civilToTime(wall)
	year, month := date.Year(), int(date.Month())
	emptyMonths := 0
	var monthsWithout [32]int // indexed by day
	for remaining := lookaheadMonths; remaining > 0; year, month = nextMonth(year, month) {
		if c.monthBits>>month&1 == 0 {
			continue
		}
		remaining--

		monthDays := daysIn(month, year)
		firstWeekday := int(time.Date(year, time.Month(month), 1, 0, 0, 0, 0, time.UTC).Weekday())
		if c.matchingDayBits(monthDays, firstWeekday) == 0 {
			emptyMonths++
			continue
		}
		for day := monthDays + 1; day <= 31; day++ {
			monthsWithout[day]++
		}
	}

	ofMonths := fmt.Sprintf("of the next %d months", lookaheadMonths)
	if c.monthBits != allMonths {
		ofMonths = fmt.Sprintf("of the next %d months that its month field allows", lookaheadMonths)
	}
	if emptyMonths > 0 {
		return []string{fmt.Sprintf("%s skips %d %s because it fires only on %s",
			text, emptyMonths, ofMonths, c.describeMissingDays())}
	}

	for day := 29; day <= 31; day++ {
		if c.dayOfMonth.singleDayBits>>day&1 != 0 && monthsWithout[day] > 0 {
			warnings = append(warnings, fmt.Sprintf(
				"%s includes day %d, which does not exist in %d %s; use L for the last day of the month",
				text, day, monthsWithout[day], ofMonths))
		}
	}
	return warnings
}

// describeMissingDays describes the days in the expression that do not exist in every month. It
// also suggests an alternative that does exist in every month.
func (c *calendarExpr) describeMissingDays() string {
	switch {
	case c.dayOfMonth.wildcard:
		day := bits.TrailingZeros64(c.dayOfWeek.nthWeekdayBits) / 8
		return fmt.Sprintf("%s; use %sL for the last %s of the month",
			c.dayOfWeek.describe(), weekdayNames[day], time.Weekday(day))
	case c.dayOfMonth.dayBits == 0 && c.dayOfMonth.offsetsFromLastDay == 0:
		return c.dayOfMonth.describe() + "; use LW for the last weekday of the month"
	}
	return c.dayOfMonth.describe() + "; use L for the last day of the month"
}

// dstLookaheadSeconds is how far ahead warnClockChanges searches for clock changes, about 13
// months.
const dstLookaheadSeconds = 396 * secondsPerDay

// warnClockChanges returns a warning for each upcoming clock change that skips or repeats a
// scheduled time of source. There are no warnings for "@every", or for a cron expression
// that matches every hour.
func (r *Rule) warnClockChanges(source tickSource, now int64) (warnings []string) {
	byElapsedTime := false
	switch t := source.(type) {
	case *interval:
		return nil
	case *calendarExpr:
		if t.coversAllHours() {
			return nil
		}
		byElapsedTime = !t.hasFixedHours()
	}

	period := r.zone.periodAt(now)
	for period.endUnix <= now+dstLookaheadSeconds {
		next := r.zone.periodAt(period.endUnix)
		wallBefore := period.endUnix + period.utcOffsetSeconds
		wallAfter := period.endUnix + next.utcOffsetSeconds
		first, count := r.countPlannedBetween(source, min(wallBefore, wallAfter), max(wallBefore, wallAfter), now)
		if count > 0 {
			warnings = append(warnings, r.describeClockChange(wallBefore, wallAfter, first, count, byElapsedTime))
		}
		period = next
	}
	return warnings
}

// describeClockChange returns the warning for a clock that jumps between two civil times. The jump skips or
// repeats count scheduled times, starting with first. byElapsedTime is set if the expression has no fixed hours.
func (r *Rule) describeClockChange(wallBefore, wallAfter, first int64, count int, byElapsedTime bool) string {
	day := civilToTime(first).Format(time.DateOnly)
	times := formatTimeOfDay(first)
	missingPhrase := "does not exist"
	occurVerb := "occurs"
	skippedTimes := "that time"
	firesAt := "at "
	if count > 1 {
		others := pluralize(count-1, "other scheduled time")
		if count == maxCountedTicks {
			others = "many other scheduled times"
		}
		times += " and " + others
		missingPhrase = "do not exist"
		occurVerb = "occur"
		skippedTimes = "those times"
		firesAt = "once at "
	}

	movesBack := wallAfter <= wallBefore
	if movesBack {
		occurrence := "only the first time"
		if byElapsedTime {
			occurrence = "both times"
		}
		return fmt.Sprintf("%s %s twice on %s in %s because the clock moves back; the schedule fires %s",
			times, occurVerb, day, r.zone.loc, occurrence)
	}
	if byElapsedTime {
		return fmt.Sprintf("%s %s on %s in %s because the clock moves forward; the schedule skips %s",
			times, missingPhrase, day, r.zone.loc, skippedTimes)
	}

	firesAt += formatTimeOfDay(wallAfter)
	if newDay := civilToTime(wallAfter).Format(time.DateOnly); newDay != day {
		firesAt += " on " + newDay
	}
	return fmt.Sprintf("%s %s on %s in %s because the clock moves forward; the schedule fires %s instead",
		times, missingPhrase, day, r.zone.loc, firesAt)
}

// maxCountedTicks is the highest count that countPlannedBetween returns.
const maxCountedTicks = 60

// countPlannedBetween counts the ticks of t whose planned civil time is in the range [low, high).
// It skips past ticks, and ticks outside the rule's start and end. It returns the planned time of
// the first counted tick, and the count. The count is capped at maxCountedTicks.
func (r *Rule) countPlannedBetween(t tickSource, low, high, now int64) (first int64, count int) {
	countTick := func(planned, tick int64) {
		if tick <= now || tick < r.startUnix || tick >= r.endUnix {
			return
		}
		if count == 0 {
			first = planned
		}
		count++
	}

	switch t := t.(type) {
	case *calendarExpr:
		planned, ok := t.nextCivilTime(low)
		for ok && planned < high && count < maxCountedTicks {
			countTick(planned, r.zone.toInstant(planned))
			planned, ok = t.nextCivilTime(planned + 1)
		}
	case *oneShot:
		inRange := low <= t.plannedCivilTime && t.plannedCivilTime < high
		if inRange && r.zone.toInstant(t.plannedCivilTime) == t.tickUnix {
			countTick(t.plannedCivilTime, t.tickUnix)
		}
	}
	return first, count
}
