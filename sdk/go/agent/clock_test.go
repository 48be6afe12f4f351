package agent

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLeaseClock(t *testing.T) {
	var slept time.Duration
	asked := 0
	c := newLeaseClock(func() time.Duration { asked++; return time.Hour + slept })
	expectEqual(t, "reads by newLeaseClock", asked, 1)
	for _, tt := range []struct {
		name            string
		wall, monotonic time.Duration
		slept           time.Duration // total suspended time that the operating system reports
		want            time.Duration
		asked           bool
	}{
		{"no drift", time.Second, time.Second, 0, 0, false},
		{"small drift", time.Minute + 50*time.Millisecond, time.Minute, 0, 0, false},
		{"the clock is set forward", time.Hour, time.Minute, 0, 0, true},
		{"no further drift", time.Hour + time.Second, time.Minute + time.Second, 0, 0, false},
		{"the clock is set back", 2 * time.Minute, 2 * time.Minute, 0, 0, true},
		{"the machine is suspended", 12 * time.Minute, 2 * time.Minute, 10 * time.Minute, 10 * time.Minute, true},
		{"after resuming", 13 * time.Minute, 3 * time.Minute, 10 * time.Minute, 10 * time.Minute, false},
		{"the machine is suspended again", 33 * time.Minute, 3 * time.Minute, 30 * time.Minute, 30 * time.Minute, true},
	} {
		slept = tt.slept
		before := asked
		expectEqual(t, tt.name, c.suspendedTime(tt.wall, tt.monotonic), tt.want)
		expectEqual(t, tt.name+": suspended time was read", asked > before, tt.asked)
	}
	synctest.Test(t, func(t *testing.T) {
		expectEqual(t, "offset of a new clock", time.Until(newLeaseClock(totalSuspendedTime).now()), 0)
	})
}
