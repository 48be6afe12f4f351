package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
)

// storedAttemptNumbers converts an attempt number that the CLI shows to the API's numbers, which also
// increase each time the job resumes.
func storedAttemptNumbers(j *job.Job, shown int) ([]int, error) {
	var numbers []int
	for _, attempt := range j.Attempts {
		if j.AttemptCountAt(attempt.Number) == shown {
			numbers = append(numbers, attempt.Number)
		}
	}
	if len(numbers) == 0 {
		return nil, exit.Failuref("", "job %d has no attempt %d; the number of attempts so far is %d", j.ID, shown, j.AttemptCount())
	}
	return numbers, nil
}

// jobStartedAt returns when the latest attempt started, or the first if the job has durable steps. It
// returns zero if that is no longer known.
func jobStartedAt(j *job.Job) job.Time {
	if !j.UsesSteps() {
		return j.StartedAt
	}
	first := slices.IndexFunc(j.Attempts, func(attempt job.Attempt) bool { return attempt.StartedAt != 0 })
	if first < 0 || j.AttemptsDropped > 0 {
		return 0
	}
	return j.Attempts[first].StartedAt
}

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
	attempts := slices.DeleteFunc(slices.Clone(j.Attempts), func(attempt job.Attempt) bool {
		isInProgress := attempt.Outcome == 0
		wentWell := isInProgress || attempt.IsSuspension() || attempt.Outcome == job.OutcomeCompleted
		return usesSteps && wentWell && !attempt.KeptRunning
	})
	if len(attempts) == 0 {
		return nil
	}

	a.out.Printf("\n")
	table := a.out.NewTable("ATTEMPT", "OUTCOME", "AGENT", "STARTED", "DURATION", "ERROR")
	for _, attempt := range attempts {
		outcome := attempt.Outcome.String()
		if attempt.Outcome == 0 {
			outcome = "in progress"
		}
		if attempt.KeptRunning {
			outcome += " (handler kept running)"
		}
		table.AddRow(j.AttemptCountAt(attempt.Number), outcome, attempt.Agent,
			output.FormatAge(attempt.StartedAt, now), attemptDurationText(attempt, now), failureText(attempt.Error))
	}
	return table.Flush()
}
