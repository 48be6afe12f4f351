package cron

import (
	_ "embed"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // zones are known on machines without zone data too
)

// zoneListText are the names in the zone data of the Go release this is built with,
// one on a line. Only these are accepted, so that a rule which one node took
// means something on every other.
//
//go:embed zones.txt
var zoneListText string

// loadZone returns the zone of that name, or a sentence saying why there is none.
func loadZone(name string) (zone, string) {
	utc := zone{loc: time.UTC}
	switch {
	case name == "" || name == "UTC":
		return utc, ""
	case strings.EqualFold(name, "local"):
		return utc, `"` + name + `" differs from machine to machine: write the name of a zone, such as "Europe/Berlin"`
	}
	if loc, ok := zoneCache.Load(name); ok {
		return zone{loc: loc.(*time.Location)}, ""
	}
	if !slices.Contains(strings.Fields(zoneListText), name) {
		return utc, quoteTruncated(name) + " is no time zone" + didYouMean(name, strings.Fields(zoneListText), `: write a name such as "Europe/Berlin"`)
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return utc, quoteTruncated(name) + " can't be read: " + err.Error()
	}
	shared, _ := zoneCache.LoadOrStore(name, loc)
	return zone{loc: shared.(*time.Location)}, ""
}

// zoneCache has each zone that was asked for, by its name. The time package reads a
// zone's file for each LoadLocation and makes a table of some 15 KB of it, so ten
// thousand schedules in one zone would hold 150 MB. It only remembers what the
// name gave the first time, and has at most as many entries as there are names.
var zoneCache sync.Map

// zone turns instants into civil times and back. Both are in seconds since the
// beginning of 1970, instants in UTC.
type zone struct{ loc *time.Location }

// maxOffsetSpreadSeconds exceeds the difference between any two UTC offsets. The extremes in the
// zone data are -15:56:08 (Manila before 1844) and +15:13:42 (Metlakatla before 1867). With this
// spread d, W(s) < W(t) whenever s < t-d, and W(t) differs from t by less than d/2.
const maxOffsetSpreadSeconds = 32 * 3600

// offsetPeriod is a time in which the offset stays what it is.
type offsetPeriod struct {
	utcOffsetSeconds int64
	// endUnix is the first instant that doesn't belong to it. The offset may be the
	// same there.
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
	p := offsetPeriod{utcOffsetSeconds: int64(offset), endUnix: math.MaxInt64}
	if !end.IsZero() {
		p.endUnix = end.Unix()
	}
	if p.endUnix <= t {
		// Where a zone follows a yearly rule, the time package ends its last
		// stretch of a year after 365 days, also in a leap year. There is no
		// change on this day.
		p.endUnix = t - floorMod(t, secondsPerDay) + secondsPerDay
	}
	return p
}

// maxWallTime returns the highest civil time that the clock has shown up to t, and the offset
// period that contains t.
func (z zone) maxWallTime(t int64) (int64, offsetPeriod) {
	wall := int64(math.MinInt64)
	p := z.periodAt(t - maxOffsetSpreadSeconds)
	for p.endUnix <= t {
		wall = max(wall, p.endUnix-1+p.utcOffsetSeconds)
		p = z.periodAt(p.endUnix)
	}
	return max(wall, t+p.utcOffsetSeconds), p
}

// firstInstantReachingWall returns the first instant at which the clock has reached c. The clock must not
// have reached c before t, which is in the period s or at its end.
func (z zone) firstInstantReachingWall(c, t int64, p offsetPeriod) int64 {
	for {
		if u := max(t, c-p.utcOffsetSeconds); u < p.endUnix {
			return u
		}
		t = max(p.endUnix, c-maxOffsetSpreadSeconds/2)
		p = z.periodAt(t)
	}
}

// toInstant returns the first instant at which the clock has reached c.
func (z zone) toInstant(c int64) int64 {
	t := c - maxOffsetSpreadSeconds/2
	return z.firstInstantReachingWall(c, t, z.periodAt(t))
}

// toWallTime is what the clock shows at t.
func (z zone) toWallTime(t int64) int64 { return t + z.periodAt(t).utcOffsetSeconds }

const secondsPerDay = 24 * 3600

// floorMod is a modulo b, never negative.
func floorMod(a, b int64) int64 {
	if m := a % b; m < 0 {
		return m + b
	} else {
		return m
	}
}

// splitDayAndSecond returns the number of the day of c, counted from 1970-01-01, and the
// second of that day.
func splitDayAndSecond(c int64) (number, second int64) {
	second = floorMod(c, secondsPerDay)
	return (c - second) / secondsPerDay, second
}

// weekdayOfDayNumber of a numbered day, 0 for Sunday.
func weekdayOfDayNumber(number int64) int { return int(floorMod(number+4, 7)) }

// civilToTime returns the civil time c as a time.Time that claims to be UTC, for its
// calendar and its formats.
func civilToTime(c int64) time.Time { return time.Unix(c, 0).UTC() }
