package due

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestCatchUpIsBounded(t *testing.T) {
	rule, err := CompileRule(&job.Schedule{ScheduleSpec: job.ScheduleSpec{Expressions: []string{"* * * * * *"}}})
	if err != nil {
		t.Fatal(err)
	}
	const now = job.Time(1_800_000_000_000)
	if got, want := newestTicks(rule, 0, now, 3), []job.Time{now - 2000, now - 1000, now}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := summarizeSkippedTicks(rule, 1, now-1, job.TickMissed, "")[0]; got.Count != maxCountedTicks || !got.CountIsLowerBound || got.Through != now-1000 {
		t.Errorf("got %+v, want a lower bound of %d ticks through %v", got, maxCountedTicks, now-1000)
	}
}
