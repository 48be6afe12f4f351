package cron

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testenv"
)

// The oracle is what Next is compared with. It shares nothing with it but Go's
// own notion of a zone: it walks through instants one by one, asks the time
// package what a clock shows there, and keeps the highest civil time it has seen.

// oracleRule is a rule as the oracle understands it.
type oracleRule struct {
	cfg Config
	// matchesTime and matchesDate report whether a time of day and a date match.
	matchesTime func(hour, minute, second int) bool
	matchesDate func(d time.Time) bool
	// isExcluded says which of them are left out; nil for none.
	isExcluded      func(d time.Time, hour, minute int) bool
	usesElapsedTime bool

	// timeMatchCache are the times of a day that were asked about: 0 unknown, 1 no, 2 yes.
	timeMatchCache [86400]byte
	// cachedDay is the day last asked about, and its answer.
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

// wallClockTrace is what a clock showed at a row of instants.
type wallClockTrace struct {
	startUnix, stepSeconds int64
	wallTimes              []int64
	utcOffsetAt            func(t int64) int64
}

// oracleLeadInSeconds is how long before a stretch of interest the oracle begins to walk: longer
// than any clock was ever put back.
const oracleLeadInSeconds = 50 * 3600

// traceWallClock records the wall clock from oracleLeadInSeconds before from until to. It samples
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
			// Walk again, in smaller steps.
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
			// All civil times that the clock reaches or passes for the first time.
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

// zoneTransitions finds the changes of a zone by looking at its offset twice a day and
// halving the interval where it differs.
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
			t = hi // another one follows soon
		}
	}
	return list
}

// testZone is a zone and its changes in the years that are tested.
type testZone struct {
	name        string
	loc         *time.Location
	transitions []zoneTransition
}

var (
	year1970 = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	year2040 = time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
)

// testZones returns the time zones to test: every distinct zone in the long run, and otherwise a few
// with unusual transitions.
func testZones(t *testing.T) []testZone {
	t.Helper()
	names := strings.Fields(zoneListText)
	if !testenv.IsLongRun() && os.Getenv("ORRERY_CRON_FULL") == "" {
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

// compareWithOracle holds what Next says about a stretch of time against the oracle.
func compareWithOracle(t *testing.T, loc *time.Location, rule *oracleRule, r *Rule, tr wallClockTrace) {
	t.Helper()
	want := tr.ticks(rule)
	from, to := tr.startUnix+oracleLeadInSeconds-1, tr.startUnix+int64(len(tr.wallTimes)-1)*tr.stepSeconds
	at := from
	for i := 0; ; i++ {
		next, ok := r.Next(time.Unix(at, 0))
		if ok && next.Unix() <= at {
			t.Fatalf("%s, %v: Next(%s) = %s is not later", loc, rule.cfg.Expressions, formatInZone(at, loc), formatInZone(next.Unix(), loc))
		}
		finished := !ok || next.Unix() > to
		if finished && i == len(want) {
			return
		}
		if finished || i == len(want) || next.Unix() != want[i] {
			t.Fatalf("%s, %v, without %v: Next(%s) = %s, the oracle's %s", loc, rule.cfg.Expressions, rule.cfg.Exclude,
				formatInZone(at, loc), formatInZone(next.Unix(), loc), formatInZone(elementOrZero(want, i), loc))
		}
		at = next.Unix()
	}
}

// compareNextAt asks Next at an instant that needn't be a tick.
func compareNextAt(t *testing.T, loc *time.Location, rule *oracleRule, r *Rule, want []int64, at, to int64) {
	t.Helper()
	i, found := slices.BinarySearchFunc(want, at, func(a, b int64) int { return cmp.Compare(a, b) })
	if found {
		i++
	}
	next, ok := r.Next(time.Unix(at, 0))
	if i == len(want) {
		if ok && next.Unix() <= to {
			t.Fatalf("%s, %v: Next(%s) = %s, the oracle has none", loc, rule.cfg.Expressions, formatInZone(at, loc), formatInZone(next.Unix(), loc))
		}
		return
	}
	if !ok || next.Unix() != want[i] {
		t.Fatalf("%s, %v: Next(%s) = %s, the oracle's %s", loc, rule.cfg.Expressions, formatInZone(at, loc), formatInZone(next.Unix(), loc), formatInZone(want[i], loc))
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
