package health

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestScheduleBaseline(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		minutes      []job.Duration
		normal, hung job.Duration
	}{
		"too few successes":     {[]job.Duration{1, 1, 1, 1}, 10_000, 0},
		"instant":               {[]job.Duration{0, 0, 0, 0, 0}, 12, 13},
		"steady":                {[]job.Duration{60, 61, 59, 60, 62}, 160, 163},
		"variable":              {[]job.Duration{20, 130, 60, 45, 90}, 190, 193},
		"an earlier hang ended": {[]job.Duration{2, 2, 600, 2, 2}, 18, 19},
		"a weekly full backup":  {[]job.Duration{90, 5, 5, 5, 5, 5, 5, 88}, 105, 120},
	} {
		s := &model.Schedule{Outcomes: &job.ScheduleOutcomes{}}
		for _, n := range c.minutes {
			s.Outcomes.Durations = append(s.Outcomes.Durations, n*job.Minute)
		}
		b := scheduleBaseline(s)
		if b.isExceeded(c.normal*job.Minute, hangSlack) || c.hung != 0 && !b.isExceeded(c.hung*job.Minute, hangSlack) {
			t.Errorf("%s: got %+v, want a limit between %d and %d minutes", name, b, c.normal, c.hung)
		}
	}
}
