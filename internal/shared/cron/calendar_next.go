package cron

// maxSearchYears is the number of years without a matching day after which the search gives up.
const maxSearchYears = 100

func (c *calendarExpr) next(after int64) (tick, planned int64, ok bool) {
	return c.searchCache.next(after, c.searchNextTick)
}

// searchNextTick returns the first tick later than the given Unix time, without using the cache.
func (c *calendarExpr) searchNextTick(after int64) (tick, planned int64, ok bool) {
	if c.hasFixedHours() {
		return c.nextByWallClock(after)
	}
	return c.nextByElapsedTime(after)
}

// nextByWallClock returns the first tick later than the given Unix time, for an expression with
// fixed hours. If the clock is set back, some civil times occur twice, and only the first
// occurrence fires. The search therefore starts just after the highest civil time that the clock
// has ever shown.
func (c *calendarExpr) nextByWallClock(after int64) (tick, planned int64, ok bool) {
	wall, period := c.zone.maxWallTime(after)
	planned, ok = c.nextCivilTime(wall + 1)
	if !ok {
		return 0, 0, false
	}
	return c.zone.firstInstantReachingWall(planned, after+1, period), planned, true
}

// nextByElapsedTime returns the next tick of an expression that has no fixed hours (see
// hasFixedHours). It divides the zone's timeline into periods in which the UTC offset is constant.
// It stops at the first period that contains a matching civil time.
//
// The loop reuses the result of its last search, which started at the civil time searchedFrom and found
// the match "planned". It searches again only if a clock change sets the clock to a time outside that range.
func (c *calendarExpr) nextByElapsedTime(after int64) (tick, planned int64, ok bool) {
	instant := after + 1
	period := c.zone.periodAt(instant)
	searchedFrom := instant + period.utcOffsetSeconds
	planned, ok = c.nextCivilTime(searchedFrom)

	for {
		if ok && planned-period.utcOffsetSeconds < period.endUnix {
			return planned - period.utcOffsetSeconds, planned, true
		}
		if period.endUnix > maxUnixTime {
			return 0, 0, false
		}

		// Once the next period starts far enough after searchedFrom, no clock change can set the clock back to
		// before that time. The last search has then covered every possible match.
		instant = period.endUnix
		if instant >= searchedFrom+maxOffsetSpreadSeconds/2 {
			if !ok {
				return 0, 0, false
			}
			// Skip ahead to the earliest instant at which a clock with any UTC offset could show
			// the planned time.
			instant = max(instant, planned-maxOffsetSpreadSeconds/2)
		}

		period = c.zone.periodAt(instant)
		wall := instant + period.utcOffsetSeconds
		passedMatch := ok && wall > planned
		if wall < searchedFrom || passedMatch {
			searchedFrom = wall
			planned, ok = c.nextCivilTime(searchedFrom)
		}
	}
}

// nextCivilTime returns the first civil time, at or after the given one, that matches the
// expression and is not excluded. It goes through the candidate days month by month, and gives up after
// maxSearchYears. An excluded date range restarts the search at its end, so it does not count toward that limit.
func (c *calendarExpr) nextCivilTime(from int64) (int64, bool) {
	if from > maxUnixTime+maxOffsetSpreadSeconds {
		return 0, false
	}

	date := civilToTime(from)
	year := date.Year()
	month := int(date.Month())
	// fromDay and monthStart are day numbers, counted from 1970-01-01.
	fromDay, _ := splitDayAndSecond(from)
	monthStart := fromDay - int64(date.Day()-1)

	for lastYear := year + maxSearchYears; year <= lastYear; year, month = nextMonth(year, month) {
		monthDays := daysIn(month, year)
		candidates := c.candidateDayBits(month, monthDays, weekdayOfDayNumber(monthStart))
		for day := range setBits(candidates) {
			dayNumber := monthStart + int64(day-1)
			if dayNumber < fromDay {
				continue
			}
			if end := skipSpan(c.exclusions.dateRanges, dayNumber); end > dayNumber {
				return c.nextCivilTime(end * secondsPerDay)
			}

			midnight := dayNumber * secondsPerDay
			earliestSecond := max(from-midnight, 0)
			if timeOfDay := c.nextAllowedTimeOfDay(weekdayOfDayNumber(dayNumber), earliestSecond); timeOfDay >= 0 {
				return midnight + timeOfDay, true
			}
		}
		monthStart += int64(monthDays)
	}
	return 0, false
}

// candidateDayBits returns the matching days of a month, without those that are excluded every year or
// every week.
func (c *calendarExpr) candidateDayBits(month, monthDays, firstWeekday int) uint32 {
	if c.monthBits>>month&1 == 0 {
		return 0
	}
	excluded := c.exclusions.yearlyDayBits[month] | dayBitsForWeekdays(c.excludedWeekdays, firstWeekday)
	return c.matchingDayBits(monthDays, firstWeekday) &^ excluded
}

func nextMonth(year, month int) (int, int) {
	if month == 12 {
		return year + 1, 1
	}
	return year, month + 1
}

func daysIn(month, year int) int {
	isLeapYear := year%4 == 0 && (year%100 != 0 || year%400 == 0)
	if month == 2 && !isLeapYear {
		return 28
	}
	return maxDaysInMonth(month)
}
