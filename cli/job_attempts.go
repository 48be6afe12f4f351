package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
)

// attemptsWithoutSuspensions returns a job's stored attempts, except those that the next one merely continues.
func attemptsWithoutSuspensions(j *job.Job) []job.Attempt {
	return slices.DeleteFunc(slices.Clone(j.Attempts), func(at job.Attempt) bool {
		return j.Steps != nil && at.Outcome == job.OutcomeSnoozed
	})
}

// attemptCount returns the number of a job's attempts. Resuming a suspended job does not count.
func attemptCount(j *job.Job) int {
	if j.Steps == nil || len(j.Attempts) == 0 {
		return j.LatestAttemptNumber()
	}
	n := len(attemptsWithoutSuspensions(j))
	if j.Attempts[len(j.Attempts)-1].Outcome == job.OutcomeSnoozed {
		n++
	}
	return max(n, j.Failures+j.Lost) // the counters include attempts that are no longer stored
}

func attemptSummaryText(j *job.Job) string {
	text := fmt.Sprintf("%d total, %d failed (limit %d)", attemptCount(j), j.Failures, j.MaxAttempts)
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
	attempts := slices.DeleteFunc(attemptsWithoutSuspensions(j), func(at job.Attempt) bool {
		return j.Steps != nil && !at.KeptRunning && (at.Outcome == 0 || at.Outcome == job.OutcomeCompleted)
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
		t.AddRow(at.Number, outcome, at.Agent, output.FormatAge(at.StartedAt, now), attemptDurationText(at, now), failureText(at.Error))
	}
	return t.Flush()
}
