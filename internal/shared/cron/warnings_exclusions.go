package cron

import "fmt"

// warnUnusedExclusions returns a warning for each exclusion that matches no upcoming tick. The
// check is a heuristic. For a weekly or yearly exclusion, it examines only the next 1,000 ticks and
// the next year.
func (r *Rule) warnUnusedExclusions(now int64) (warnings []string) {
	remaining := maxExclusionProbes
	for _, entry := range r.exclusions.parsedEntries {
		isUsed := false
		excluded := compileExclusions([]exclusion{entry})
		for _, source := range r.tickSources {
			isUsed = isUsed || r.excludesAnyTick(withoutExclusions(source), &excluded, max(now, r.startUnix-1), &remaining)
		}
		if !isUsed {
			warnings = append(warnings, fmt.Sprintf(
				"the exclusion %s has no effect because it matches no upcoming scheduled time",
				quoteTruncated(entry.text)))
		}
	}
	return warnings
}

// maxExclusionProbes limits the number of tick lookups in warnUnusedExclusions, so that it takes at
// most tens of milliseconds. Exclusions that are still unchecked at the limit get no warning.
const maxExclusionProbes = 200_000

// excludesAnyTick reports whether the given exclusions remove any future tick of source.
//
// The search is limited to *remaining tick lookups, and each lookup decrements that counter. If the
// counter runs out, the function returns true, so that the caller issues no warning.
func (r *Rule) excludesAnyTick(source tickSource, excluded *exclusions, now int64, remaining *int) bool {
	isRemoved := func(tick, planned int64, ok bool) bool {
		*remaining--
		if *remaining < 0 {
			return true
		}
		return ok && tick < r.endUnix && excluded.skipExcluded(planned) != planned
	}

	// First check the next 1,000 ticks one by one, which is enough for a rule that fires rarely. If
	// a rule fires often, those ticks cover only a short time. The second loop therefore looks for
	// a tick in each excluded period, for up to a year.
	const ticks, days = 1000, 366
	after := now
	for range ticks {
		tick, planned, ok := source.next(after)
		if isRemoved(tick, planned, ok) {
			return true
		}
		if !ok || tick >= r.endUnix {
			return false
		}
		after = tick
	}

	dayNumber, _ := splitDayAndSecond(r.zone.toWallTime(now))
	lastDay := dayNumber + days
	if len(excluded.dateRanges) > 0 {
		dayNumber = max(dayNumber, excluded.dateRanges[0].start)
		lastDay = min(excluded.dateRanges[0].end-1, dayNumber+days)
	}

	for ; dayNumber <= lastDay; dayNumber++ {
		for civil := dayNumber * secondsPerDay; civil < (dayNumber+1)*secondsPerDay; {
			end := excluded.skipExcluded(civil)
			if end == civil {
				civil = excluded.nextWindowStart(civil)
				if civil < 0 {
					break
				}
				continue
			}

			// An excluded period starts here. To find out whether the period
			// excludes any tick, it is enough to check the first tick from its start.
			if isRemoved(source.next(max(now, r.zone.toInstant(civil)-1))) {
				return true
			}
			civil = end
		}
	}
	return false
}

// nextWindowStart returns the start of the first excluded window after a civil time on the same day, or -1 if
// there is none.
func (e *exclusions) nextWindowStart(civil int64) int64 {
	dayNumber, second := splitDayAndSecond(civil)
	for _, window := range e.windowsByWeekday[weekdayOfDayNumber(dayNumber)] {
		if window.start > second {
			return civil - second + window.start
		}
	}
	return -1
}
