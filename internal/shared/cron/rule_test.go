package cron

import (
	"archive/zip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestZoneListMatchesGoRelease(t *testing.T) {
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Skipf("cannot run the go command: %v", err)
	}
	archive, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if os.IsNotExist(err) {
		t.Skipf("this Go installation has no zone data: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	var names []string
	for _, f := range archive.File {
		if !strings.HasSuffix(f.Name, "/") {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	if want := strings.Join(names, "\n") + "\n"; zoneListText != want {
		t.Errorf("zones.txt differs from zoneinfo.zip; it should be:\n%s", want)
	}
}

func TestEveryZoneCanBeLoaded(t *testing.T) {
	for name := range strings.FieldsSeq(zoneListText) {
		r := mustNew(t, Config{Expressions: []string{"0 0 * * *"}, Zone: name})
		if got := r.Location().String(); got != name {
			t.Errorf("zone %s has location %s", name, got)
		}
	}
	if r := mustNew(t, configOf("0 0 * * *")); r.Location() != time.UTC {
		t.Errorf("got default location %s, want UTC", r.Location())
	}
}

func TestRulesShareTheirZone(t *testing.T) {
	a := mustNew(t, Config{Expressions: []string{"0 0 * * *"}, Zone: "Europe/Berlin"})
	b := mustNew(t, Config{Expressions: []string{"0 9 * * *"}, Zone: "Europe/Berlin"})
	if a.Location() != b.Location() {
		t.Error("two rules in the same zone have different *time.Location values")
	}
}

func TestRuleCopiesItsConfig(t *testing.T) {
	cfg := configWithExclusions("0 0 31 * *", "sat")
	r := mustNew(t, cfg)
	before := fmt.Sprint(r.Expressions(), r.Describe(), r.Warnings(mustParseTime("2027-01-01T00:00:00Z")))
	cfg.Expressions[0], cfg.Exclude[0] = "* * * * *", "*"
	if after := fmt.Sprint(r.Expressions(), r.Describe(), r.Warnings(mustParseTime("2027-01-01T00:00:00Z"))); after != before {
		t.Errorf("modifying the Config changed the rule from %s to %s", before, after)
	}
}

// TestNextAtExtremeTimes checks that Next accepts any time.Time and returns only ticks in the
// supported years.
func TestNextAtExtremeTimes(t *testing.T) {
	for _, text := range []string{"* * * * *", "0 0 1 1 *", "@every 1h", "@at 2027-01-01T00:00:00Z"} {
		for _, zone := range []string{"", "Europe/Berlin", "Pacific/Apia"} {
			r := mustNew(t, Config{Expressions: []string{text}, Zone: zone})
			for _, at := range []time.Time{
				{},
				time.Unix(-1<<63, 0), time.Unix(-1<<62, 0), time.Date(-9999, 1, 1, 0, 0, 0, 0, time.UTC),
				time.Date(9999, 12, 31, 23, 59, 59, 999, time.UTC), time.Unix(1<<62, 0), time.Unix(1<<63-1, 999),
			} {
				next, ok := r.Next(at)
				if late := at.Unix() > year2040; late && ok || !late && (!ok || next.Year() < 1 || next.Year() > 2027) {
					t.Errorf("%s in %q: Next(%s) = %s, %t", text, zone, at, next, ok)
				}
			}
		}
	}
}

// TestNextSearchHorizon covers very long gaps between ticks, and a rule for which the search gives
// up.
func TestNextSearchHorizon(t *testing.T) {
	for _, tt := range []struct {
		name string
		cfg  Config
		want string
	}{
		{"29 February on a Sunday", configWithExclusions("0 0 29 2 *", "mon-sat"), "2032-02-29T00:00:00Z"},
		{"8000 years of excluded dates", configWithExclusions("0 0 29 2 *", "2000-01-01..9995-12-31"), "9996-02-29T00:00:00Z"},
		{"1000 excluded date ranges", configWithExclusions("0 0 * * *", adjacentDateRanges(1000)...), "4027-01-02T00:00:00Z"},
		{"@every drifts through Sunday by one second a week", configWithExclusions("@every 604801s from 2027-01-03T00:00:00Z", "sun"), "3682-11-23T00:00:00Z"},
		{"@every, always on Sunday", configWithExclusions("@every 7d from 2027-01-03T00:00:00Z", "sun"), ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			next, ok := mustNew(t, tt.cfg).Next(mustParseTime("2027-01-01T00:00:00Z"))
			got := ""
			if ok {
				got = next.Format(time.RFC3339)
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// adjacentDateRanges returns n consecutive two-year date ranges, starting in 2027.
func adjacentDateRanges(n int) (list []string) {
	for i := range n {
		year := 2027 + 2*i
		list = append(list, fmt.Sprintf("%04d-01-01..%04d-01-01", year, year+2))
	}
	return list
}

// This rule has two expressions, and its exclusion covers every tick of the "@every 24h"
// expression. Next needs a long search to discover that this expression never fires. It must cache
// that result instead of searching again for each tick of "* * * * *".
func TestExcludedIntervalIsSearchedOnce(t *testing.T) {
	r, err := New(Config{Expressions: []string{"* * * * *", "@every 24h"}, Exclude: []string{"* 00:00-01:00"}})
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2027, 1, 1, 2, 0, 0, 0, time.UTC)
	at := start
	for range 100 {
		at, _ = r.Next(at)
	}
	if last := r.tickSources[1].(*interval).searchCache; at != start.Add(100*time.Minute) || last.found || last.searchedAfter != start.Unix() {
		t.Errorf("reached %v; the last search started at %d and found a tick: %t", at, last.searchedAfter, last.found)
	}
}

func TestExcludedCalendarIsSearchedOnce(t *testing.T) {
	r, err := New(Config{Expressions: []string{"* * * * * *", "0 3 * * *"}, Exclude: []string{"* 03:00-03:01"}})
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	at := start
	for range 100 {
		at, _ = r.Next(at)
	}
	if last := r.tickSources[1].(*calendarExpr).searchCache; at != start.Add(100*time.Second) || last.found || last.searchedAfter != start.Unix() {
		t.Errorf("reached %s; the last search started at %d, want %d", at, last.searchedAfter, start.Unix())
	}
}

func TestLongestGap(t *testing.T) {
	for _, c := range []struct {
		expression, zone, exclude string
		want                      time.Duration
	}{
		{"0 7 * * 1-5", "", "", 72 * time.Hour},
		{"0 7 * * *", "Europe/Berlin", "", 25 * time.Hour},
		{"@monthly", "", "", 31 * 24 * time.Hour},
		{"0 0 29 2 *", "", "", 1461 * 24 * time.Hour},
		{"* * * * *", "", "12-25", 24*time.Hour + time.Minute},
		{"@every 1s", "", "sat,sun", 48*time.Hour + time.Second},
		{"@at 2030-01-01T00:00:00Z", "", "", 0},
	} {
		r, err := New(Config{Expressions: []string{c.expression}, Zone: c.zone, Exclude: strings.Fields(c.exclude)})
		if err != nil {
			t.Fatal(err)
		}
		if got := r.LongestGap(time.Date(2027, 1, 5, 0, 0, 0, 0, time.UTC)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.expression, got, c.want)
		}
	}
}
