package cron

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// The oracle is a brute-force reference implementation of Next. The two share only the time
// package's zone data. The oracle moves forward through time and looks up the wall-clock time at
// each instant. It also tracks the latest wall-clock time that it has seen.

// oracleRule is a rule written as predicates for the oracle.
type oracleRule struct {
	cfg Config
	// matchesTime and matchesDate report whether a time of day and a date match.
	matchesTime func(hour, minute, second int) bool
	matchesDate func(d time.Time) bool
	// isExcluded reports whether a date and time are excluded. It is nil if the rule has no
	// exclusions.
	isExcluded      func(d time.Time, hour, minute int) bool
	usesElapsedTime bool

	// timeMatchCache caches matchesTime for each second of the day: 0 is unknown, 1 is false and 2
	// is true.
	timeMatchCache [86400]byte
	// cachedDay is the day that was last passed to matchesDate, and cachedDayMatches is the result.
	cachedDay        int64
	cachedDayMatches bool
}

func (r *oracleRule) matches(c int64) bool {
	number := (c - (c%86400+86400)%86400) / 86400
	second := c - number*86400
	h, m, s := int(second/3600), int(second/60%60), int(second%60)
	if r.timeMatchCache[second] == 0 {
		r.timeMatchCache[second] = 1
		if r.matchesTime(h, m, s) {
			r.timeMatchCache[second] = 2
		}
	}
	if r.timeMatchCache[second] == 1 {
		return false
	}
	d := time.Unix(number*86400, 0).UTC()
	if number != r.cachedDay {
		r.cachedDay, r.cachedDayMatches = number, r.matchesDate(d)
	}
	return r.cachedDayMatches && (r.isExcluded == nil || !r.isExcluded(d, h, m))
}

// wallClockTrace holds the wall-clock times at evenly spaced instants.
type wallClockTrace struct {
	startUnix, stepSeconds int64
	wallTimes              []int64
	utcOffsetAt            func(t int64) int64
}

// oracleLeadInSeconds is how long before the tested range a wall clock trace starts. It exceeds the
// largest backward clock change in any zone.
const oracleLeadInSeconds = 50 * 3600

// traceWallClock records the wall clock over the range [from-oracleLeadInSeconds, to]. It samples
// every minute, or every second if a transition or an offset is not in whole minutes.
func traceWallClock(loc *time.Location, from, to int64) wallClockTrace {
	offset := func(t int64) int64 {
		_, o := time.Unix(t, 0).In(loc).Zone()
		return int64(o)
	}
	from -= mod60(from)
	tr := wallClockTrace{startUnix: from - oracleLeadInSeconds, stepSeconds: 60, utcOffsetAt: offset}
	for t := tr.startUnix; t <= to; t += tr.stepSeconds {
		o := offset(t)
		if tr.stepSeconds == 60 && (o%60 != 0 || len(tr.wallTimes) > 0 && o != tr.wallTimes[len(tr.wallTimes)-1]-(t-60) && offset(t-1) == o) {
			// Start over with one-second steps.
			tr.stepSeconds, tr.wallTimes, t = 1, tr.wallTimes[:0], tr.startUnix-1
			continue
		}
		tr.wallTimes = append(tr.wallTimes, t+o)
	}
	return tr
}

func mod60(t int64) int64 { return (t%60 + 60) % 60 }

// ticks returns the instants in the trace at which r fires, excluding the lead-in.
func (tr wallClockTrace) ticks(r *oracleRule) (list []int64) {
	highest := tr.wallTimes[0]
	for i, wall := range tr.wallTimes[1:] {
		t := tr.startUnix + int64(i+1)*tr.stepSeconds
		fires := false
		if r.usesElapsedTime {
			fires = r.matches(wall)
		} else {
			// Check the civil times that the clock has just passed for the first time. If the clock
			// jumped forward, these include the times that it skipped. If the clock was set back
			// and is repeating an hour, there are no such times.
			for c := highest + tr.stepSeconds; c <= wall && !fires; c += tr.stepSeconds {
				fires = r.matches(c)
			}
		}
		highest = max(highest, wall)
		if fires && t >= tr.startUnix+oracleLeadInSeconds {
			list = append(list, t)
		}
	}
	return list
}

// zoneTransition is an instant at which the offset of a zone changes.
type zoneTransition struct{ at, offsetBefore, offsetAfter int64 }

