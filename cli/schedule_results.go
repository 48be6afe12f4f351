package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// scheduleResultColumn returns the schedule's latest result. A cancellation does not hide earlier failures.
func scheduleResultColumn(s *api.Schedule) string {
	switch o := s.OutcomesOrZero(); {
	case o.ConsecutiveFailures > 1 && o.LastFailure != nil:
		return fmt.Sprintf("%s ×%d", o.LastFailure.State, o.ConsecutiveFailures)
	case o.ConsecutiveFailures > 0 && o.LastFailure != nil:
		return o.LastFailure.State
	case o.MissedTicks > 0:
		return "missed"
	case len(o.Recent) > 0:
		return scheduleResultText(o.Recent[0])
	}
	return ""
}

func scheduleResultText(r job.ScheduleResult) string {
	if r.Warning {
		return r.State + " with a warning"
	}
	return r.State
}

// lastSuccessTime returns when the schedule last succeeded, or zero.
func lastSuccessTime(s *api.Schedule) job.Time {
	if r := s.OutcomesOrZero().LastSuccess; r != nil {
		return r.FinishedAt
	}
	return 0
}

// scheduleFailuresText describes the failures since the last success, or returns "".
func scheduleFailuresText(s *api.Schedule, now time.Time) string {
	o := s.OutcomesOrZero()
	if o.ConsecutiveFailures == 0 {
		return ""
	}
	text := textutil.FormatCount(o.ConsecutiveFailures, "failure") + " since " + output.FormatTimestampWithAge(o.FailingSince, now)
	isWarning := s.Rejection != "" && o.LastFailure != nil && o.LastFailure.State == job.ResultRejected
	if o.LastError != "" && !isWarning {
		text += ": " + o.LastError
	}
	return text
}

// withoutRepeatedError replaces the reasons of the ticks that were rejected with the schedule's current error.
func withoutRepeatedError(s *api.Schedule, ticks []*api.Tick) []*api.Tick {
	o := s.OutcomesOrZero()
	for _, t := range ticks {
		if o.ConsecutiveFailures > 0 && o.LastError != "" && strings.HasPrefix(t.Reason, o.LastError) {
			t.Reason = "see the error above"
		}
	}
	return ticks
}

func (a *app) showScheduleResults(results []job.ScheduleResult) error {
	if len(results) == 0 {
		return nil
	}
	a.out.Printf("\nresults\n")
	t := a.out.NewTable("PLANNED", "RESULT", "DURATION", "JOB")
	for _, r := range results {
		var id string
		if r.Job != 0 {
			id = r.Job.String()
		} else if r.Run != 0 {
			id = "run " + r.Run.String()
		}
		if r.Manual {
			id += " (manual)"
		}
		t.AddRow(r.PlannedAt, scheduleResultText(r), output.FormatElapsed(r.Duration.Duration()), id)
	}
	return t.Flush()
}
