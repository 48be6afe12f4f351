package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
)

func attemptSummaryText(j *job.Job) string {
	text := fmt.Sprintf("%d total, %d failed (limit %d)", j.AttemptCount(), j.Failures, j.MaxAttempts)
	if j.Lost > 0 {
		text += fmt.Sprintf(", %d lost", j.Lost)
	}
	if j.Snoozed > 0 {
		text += fmt.Sprintf(", %d snoozed", j.Snoozed)
	}
	return text
}

// showAttempts prints a table of attempts. For a job with durable steps, the timeline shows the
// work, so the table has only the attempts that went wrong.
func (a *app) showAttempts(j *job.Job, now time.Time) error {
	usesSteps := j.UsesSteps()
	attempts := slices.DeleteFunc(slices.Clone(j.Attempts), func(at job.Attempt) bool {
		return usesSteps && !at.KeptRunning && (at.Outcome == 0 || at.IsSuspension() || at.Outcome == job.OutcomeCompleted)
	})
	if len(attempts) == 0 {
		return nil
	}
	a.out.Printf("\n")
	t := a.out.NewTable("ATTEMPT", "OUTCOME", "AGENT", "STARTED", "DURATION", "ERROR")
	for _, at := range attempts {
		outcome := at.Outcome.String()
		if at.Outcome == 0 {
			outcome = "in progress"
		}
		if at.KeptRunning {
			outcome += " (handler kept running)"
		}
		t.AddRow(j.AttemptCountAt(at.Number), outcome, at.Agent, output.FormatAge(at.StartedAt, now), attemptDurationText(at, now), failureText(at.Error))
	}
	return t.Flush()
}
