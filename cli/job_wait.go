package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobWaitCmd(a *app) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait ID",
		Short: "Wait for the end of a job",
		Long: `Wait for the end of a job and show how it ended. The exit code is 0 when it
completed, and 3 when it ended in any other way.`,
		Example: `  orrery job wait 42
  orrery job wait 42 --timeout 5m --json | jq .result`,
		Args: requireArgCount(1, 1, "the id of a job"),
		RunE: a.withID("job", func(ctx context.Context, c *client.Client, id job.ID) error {
			waitCtx := ctx
			if timeout > 0 {
				timeoutErr := exit.Failuref(fmt.Sprintf("`orrery job show %d` says more", id), "job %d has not ended within %s", id, job.DurationOf(timeout))
				var cancel context.CancelFunc
				waitCtx, cancel = context.WithTimeoutCause(ctx, timeout, timeoutErr)
				defer cancel()
			}
			j, err := c.Wait(waitCtx, id)
			if err != nil {
				return waitInterruptedError(ctx, id, err)
			}
			if a.out.JSONMode {
				if err := a.out.PrintJSON(j); err != nil {
					return err
				}
			}
			return a.reportJobOutcome(j, !a.out.JSONMode)
		}),
	}
	cmd.Flags().Var(flagtypes.Duration(&timeout), "timeout", "wait no longer than this `duration`")
	return cmd
}

// reportJobOutcome shows how a job ended, when shown is set, and returns the error that gives
// the exit code.
func (a *app) reportJobOutcome(j *job.Job, shown bool) error {
	if shown {
		a.out.Printf("job %d %s%s%s\n", j.ID, j.State, jobElapsedSuffix(j), retryAttemptSuffix(j))
		if text := jobResultText(j); text != "" {
			a.out.Printf("%s\n", output.Sanitize(text))
		}
	}
	if j.State == job.Completed {
		return nil
	}
	e := &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("job %d %s", j.ID, jobFailureText(j))}
	if j.State.DeadLetter() {
		e.Hint = fmt.Sprintf("`orrery job logs %d` shows its log, `orrery job retry %d` runs it again", j.ID, j.ID)
		if j.Error != nil && j.Error.Kind == "bad_payload" {
			e.Hint = fmt.Sprintf("`orrery dead redrive %d --payload JSON` runs it again with another payload", j.ID)
		}
	}
	return e
}

// jobFailureText says in words how a job ended.
func jobFailureText(j *job.Job) string {
	switch {
	case j.State == job.Cancelled && j.CancelReason != "":
		return "was cancelled: " + j.CancelReason
	case j.State == job.Cancelled:
		return "was cancelled"
	case j.Error == nil:
		return j.State.String()
	case j.State == job.TimedOut:
		return "timed out: " + j.Error.Message
	}
	return fmt.Sprintf("failed with %s: %s", j.Error.Kind, j.Error.Message)
}

// jobElapsedSuffix is how long the job took from submission to end.
func jobElapsedSuffix(j *job.Job) string {
	if j.FinishedAt == 0 {
		return ""
	}
	return " after " + output.FormatElapsed(j.FinishedAt.Sub(j.CreatedAt).Duration())
}

func retryAttemptSuffix(j *job.Job) string {
	if n := j.LatestAttemptNumber(); n > 1 {
		return fmt.Sprintf(", in attempt %d", n)
	}
	return ""
}

// jobResultText is the result for people; "" when there is none.
func jobResultText(j *job.Job) string {
	switch {
	case len(j.Result) > 0:
		return output.IndentJSON(j.Result)
	case len(j.ResultBytes) > 0:
		return fmt.Sprintf("(%d bytes; --json has them in base64)", len(j.ResultBytes))
	}
	return ""
}

// attemptDurationText is how long an attempt took, or takes already.
func attemptDurationText(at job.Attempt, now time.Time) string {
	end := now
	if at.FinishedAt != 0 {
		end = at.FinishedAt.Time()
	}
	return output.FormatElapsed(end.Sub(at.DispatchedAt.Time()))
}
