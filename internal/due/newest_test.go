package due

import (
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
)

type countingRule struct {
	*cron.Rule
	calls int
}

func (r *countingRule) Next(after time.Time) (time.Time, bool) {
	r.calls++
	return r.Rule.Next(after)
}

func TestNewestSkipsDenseRanges(t *testing.T) {
	t.Parallel()
	// The rule fires every second in January, and once in June.
	parsed, err := cron.New(cron.Config{Expressions: []string{"* * * * 1 *", "0 0 1 6 *"}})
	if err != nil {
		t.Fatal(err)
	}
	month := func(m time.Month) job.Time { return job.TimeOf(time.Date(2026, m, 1, 0, 0, 0, 0, time.UTC)) }
	r := &countingRule{Rule: parsed}
	got := newestTicks(r, month(time.January), month(time.December), 3)
	want := []job.Time{month(time.February).Add(-2 * job.Second), month(time.February).Add(-job.Second), month(time.June)}
	if !slices.Equal(got, want) || r.calls > 500 {
		t.Errorf("got %v after %d calls, want %v after at most 500", got, r.calls, want)
	}
}
