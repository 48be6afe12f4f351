package logstore

import (
	"strings"
	"testing"
	"time"
)

func TestLatencyTracker(t *testing.T) {
	slow := strings.Repeat("S", 15)
	for name, c := range map[string]struct {
		seconds        string // S is a slow write, f is a fast write, and a period is no write
		slow, recently bool
	}{
		"spike":                   {slow[1:], false, false},
		"sustained":               {slow, true, true},
		"borderline after fast":   {strings.Repeat("Sf", 50), false, false},
		"borderline after slow":   {slow + strings.Repeat("Sf", 50), true, true},
		"recovered":               {slow + strings.Repeat("f", 15), false, true},
		"recovered and long idle": {slow + strings.Repeat("f", 15) + strings.Repeat(".", 600), false, false},
	} {
		var tracker latencyTracker
		for i, write := range c.seconds {
			if took, ok := map[rune]time.Duration{'S': time.Second, 'f': time.Millisecond}[write]; ok {
				tracker.observe(took)
			}
			tracker.takeSample(time.Unix(int64(i), 0))
		}
		if got := tracker.speed; got.Slow != c.slow || got.RecentlySlow != c.recently {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
