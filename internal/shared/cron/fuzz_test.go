package cron

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// FuzzRule checks that New either returns errors with valid positions or a rule whose ticks are
// consistent with the documentation of Next.
func FuzzRule(f *testing.F) {
	for _, seed := range []struct{ expression, exclude, zone string }{
		{"*/15 9-17 * * MON-FRI", "12-24..01-01", "Europe/Berlin"},
		{"0 0 1W,15,L-3,L-2W,LW * 5#3,MONL", "sat,sun", "Pacific/Apia"},
		{"H(0-29)/10 ~ * H FRI-MON/2", "mon-fri 22:00-06:00", "Australia/Lord_Howe"},
		{"@every 1d12h from 2027-01-01T00:00", "2026-12-24..2027-01-01", "Africa/Monrovia"},
		{"@at 2027-03-28T02:30", "* 12:00-24:00", "America/Sao_Paulo"},
		{"59 59 23 31 12 7", "*", ""},
		{"0 0 29 2 ?", "02-28", "UTC"},
		{"@yearly", "2026-12-24", "Asia/Manila"},
		{"1,,2 60 x * *", "mo 1:00", "Berlin"},
		{"0 0 ? 2 MON#5", "fri 00:00-12:00", "Africa/Casablanca"},
	} {
		f.Add(seed.expression, seed.exclude, seed.zone, "key", int64(1_800_000_000))
		f.Add(seed.expression, seed.exclude, seed.zone, "", int64(-1_500_000_000))
	}
	f.Fuzz(func(t *testing.T, expression, exclude, zone, key string, from int64) {
		cfg := Config{Expressions: []string{expression}, Zone: zone, HashKey: key, Exclude: []string{exclude}}
		r, err := New(cfg)
		if err != nil {
			checkFieldErrors(t, cfg, err)
			cfg.Exclude = nil
			if r, err = New(cfg); err != nil {
				return
			}
		}
		if r.Describe() == "" {
			t.Error("Describe returned an empty string")
		}
		// The canonical form must compile, stay the same when canonicalized again, and have the
		// same ticks.
		cfg.Expressions = r.Expressions()
		recompiled, err := New(cfg)
		if err != nil {
			t.Fatalf("canonical form of %q is %q, which does not compile: %v", expression, cfg.Expressions, err)
		}
		if !slices.Equal(recompiled.Expressions(), cfg.Expressions) {
			t.Fatalf("canonical form of %q is %q, but recompiling it gives %q", expression, cfg.Expressions, recompiled.Expressions())
		}
		at := time.Unix(from, 0)
		for range 50 {
			next, ok := r.Next(at)
			same, sameOK := recompiled.Next(at)
			if ok != sameOK || !next.Equal(same) {
				t.Fatalf("%q: Next(%s) = %s, but the canonical form %q returns %s", expression, at, next, cfg.Expressions, same)
			}
			if !ok {
				break
			}
			if !next.After(at) || next.Nanosecond() != 0 || next.Location() != time.UTC || next.Year() > 9999 {
				t.Fatalf("%q: Next(%s) = %s, want a later whole second in UTC before the year 10000", expression, at, next)
			}
			// Searching from one nanosecond before a tick must return that tick.
			if before, _ := r.Next(next.Add(-1)); !before.Equal(next) {
				t.Fatalf("%q: Next(%s) = %s, but searching from 1ns before that tick returns %s", expression, at, next, before)
			}
			at = next
		}
		for _, w := range r.Warnings(time.Unix(from, 0)) {
			if w == "" {
				t.Error("Warnings returned an empty string")
			}
		}
	})
}

func checkFieldErrors(t *testing.T, cfg Config, err error) {
	e, ok := errors.AsType[*Error](err)
	if !ok || len(e.FieldErrors) == 0 || e.Error() == "" {
		t.Fatalf("got %#v, want an *Error with field errors", err)
	}
	for _, f := range e.FieldErrors {
		length := 0
		switch {
		case f.Field == FieldExpressions && f.Index == 0:
			length = len(cfg.Expressions[0])
		case f.Field == FieldExclude && f.Index == 0:
			length = len(cfg.Exclude[0])
		case f.Field != FieldZone || f.Index != -1:
			t.Errorf("error has an unexpected field or index: %+v", f)
		}
		if f.Offset < 0 || f.Offset > length || f.Message == "" {
			t.Errorf("got %+v, want a message and an offset within the %d bytes of input", f, length)
		}
	}
}
