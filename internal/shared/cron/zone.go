package cron

import (
	_ "embed"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // fallback for machines that have no zone data
)

// zoneListText lists the zone names in the Go release's embedded zone data, one per line. Only
// these names are accepted. Every node has the embedded data, so a zone that one node accepts can
// be loaded on every node.
//
//go:embed zones.txt
var zoneListText string

// loadZone returns the zone with the given name. If the name is invalid, it returns UTC and an
// error message.
func loadZone(name string) (zone, string) {
	utc := zone{loc: time.UTC}
	switch {
	case name == "" || name == "UTC":
		return utc, ""
	case strings.EqualFold(name, "local"):
		return utc, `"` + name + `" is not allowed because nodes may have different local time zones; use an IANA name such as "Europe/Berlin"`
	}

	if loc, ok := zoneCache.Load(name); ok {
		return zone{loc: loc.(*time.Location)}, ""
	}
	if !slices.Contains(strings.Fields(zoneListText), name) {
		return utc, quoteTruncated(name) + " is not a known time zone" + suggestZone(name)
	}

	loc, err := time.LoadLocation(name)
	if err != nil {
		return utc, quoteTruncated(name) + " cannot be loaded: " + err.Error()
	}
	shared, _ := zoneCache.LoadOrStore(name, loc)
	return zone{loc: shared.(*time.Location)}, ""
}

// zoneCache maps zone names to their *time.Location. Each call to time.LoadLocation builds a table
// of about 15 KB. Without the cache, 10,000 schedules in one zone would hold 150 MB.
//
// Entries are never reloaded or evicted. The cache stays small because it holds only names from
// zoneListText.
var zoneCache sync.Map

// zone converts between instants and civil times. Both are in seconds since 1970-01-01 00:00,
// measured in UTC for instants and on the local clock for civil times.
type zone struct{ loc *time.Location }

// maxOffsetSpreadSeconds is larger than the difference between any two UTC offsets. The extremes in
// the zone data are -15:56:08 (Manila before 1844) and +15:13:42 (Metlakatla before 1867). Two
// facts follow:
//   - A wall-clock time differs from UTC by less than half of this constant.
//   - If two instants are further apart than this constant, the later instant always has the later
//     wall-clock time.
const maxOffsetSpreadSeconds = 32 * 3600

// offsetPeriod is a period during which a zone's UTC offset is constant.
type offsetPeriod struct {
	utcOffsetSeconds int64
	// endUnix is the exclusive end of the period. The next period may have the same offset.
	endUnix int64
}

// periodAt returns the offset period that contains t.
func (z zone) periodAt(t int64) offsetPeriod {
	if z.loc == time.UTC {
		return offsetPeriod{endUnix: math.MaxInt64}
	}

	local := time.Unix(t, 0).In(z.loc)
	_, offset := local.Zone()
	_, end := local.ZoneBounds()
	period := offsetPeriod{utcOffsetSeconds: int64(offset), endUnix: math.MaxInt64}
	if !end.IsZero() {
		period.endUnix = end.Unix()
	}

	if period.endUnix <= t {
		// Work around a bug in package time, which can return a period that has already ended. In a
		// zone that follows a yearly rule, the package ends the year's last period after 365 days,
		// even in a leap year. The offset does not change on day 366, so extend the period to the
		// end of that day.
		period.endUnix = t - floorMod(t, secondsPerDay) + secondsPerDay
	}
	return period
}

// maxWallTime returns the latest civil time that the clock has shown up to the instant t. If the
// clock was recently set back, this is later than the civil time at t. maxWallTime also returns the
// offset period that contains t.
func (z zone) maxWallTime(t int64) (int64, offsetPeriod) {
	wall := int64(math.MinInt64)
	period := z.periodAt(t - maxOffsetSpreadSeconds)
	for period.endUnix <= t {
		wall = max(wall, period.endUnix-1+period.utcOffsetSeconds)
		period = z.periodAt(period.endUnix)
	}
	return max(wall, t+period.utcOffsetSeconds), period
}

// firstInstantReachingWall returns the first instant at which the wall clock shows a civil time
// or a later time.
//
// The search starts at the instant t. The caller must ensure that the clock did not reach that time before
// t. period is the offset period that contains t or ends at t.
func (z zone) firstInstantReachingWall(civil, t int64, period offsetPeriod) int64 {
	for {
		if instant := max(t, civil-period.utcOffsetSeconds); instant < period.endUnix {
			return instant
		}
		// The clock does not get there in this period. Skip the periods that are too early under any UTC offset.
		t = max(period.endUnix, civil-maxOffsetSpreadSeconds/2)
		period = z.periodAt(t)
	}
}

// toInstant returns the first instant at which the clock shows a civil time or a later time.
func (z zone) toInstant(civil int64) int64 {
	t := civil - maxOffsetSpreadSeconds/2
	return z.firstInstantReachingWall(civil, t, z.periodAt(t))
}

// toWallTime returns the civil time at the instant t.
func (z zone) toWallTime(t int64) int64 { return t + z.periodAt(t).utcOffsetSeconds }

const (
	secondsPerDay = 24 * 3600
	minutesPerDay = 24 * 60
)

// floorMod returns a modulo b, in the range [0, b).
func floorMod(a, b int64) int64 { return (a%b + b) % b }

// splitDayAndSecond splits a civil time into days since 1970-01-01 and seconds since midnight.
func splitDayAndSecond(civil int64) (dayNumber, second int64) {
	second = floorMod(civil, secondsPerDay)
	return (civil - second) / secondsPerDay, second
}

// weekdayOfDayNumber returns the weekday of a day counted from 1970-01-01. Sunday is 0.
// Day 0 was a Thursday, which is weekday 4.
func weekdayOfDayNumber(dayNumber int64) int { return int(floorMod(dayNumber+4, 7)) }

// civilToTime returns the civil time c as a time.Time in UTC, for date arithmetic and formatting.
// The result is not the instant at which c occurs.
func civilToTime(c int64) time.Time { return time.Unix(c, 0).UTC() }
