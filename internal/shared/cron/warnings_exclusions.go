package cron

import "fmt"

// warnUnusedExclusions returns a warning for each exclusion that matches no upcoming tick. The
// check is a heuristic. For a weekly or yearly exclusion, it examines only the next 1,000 ticks and
// the next year.
func (r *Rule) warnUnusedExclusions(now int64) (warnings []string) {
	remaining := maxExclusionProbes
	for _, part := range r.exclusions.parsedEntries {
		hits := false
		e := compileExclusions([]exclusion{part})
		for _, t := range r.tickSources {
			hits = hits || r.excludesAnyTick(withoutExclusions(t), &e, max(now, r.startUnix-1), &remaining)
		}
		if !hits {
			warnings = append(warnings, fmt.Sprintf("the exclusion %s has no effect because it matches no upcoming scheduled time", quoteTruncated(part.text)))
		}
	}
	return warnings
}

// maxExclusionProbes limits the number of tick lookups in warnUnusedExclusions, so that it takes at
// most tens of milliseconds. Exclusions that are still unchecked at the limit get no warning.
const maxExclusionProbes = 200_000

// excludesAnyTick reports whether the given exclusions remove any future tick of the cron
// expression t.
//
// The search is limited to *remaining tick lookups, and each lookup decrements that counter. If the
// counter runs out, the function returns true, so that the caller issues no warning.
func (r *Rule) excludesAnyTick(t tickSource, e *exclusions, now int64, remaining *int) bool {
	removed := func(tick, planned int64, ok bool) bool {
		*remaining--
		if *remaining < 0 {
			return true
		}
		return ok && tick < r.endUnix && e.skipExcluded(planned) != planned
	}
	// First check the next 1,000 ticks one by one, which is enough for a rule that fires rarely. If
	// a rule fires often, those ticks cover only a short time. The second loop therefore looks for
	// a tick in each excluded period, for up to a year.
	const ticks, days = 1000, 366
	after := now
	for range ticks {
		tick, planned, ok := t.next(after)
		if removed(tick, planned, ok) {
			return true
		}
		if !ok || tick >= r.endUnix {
			return false
		}
		after = tick
	}
	number, _ := splitDayAndSecond(r.zone.toWallTime(now))
	last := number + days
	if len(e.dateRanges) > 0 {
		number = max(number, e.dateRanges[0].start)
		last = min(e.dateRanges[0].end-1, number+days)
	}
	for ; number <= last; number++ {
		for c := number * secondsPerDay; c < (number+1)*secondsPerDay; {
			end := e.skipExcluded(c)
			if end == c {
				c = e.nextWindowStart(c)
				if c < 0 {
					break
				}
				continue
			}
			// An excluded period starts at the civil time c. To find out whether the period
			// excludes any tick, it is enough to check the first tick at or after c.
			if removed(t.next(max(now, r.zone.toInstant(c)-1))) {
				return true
			}
			c = end
		}
	}
	return false
}

// nextWindowStart returns the start of the first excluded window after c on the same day, or -1 if
// there is none.
func (e *exclusions) nextWindowStart(c int64) int64 {
	number, second := splitDayAndSecond(c)
	for _, w := range e.windowsByWeekday[weekdayOfDayNumber(number)] {
		if w.start > second {
			return c - second + w.start
		}
	}
	return -1
}