// zoneTransitions finds the offset changes of a zone by sampling its offset every 12 hours and
// bisecting where two samples differ.
func zoneTransitions(loc *time.Location, from, to int64) (list []zoneTransition) {
	offset := func(t int64) int64 {
		_, o := time.Unix(t, 0).In(loc).Zone()
		return int64(o)
	}
	const pace = 12 * 3600
	before := offset(from)
	for t := from + pace; t < to+pace; t += pace {
		after := offset(t)
		if after == before {
			continue
		}
		lo, hi := t-pace, t
		for hi-lo > 1 {
			if mid := lo + (hi-lo)/2; offset(mid) == before {
				lo = mid
			} else {
				hi = mid
			}
		}
		list = append(list, zoneTransition{hi, before, offset(hi)})
		if before = offset(hi); before != after {
			t = hi // the offset changes again within these 12 hours, so continue the search from hi
		}
	}
	return list
}

// testZone is a time zone and its transitions from 1970 to 2040.
type testZone struct {
	name        string
	loc         *time.Location
	transitions []zoneTransition
}

var (
	year1970 = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	year2040 = time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
)

// testZones returns the time zones to test. In a long run, or if ORRERY_CRON_FULL is set, it
// returns every distinct zone. Otherwise it returns a few zones, most of which have unusual
// transitions.
func testZones(t *testing.T) []testZone {
	t.Helper()
	names := strings.Fields(zoneListText)
	if !isLongRun() && os.Getenv("ORRERY_CRON_FULL") == "" {
		names = []string{
			"Africa/Cairo", "Africa/Casablanca", "Africa/Monrovia", "America/Caracas", "America/New_York", "America/Sao_Paulo",
			"America/St_Johns", "Antarctica/Troll", "Asia/Beirut", "Asia/Gaza", "Asia/Kathmandu", "Australia/Lord_Howe",
			"Europe/Berlin", "Europe/Dublin", "Pacific/Apia", "Pacific/Kwajalein", "UTC",
		}
	}
	var list []testZone
	seen := map[string]bool{}
	for _, name := range names {
		loc, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		_, offset := time.Unix(year1970, 0).In(loc).Zone()
		z := testZone{name, loc, zoneTransitions(loc, year1970, year2040)}
		if key := fmt.Sprint(offset, z.transitions); !seen[key] {
			seen[key] = true
			list = append(list, z)
		}
	}
	return list
}

// compareWithOracle checks that Next returns the same ticks as the oracle over the range of a
// trace.
func compareWithOracle(t *testing.T, loc *time.Location, rule *oracleRule, r *Rule, tr wallClockTrace) {
	t.Helper()
	want := tr.ticks(rule)
	from, to := tr.startUnix+oracleLeadInSeconds-1, tr.startUnix+int64(len(tr.wallTimes)-1)*tr.stepSeconds
	at := from
	for i := 0; ; i++ {
		next, ok := r.Next(time.Unix(at, 0))
		if ok && next.Unix() <= at {
			t.Fatalf("%s, %v: Next(%s) = %s, want a later time", loc, rule.cfg.Expressions, formatInZone(at, loc), formatInZone(next.Unix(), loc))
		}
		finished := !ok || next.Unix() > to
		if finished && i == len(want) {
			return
		}
		if finished || i == len(want) || next.Unix() != want[i] {
			t.Fatalf("%s, %v, excluding %v: Next(%s) = %s, want %s", loc, rule.cfg.Expressions, rule.cfg.Exclude,
				formatInZone(at, loc), formatInZone(next.Unix(), loc), formatInZone(elementOrZero(want, i), loc))
		}
		at = next.Unix()
	}
}

// compareNextAt calls Next for one arbitrary instant, and checks that the result is the oracle's
// first tick after that instant.
func compareNextAt(t *testing.T, loc *time.Location, rule *oracleRule, r *Rule, want []int64, at, to int64) {
	t.Helper()
	i, found := slices.BinarySearchFunc(want, at, func(a, b int64) int { return cmp.Compare(a, b) })
	if found {
		i++
	}
	next, ok := r.Next(time.Unix(at, 0))
	if i == len(want) {
		if ok && next.Unix() <= to {
			t.Fatalf("%s, %v: Next(%s) = %s, want no tick in the traced range", loc, rule.cfg.Expressions, formatInZone(at, loc), formatInZone(next.Unix(), loc))
		}
		return
	}
	if !ok || next.Unix() != want[i] {
		t.Fatalf("%s, %v: Next(%s) = %s, want %s", loc, rule.cfg.Expressions, formatInZone(at, loc), formatInZone(next.Unix(), loc), formatInZone(want[i], loc))
	}
}

func elementOrZero(list []int64, i int) int64 {
	if i < len(list) {
		return list[i]
	}
	return 0
}

func formatInZone(t int64, loc *time.Location) string {
	return time.Unix(t, 0).In(loc).Format("2006-01-02 15:04:05 -07:00:00")
}
