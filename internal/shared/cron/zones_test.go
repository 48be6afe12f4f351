package cron

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// oracleRules returns a variety of rules, each written both as a Config and as predicates for the
// oracle.
func oracleRules() []*oracleRule {
	every := func(time.Time) bool { return true }
	in := func(v int, list ...int) bool { return slices.Contains(list, v) }
	lastDay := func(d time.Time) int { return time.Date(d.Year(), d.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day() }
	return []*oracleRule{
		{
			cfg:         Config{Expressions: []string{"30 2 * * *"}},
			matchesTime: func(h, m, s int) bool { return h == 2 && m == 30 && s == 0 }, matchesDate: every,
		},
		{
			cfg:         Config{Expressions: []string{"0 0 * * *"}},
			matchesTime: func(h, m, s int) bool { return h+m+s == 0 }, matchesDate: every,
		},
		{
			cfg:         Config{Expressions: []string{"*/20 * * * *"}},
			matchesTime: func(_, m, s int) bool { return m%20 == 0 && s == 0 }, matchesDate: every, usesElapsedTime: true,
		},
		{
			cfg:         Config{Expressions: []string{"*/15 0-2,23 * * *"}},
			matchesTime: func(h, m, s int) bool { return (h <= 2 || h == 23) && m%15 == 0 && s == 0 }, matchesDate: every, usesElapsedTime: true,
		},
		{
			cfg:         Config{Expressions: []string{"5,35,59 22-23,0-3 * * *"}},
			matchesTime: func(h, m, s int) bool { return in(m, 5, 35, 59) && in(h, 22, 23, 0, 1, 2, 3) && s == 0 }, matchesDate: every,
		},
		{
			cfg:         Config{Expressions: []string{"15 */2 * * SAT-MON"}},
			matchesTime: func(h, m, s int) bool { return h%2 == 0 && m == 15 && s == 0 },
			matchesDate: func(d time.Time) bool { return in(int(d.Weekday()), 6, 0, 1) },
		},
		{
			cfg:         Config{Expressions: []string{"45 * L,1-7 * ?"}},
			matchesTime: func(_, m, s int) bool { return m == 45 && s == 0 }, usesElapsedTime: true,
			matchesDate: func(d time.Time) bool { return d.Day() <= 7 || d.Day() == lastDay(d) },
		},
		{
			cfg:         Config{Expressions: []string{"10 1,23 13 * 5L,SUN#2"}},
			matchesTime: func(h, m, s int) bool { return in(h, 1, 23) && m == 10 && s == 0 },
			matchesDate: func(d time.Time) bool {
				return d.Day() == 13 || d.Weekday() == time.Friday && d.Day()+7 > lastDay(d) ||
					d.Weekday() == time.Sunday && (d.Day()-1)/7 == 1
			},
		},
		{
			cfg:         Config{Expressions: []string{"0,30 0-4 * * *"}, Exclude: []string{"sun", "* 02:10-03:20", "sat 23:00-00:30"}},
			matchesTime: func(h, m, s int) bool { return h <= 4 && m%30 == 0 && s == 0 }, matchesDate: every,
			isExcluded: func(d time.Time, h, m int) bool {
				return d.Weekday() == time.Sunday || h*60+m >= 130 && h*60+m < 200
			},
		},
		{
			cfg:         Config{Expressions: []string{"0 * * * *", "30 * * * *"}, Exclude: []string{"mon-fri 22:00-02:00", "03-25..04-02", "10-31"}},
			matchesTime: func(_, m, s int) bool { return m%30 == 0 && s == 0 }, matchesDate: every, usesElapsedTime: true,
			isExcluded: func(d time.Time, h, _ int) bool {
				w := d.Weekday()
				late := w >= 1 && w <= 5 && h >= 22 || w >= 2 && h < 2
				return late || d.Month() == 3 && d.Day() >= 25 || d.Month() == 4 && d.Day() <= 2 || d.Month() == 10 && d.Day() == 31
			},
		},
	}
}

// compileOracleRules returns the oracle rules and the corresponding compiled rules for one zone.
func compileOracleRules(t *testing.T, z testZone) ([]*oracleRule, []*Rule) {
	list := oracleRules()
	rules := make([]*Rule, len(list))
	for i, pattern := range list {
		pattern.cfg.Zone = z.name
		pattern.cachedDay = math.MinInt64
		rules[i] = mustNew(t, pattern.cfg)
	}
	return list, rules
}

func mustNew(t testing.TB, cfg Config) *Rule {
	t.Helper()
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// isLongRun reports whether the full-size tests were requested.
func isLongRun() bool { return os.Getenv("ORRERY_TEST_LONG") != "" }

// randomSeed returns the seed for choosing random time ranges. Set ORRERY_CRON_SEED to reproduce a
// run.
func randomSeed(t *testing.T) uint64 {
	s := uint64(1)
	if isLongRun() {
		s = uint64(time.Now().UnixNano())
	}
	if text := os.Getenv("ORRERY_CRON_SEED"); text != "" {
		var err error
		if s, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("ORRERY_CRON_SEED=%d", s)
	return s
}

// sampleTransitions returns the first transition for each change of the clock, such as from 02:00 to
// 03:00. In a long run, it returns all of them.
func sampleTransitions(z testZone) (sample []zoneTransition) {
	const layout = "15:04:05-07:00:00"
	seen := map[string]bool{}
	for _, c := range z.transitions {
		at := time.Unix(c.at, 0).In(z.loc)
		if change := at.Add(-time.Second).Format(layout) + at.Format(layout); !seen[change] || isLongRun() {
			seen[change], sample = true, append(sample, c)
		}
	}
	return sample
}

// TestNextMatchesOracleAroundTransitions compares Next with the oracle around the transitions from
// 1970 to 2040, and in a few random time ranges.
func TestNextMatchesOracleAroundTransitions(t *testing.T) {
	s := randomSeed(t)
	for _, z := range testZones(t) {
		t.Run(z.name, func(t *testing.T) {
			t.Parallel()
			list, rules := compileOracleRules(t, z)
			random := rand.New(rand.NewPCG(s, uint64(len(z.transitions))))
			compareRange := func(from, to int64) {
				tr := traceWallClock(z.loc, from, to)
				for i := range list {
					compareWithOracle(t, z.loc, list[i], rules[i], tr)
				}
				i := random.IntN(len(list))
				want := list[i]
				ticks := tr.ticks(want)
				for range 20 {
					compareNextAt(t, z.loc, want, rules[i], ticks, from+random.Int64N(to-from), to)
				}
			}
			const around = 26 * 3600
			for _, c := range sampleTransitions(z) {
				compareRange(c.at-around, c.at+around)
			}
			for range 3 {
				from := year1970 + random.Int64N(year2040-year1970)
				compareRange(from, from+3*secondsPerDay)
			}
		})
	}
}

// TestNextMatchesOracleExhaustively compares Next with the oracle for every minute from 1970 to
// 2040 in every zone. It takes about half an hour.
func TestNextMatchesOracleExhaustively(t *testing.T) {
	if os.Getenv("ORRERY_CRON_FULL") == "" {
		t.Skip("set ORRERY_CRON_FULL=1 to check every minute from 1970 to 2040 in every zone")
	}
	all := testZones(t)
	var done atomic.Int32
	for _, z := range all {
		t.Run(z.name, func(t *testing.T) {
			t.Parallel()
			list, rules := compileOracleRules(t, z)
			const month = 30 * secondsPerDay
			for from := year1970; from < year2040; from += month {
				tr := traceWallClock(z.loc, from, from+month)
				for i := range list {
					compareWithOracle(t, z.loc, list[i], rules[i], tr)
				}
			}
			fmt.Fprintln(os.Stderr, done.Add(1), "of", len(all), "zones:", z.name)
		})
	}
}
