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
	outcomes := s.OutcomesOrZero()
	switch {
	case outcomes.ConsecutiveFailures > 1 && outcomes.LastFailure != nil:
		return fmt.Sprintf("%s ×%d", outcomes.LastFailure.State, outcomes.ConsecutiveFailures)
	case outcomes.ConsecutiveFailures > 0 && outcomes.LastFailure != nil:
		return outcomes.LastFailure.State
	case outcomes.MissedTicks > 0:
		return "missed"
	case len(outcomes.Recent) > 0:
		return scheduleResultText(outcomes.Recent[0])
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
	outcomes := s.OutcomesOrZero()
	if outcomes.ConsecutiveFailures == 0 {
		return ""
	}

	text := textutil.FormatCount(outcomes.ConsecutiveFailures, "failure") + " since " +
		output.FormatTimestampWithAge(outcomes.FailingSince, now)
	isShownAsWarning := s.Rejection != "" && outcomes.LastFailure != nil && outcomes.LastFailure.State == job.ResultRejected
	if outcomes.LastError != "" && !isShownAsWarning {
		text += ": " + outcomes.LastError
	}
	return text
}

// withoutRepeatedError replaces the reasons of the ticks that were rejected with the schedule's current error.
func withoutRepeatedError(s *api.Schedule, ticks []*api.Tick) []*api.Tick {
	outcomes := s.OutcomesOrZero()
	for _, tick := range ticks {
		if outcomes.ConsecutiveFailures > 0 && outcomes.LastError != "" && strings.HasPrefix(tick.Reason, outcomes.LastError) {
			tick.Reason = "see the error above"
		}
	}
	return ticks
}

func (a *app) showScheduleResults(results []job.ScheduleResult) error {
	if len(results) == 0 {
		return nil
	}

	a.out.Printf("\nresults\n")
	table := a.out.NewTable("PLANNED", "RESULT", "DURATION", "JOB")
	for _, result := range results {
		id := jobOrRunText(result.Job, result.Run)
		if result.Manual {
			id += " (manual)"
		}
		table.AddRow(result.PlannedAt, scheduleResultText(result), output.FormatElapsed(result.Duration.Duration()), id)
	}
	return table.Flush()
}

// jobOrRunText formats the ID of what a tick created, for a JOB column. It returns "" if both IDs are zero.
func jobOrRunText(jobID, runID job.ID) string {
	switch {
	case jobID != 0:
		return jobID.String()
	case runID != 0:
		return "run " + runID.String()
	}
	return ""
}
