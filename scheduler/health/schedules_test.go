package health

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestScheduleOverdue(t *testing.T) {
	succeededAt := func(at job.Time) *job.ScheduleOutcomes {
		return &job.ScheduleOutcomes{LastSuccess: &job.ScheduleResult{FinishedAt: at}}
	}
	for name, tc := range map[string]struct {
		schedule model.Schedule
		since    job.Time
	}{
		"never succeeded": {model.Schedule{Next: 1, CreatedAt: 10}, 110},
		"old success":     {model.Schedule{Next: 1, Outcomes: succeededAt(899)}, 999},
		"recent success":  {model.Schedule{Next: 1, Outcomes: succeededAt(900)}, 0},
		"new":             {model.Schedule{Next: 1, CreatedAt: 950}, 0},
		"resumed":         {model.Schedule{Next: 1, LastResumedAt: 950}, 0},
		"paused":          {model.Schedule{Next: 1, Paused: true}, 0},
		"ended":           {model.Schedule{}, 0},
	} {
		if c, overdue := ScheduleOverdue(&tc.schedule, 100, 1000); overdue != (tc.since != 0) || c.Since != tc.since {
			t.Errorf("%s: got %+v and %t, want overdue since %d", name, c, overdue, tc.since)
		}
	}
}
