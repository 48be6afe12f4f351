package cron

import (
	"fmt"
	"testing"
	"time"
)

// TestFixedHoursFireOncePerCivilDay checks that a daily rule has one tick for each civil day from
// 1970 to 2040 in a long run, and otherwise from 2010 to 2015, when Samoa skipped a day.
//
// A repeated time fires at its first occurrence. A skipped time, including a time on
// a skipped day, fires at the end of the gap. Two days that map to the same instant share one tick.
func TestFixedHoursFireOncePerCivilDay(t *testing.T) {
	times := []int64{0, 2*3600 + 30*60, 12 * 3600, 23*3600 + 59*60}
	for _, z := range testZones(t) {
		t.Run(z.name, func(t *testing.T) {
			t.Parallel()
			for _, second := range times {
				r := mustNew(t, Config{Zone: z.name, Expressions: []string{
					fmt.Sprintf("%d %d * * *", second/60%60, second/3600),
				}})
				checkOneTickPerDay(t, z, r, second)
			}
		})
	}
}

func checkOneTickPerDay(t *testing.T, z testZone, r *Rule, second int64) {
	var at int64
	shared, moved := 0, 0
	first, last := year1970/secondsPerDay+2, year2040/secondsPerDay-2
	if !isLongRun() {
		first, last = (2010-1970)*365, (2015-1970)*365
	}
	for number := first; number < last; number++ {
		c := number*secondsPerDay + second
		want, exists := firstInstantAtWallTime(z, c)
		if number == first {
			at = want - 1
		}
		if want == at {
			// This day's tick falls at the same instant as the previous day's tick. That is valid
			// in only two cases: the clock skips the planned time, or the planned time is midnight
			// and the zone skipped the whole previous day.
			if shared++; exists && second != 0 {
				t.Fatalf("%s unexpectedly shares a tick with the previous day", civilToTime(c))
			}
			continue
		}
		next, ok := r.Next(time.Unix(at, 0))
		if !ok || next.Unix() != want {
			t.Fatalf("Next(%s) = %s, want %s for civil time %s", formatInZone(at, z.loc), formatInZone(next.Unix(), z.loc), formatInZone(want, z.loc), civilToTime(c))
		}
		at = want
		wall := wallClockAt(at, z.loc)
		if exists != (wall == c) {
			t.Fatalf("civil time %s fires at the wrong wall-clock time %s", civilToTime(c), formatInZone(at, z.loc))
		}
		if !exists {
			moved++
		}
	}
	skipped := 0
	for _, c := range z.transitions {
		if c.offsetAfter-c.offsetBefore >= secondsPerDay {
			skipped++
		}
	}
	if shared > skipped || moved > len(z.transitions) {
		t.Fatalf("got %d shared ticks for %d skipped days and %d moved ticks for %d transitions, want at most one each", shared, skipped, moved, len(z.transitions))
	}
}

func wallClockAt(t int64, loc *time.Location) int64 {
	_, offset := time.Unix(t, 0).In(loc).Zone()
	return t + int64(offset)
}

// firstInstantAtWallTime returns the first instant at which the wall clock of zone z shows the
// civil time c or a later time. The second result is false if the clock jumps over c.
func firstInstantAtWallTime(z testZone, c int64) (first int64, exists bool) {
	offset, start := wallClockAt(year1970, z.loc)-year1970, int64(-1<<40)
	for i := 0; i <= len(z.transitions); i++ {
		end := int64(1 << 40)
		if i < len(z.transitions) {
			end = z.transitions[i].at
		}
		if u := c - offset; u < end {
			if u >= start {
				return u, true
			}
			return start, false
		}
		if i < len(z.transitions) {
			start, offset = end, z.transitions[i].offsetAfter
		}
	}
	return 0, false
}
