package cron

import (
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// Warnings says what may surprise whoever wrote the rule, looking ahead from an
// instant: one sentence each, without a final stop. A rule without surprises has
// none. It takes microseconds for most rules, and some tens of milliseconds for the
// largest.
func (r *Rule) Warnings(from time.Time) []string {
	now := max(floorUnix(from), minUnixTime)
	if _, ok := r.next(now); !ok {
		return []string{r.warnNeverFires(now)}
	}
	var warnings []string
	for i, t := range r.tickSources {
		if c, ok := t.(*calendar); ok {
			text := quoteTruncated(r.config.Expressions[i])
			warnings = append(warnings, c.warnBothDayFields(text)...)
			warnings = append(warnings, c.warnSkippedMonths(text, r.zone.toWallTime(max(now, r.startUnix)))...)
		}
	}
	for _, t := range r.tickSources {
		for _, w := range r.warnClockChanges(t, now) {
			if !slices.Contains(warnings, w) {
				warnings = append(warnings, w)
			}
		}
	}
	return append(warnings, r.warnUnusedExclusions(now)...)
}

// warnNeverFires says why there is no tick any more.
func (r *Rule) warnNeverFires(now int64) string {
	text := "fires 0 times after " + civilToTime(now).Format(time.RFC3339)
	if r.endUnix <= now+1 {
		return text + ": it ended at " + formatRFC3339(r.config.End)
	}
	last := int64(minUnixTime)
	for _, t := range r.tickSources {
		tick, _, ok := copyWithExclusions(t, &exclusions{}).next(max(now, r.startUnix-1))
		if ok && tick < r.endUnix {
			return text + ": everything it plans is excluded"
		}
		if ok {
			return text + ": its next time would be " + civilToTime(tick).Format(time.RFC3339) + ", and it ends before"
		}
		if o, single := t.(*oneShot); single {
			last = max(last, o.tickUnix)
		}
	}
	if last > minUnixTime {
		text += ": its last time was " + civilToTime(last).Format(time.RFC3339)
	}
	return text
}

// copyWithExclusions returns a copy of t that uses the exclusions e.
func copyWithExclusions(t tickSource, e *exclusions) tickSource {
	switch t := t.(type) {
	case *calendar:
		c := *t
		c.exclusions = e
		c.precompute()
		return &c
	case *interval:
		i := *t
		i.exclusions, i.searchCache = e, new(searchCache)
		return &i
	case *oneShot:
		o := *t
		o.exclusions = e
		return &o
	}
	return t
}

// warnBothDayFields says what two day fields mean together.
func (c *calendar) warnBothDayFields(text string) []string {
	if c.dayOfMonth.wildcard || c.dayOfWeek.wildcard {
		return nil
	}
	return []string{fmt.Sprintf("%s fires when either of its day fields matches: on %s of the month, and also on %s",
		text, c.dayOfMonth.describe(), c.dayOfWeek.describe())}
}

// lookaheadMonths is over how many months warnSkippedMonths counts.
const lookaheadMonths = 12

// warnSkippedMonths counts the months that lack the days of the expression.
func (c *calendar) warnSkippedMonths(text string, wall int64) (warnings []string) {
	if c.dayOfMonth.wildcard == c.dayOfWeek.wildcard {
		return nil
	}
	date := civilToTime(wall)
	year, month := date.Year(), int(date.Month())
	empty, missing := 0, [32]int{}
	for remaining := lookaheadMonths; remaining > 0; year, month = nextMonth(year, month) {
		if c.monthBits>>month&1 == 0 {
			continue
		}
		remaining--
		n := daysIn(month, year)
		first := int(time.Date(year, time.Month(month), 1, 0, 0, 0, 0, time.UTC).Weekday())
		if c.matchingDayBits(n, first) == 0 {
			empty++
			continue
		}
		for d := n + 1; d <= 31; d++ {
			missing[d]++
		}
	}
	of := fmt.Sprintf("of the next %d months", lookaheadMonths)
	if c.monthBits != allMonths {
		of = fmt.Sprintf("of the next %d months that it names", lookaheadMonths)
	}
	if empty > 0 {
		return []string{fmt.Sprintf("%s skips %d %s, for lack of %s", text, empty, of, c.describeMissingDays())}
	}
	for d := 29; d <= 31; d++ {
		if c.dayOfMonth.singleDayBits>>d&1 != 0 && missing[d] > 0 {
			warnings = append(warnings, fmt.Sprintf("%s misses its day %d in %d %s (L is the last day of any month)", text, d, missing[d], of))
		}
	}
	return warnings
}

// describeMissingDays names what some months don't have, and what they all have.
func (c *calendar) describeMissingDays() string {
	switch {
	case c.dayOfMonth.wildcard:
		return fmt.Sprintf("%s (%dL is the last one of any month)", c.dayOfWeek.describe(), bits.TrailingZeros64(c.dayOfWeek.nthWeekdayBits)/8)
	case c.dayOfMonth.dayBits == 0 && c.dayOfMonth.offsetsFromLastDay == 0:
		return c.dayOfMonth.describe() + " (LW is the last working day of any month)"
	}
	return c.dayOfMonth.describe() + " (L is the last day of any month)"
}

// dstLookaheadSeconds is how far changes of the clock are looked for: a year and a month.
const dstLookaheadSeconds = 396 * secondsPerDay

// warnClockChanges describes how t behaves at clock changes, unless it matches all hours.
func (r *Rule) warnClockChanges(t tickSource, now int64) (warnings []string) {
	elapsed := false
	switch t := t.(type) {
	case *interval:
		return nil
	case *calendar:
		if t.coversAllHours() {
			return nil
		}
		elapsed = !t.hasFixedHours()
	}
	p := r.zone.periodAt(now)
	for p.endUnix <= now+dstLookaheadSeconds {
		at := p.endUnix
		after := r.zone.periodAt(at)
		low, high := at+p.utcOffsetSeconds, at+after.utcOffsetSeconds
		gap := low < high
		first, n := r.countPlannedBetween(t, min(low, high), max(low, high), now)
		if p = after; n == 0 {
			continue
		}
		times, missingPhrase, occurVerb, firesPhrase, skipsPhrase := formatTimeOfDay(first), "doesn't exist", "comes", "it fires", "it doesn't fire"
		if n > 1 {
			others := pluralize(n-1, "other time")
			if n == maxCountedTicks {
				others = "many other times"
			}
			times, missingPhrase, occurVerb, firesPhrase, skipsPhrase = times+" and "+others, "don't exist", "come", "they fire", "they don't fire"
		}
		day := civilToTime(first).Format(time.DateOnly)
		if !gap {
			occurrence := "the first time"
			if elapsed {
				occurrence = "both times"
			}
			warnings = append(warnings, fmt.Sprintf("%s %s twice on %s in %s; %s %s", times, occurVerb, day, r.zone.loc, firesPhrase, occurrence))
			continue
		}
		if elapsed {
			warnings = append(warnings, fmt.Sprintf("%s %s on %s in %s; %s then", times, missingPhrase, day, r.zone.loc, skipsPhrase))
			continue
		}
		fires := formatTimeOfDay(high)
		if d := civilToTime(high).Format(time.DateOnly); d != day {
			fires += " on " + d
		}
		warnings = append(warnings, fmt.Sprintf("%s %s on %s in %s; %s at %s instead", times, missingPhrase, day, r.zone.loc, firesPhrase, fires))
	}
	return warnings
}

// maxCountedTicks is the highest count that countPlannedBetween returns.
const maxCountedTicks = 60

// countPlannedBetween returns the first civil time in [low, high) that t plans and that becomes a
// tick later than now, and the number of such times, up to maxCountedTicks.
func (r *Rule) countPlannedBetween(t tickSource, low, high, now int64) (first int64, n int) {
	each := func(c, tick int64) {
		if tick <= now || tick < r.startUnix || tick >= r.endUnix {
			return
		}
		if n == 0 {
			first = c
		}
		n++
	}
	switch t := t.(type) {
	case *calendar:
		for c, ok := t.nextCivilTime(low); ok && c < high && n < maxCountedTicks; c, ok = t.nextCivilTime(c + 1) {
			each(c, r.zone.toInstant(c))
		}
	case *oneShot:
		if low <= t.plannedCivilTime && t.plannedCivilTime < high && r.zone.toInstant(t.plannedCivilTime) == t.tickUnix {
			each(t.plannedCivilTime, t.tickUnix)
		}
	}
	return first, n
}
