package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
)

func newJobWaitCmd(a *app) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait ID",
		Short: "Wait for a job to finish",
		Long: `Wait for a job to finish, and show its outcome and result.

The exit code is 0 if the job completed, and 3 if it failed, timed out, expired or was
cancelled. With --json, it is 1 if a command succeeded but its stdout was truncated
or not UTF-8.`,
		Example: `  orrery job wait 42
  orrery job wait 42 --timeout 5m --json | jq .result`,
		Args: oneArg("a job ID"),
		RunE: withID("job", func(ctx context.Context, id job.ID) error {
			waitCtx := ctx
			if timeout > 0 {
				timeoutErr := exit.Failuref("run "+a.command("job show %d", id)+" for details",
					"job %d did not finish within %s", id, job.DurationOf(timeout))
				var cancel context.CancelFunc
				waitCtx, cancel = context.WithTimeoutCause(ctx, timeout, timeoutErr)
				defer cancel()
			}

			const isExplained = false // unlike `job submit`, this command has not yet printed why the job is waiting
			stop := a.watchWaitingJob(ctx, id, isExplained)
			j, err := a.client.Wait(waitCtx, id)
			stop()
			if err != nil {
				return a.waitInterruptedError(ctx, id, err)
			}

			if a.out.JSONMode {
				if err := a.out.PrintJSON(j); err != nil {
					return err
				}
			}
			return a.reportJobResult(j)
		}),
	}

	cmd.Flags().Var(flagtypes.Duration(&timeout), "timeout", "maximum `duration` to wait (default: no limit)")
	return cmd
}

// reportJobResult is like reportJobOutcome, but first prints the job's state and result, except in JSON mode.
// It fails if the result was discarded, or in JSON mode if it lacks stdout because that was damaged.
func (a *app) reportJobResult(j *job.Job) error {
	if j.ResultDiscarded {
		return exit.Failuref("change the handler's return value; the job's work is done, so it needs no retry",
			"job %d completed, but its result was discarded: %s", j.ID, output.Sanitize(j.Warning))
	}

	if !a.out.JSONMode {
		a.out.Printf("job %d %s%s%s\n", j.ID, jobStatePhrase(j.State), jobElapsedSuffix(j), retryAttemptSuffix(j))
		if text := jobResultText(j); text != "" {
			a.out.Printf("%s\n", output.Sanitize(text))
		}
	}
	if err := a.reportJobOutcome(j); err != nil {
		return err
	}

	if problem := stdoutDamageOf(j.Result).problem(); problem != "" && a.out.JSONMode && j.Type == "exec" {
		return exit.Failuref(`the job needs no retry; to get the exact bytes from a command, set "raw", "outputs" or "artifacts" in the payload`,
			`job %d: the command succeeded, but its stdout %s, so the result has no "stdout" field`, j.ID, problem)
	}
	return nil
}

// reportJobOutcome prints a job's warning, and converts its outcome into the command's result. It returns
// nil if the job completed, and otherwise an error with the exit code exit.JobFailed.
func (a *app) reportJobOutcome(j *job.Job) error {
	if j.Warning != "" {
		a.out.StderrPrintf("warning: %s\n", output.Sanitize(j.Warning))
	}
	if j.State == job.Completed {
		return nil
	}

	jobErr := &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("job %d %s", j.ID, jobFailureText(j))}
	if j.State.DeadLetter() {
		jobErr.Hint = a.deadLetterHint(j)
	}
	return jobErr
}

// deadLetterHint suggests how to investigate and retry a job in the dead-letter queue.
func (a *app) deadLetterHint(j *job.Job) string {
	if j.Parent != nil {
		return a.childRetryHint(j.Parent)
	}

	show, retry := a.command("job show %d", j.ID), a.command("job retry %d", j.ID)
	if failure := j.Error; failure != nil {
		switch {
		case failure.Step != "" || failure.Kind == "child_failed":
			return fmt.Sprintf("find the failed step with %s, and how to retry it with %s", show, a.command("job explain %d", j.ID))
		case failure.Kind == "bad_payload":
			return "retry it with a corrected payload: " + a.command("dead retry %d --payload JSON", j.ID)
		case failure.Stack != "":
			return fmt.Sprintf("view its stack trace with %s, or retry it with %s", show, retry)
		case failure.Kind == "error": // a handler that returns an error may have an empty log
			return fmt.Sprintf("view the details with %s, or retry it with %s", show, retry)
		}
	}
	return fmt.Sprintf("view its log with %s, or retry it with %s", a.command("job logs %d", j.ID), retry)
}

// jobStatePhrase returns the name of a state for use in a sentence.
func jobStatePhrase(s job.State) string {
	if s == job.TimedOut {
		return "timed out"
	}
	return s.String()
}

// jobFailureText describes how an unsuccessful job finished. The text is meant to be appended to a
// prefix such as "job 7".
func jobFailureText(j *job.Job) string {
	switch {
	case cleanupTimedOut(j):
		return "was cancelled, and its cleanup timed out"
	case j.State == job.Cancelled && j.CancelReason != "":
		return "was cancelled: " + j.CancelReason
	case j.State == job.Cancelled:
		return "was cancelled"
	case j.Error == nil:
		return jobStatePhrase(j.State)
	case j.State == job.TimedOut:
		return "timed out: " + j.Error.Message
	}
	return fmt.Sprintf("failed (%s): %s", j.Error.Kind, j.Error.Message)
}

// jobElapsedSuffix formats the time from submission to finish, such as " after 2s".
func jobElapsedSuffix(j *job.Job) string {
	if j.FinishedAt == 0 {
		return ""
	}
	return " after " + jobElapsedText(j, time.Now())
}

// jobElapsedText formats the time from submission until the job finished, or until now.
func jobElapsedText(j *job.Job, now time.Time) string {
	return output.FormatElapsed(cmp.Or(j.FinishedAt, job.TimeOf(now)).Sub(j.CreatedAt).Duration())
}

func retryAttemptSuffix(j *job.Job) string {
	if n := j.AttemptCount(); n > 1 {
		return fmt.Sprintf(" on attempt %d", n)
	}
	return ""
}

// jobResultText formats a job's result for display. It returns "" if the job has no result.
func jobResultText(j *job.Job) string {
	switch {
	case j.ResultDiscarded:
		return "(discarded)"
	case j.Trimmed:
		return "(trimmed: the payload, result and logs were removed because the database reached retention_size)"
	case len(j.Result) > 0:
		return output.IndentJSON(j.Result)
	case len(j.ResultBytes) > 0:
		return fmt.Sprintf("(%d bytes of binary data; use --json to get it as base64)", len(j.ResultBytes))
	}
	return ""
}

// attemptDurationText formats the duration of an attempt. If the attempt is still running, the
// duration is measured up to the time given by now. It returns "" if the start is unknown.
func attemptDurationText(attempt job.Attempt, now time.Time) string {
	if attempt.StartedAt == 0 {
		return ""
	}
	end := now
	if attempt.FinishedAt != 0 {
		end = attempt.FinishedAt.Time()
	}
	return output.FormatElapsed(end.Sub(attempt.StartedAt.Time()))
}
