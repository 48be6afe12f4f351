package flagtypes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestLimitFlags(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		want       job.Concurrency
		wrong      string
	}{
		{"key and limit", "tenant:acme=10", job.Concurrency{Key: "tenant:acme", Limit: 10}, ""},
		{"key only", "tenant:acme", job.Concurrency{Key: "tenant:acme"}, ""},
		{"parts", "api=4,units=2,when_full=keep_newest", job.Concurrency{Key: "api", Limit: 4, Units: 2, WhenFull: job.KeepNewest}, ""},
		{"a key with commas", "a,b=c=1,units=2", job.Concurrency{Key: "a,b=c", Limit: 1, Units: 2}, ""},
		{"unknown when_full policy", "api=4,when_full=wait", job.Concurrency{}, "when_full: "},
		{"limit is not a number", "api=many", job.Concurrency{}, "use KEY=N"},
		{"no key", "=3", job.Concurrency{}, "is required"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var got []job.Concurrency
			err := Concurrency(&got).Set(tt.text)
			switch {
			case tt.wrong != "" && (err == nil || !strings.Contains(err.Error(), tt.wrong)):
				t.Errorf("got %v, want %q", err, tt.wrong)
			case tt.wrong == "" && (err != nil || !slices.Equal(got, []job.Concurrency{tt.want})):
				t.Errorf("got %+v, %v, want %+v", got, err, tt.want)
			}
		})
	}
	var rates []job.Rate
	if err := JobRates(&rates).Set("api=100/m,burst=10"); err != nil || rates[0] != (job.Rate{Key: "api", N: 100, Per: job.Minute, Burst: 10}) {
		t.Errorf("got %+v, %v", rates, err)
	}
}

func TestSizeFlag(t *testing.T) {
	for text, want := range map[string]int64{"1": 1, "64MiB": 64 << 20, "2 GiB": 2 << 30, "1G": 1 << 30, "64M": 64 << 20, "500MB": 500e6, "3kB": 3000, "7B": 7} {
		var n int64
		if err := ByteSize(&n, 0).Set(text); err != nil || n != want {
			t.Errorf("Set(%q): got %d, %v; want the size in bytes", text, n, err)
		}
	}
	var d time.Duration
	for text, want := range map[string]time.Duration{"off": -1, "Never": -1, "12h": 12 * time.Hour, "2d": 48 * time.Hour} {
		if err := DurationOrOff(&d, 0).Set(text); err != nil || d != want {
			t.Errorf("Set(%q): got %s, %v; want the duration, or -1 for off", text, d, err)
		}
	}
}
