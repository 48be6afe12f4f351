package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// bulkFlags holds the flags of commands that can act on all jobs that match a filter.
type bulkFlags struct {
	filterExprs              []string
	dryRun, skipConfirmation bool
	background               bool
	jobsPerSecond            int
}

const bulkFilterHelp = `

With --filter, the command applies to all matching jobs. It starts a bulk operation in the
cluster, which continues even if the command exits (see "orrery operation"). The filter is
@NAME for a saved search, or a query string for GET /v1/jobs, such as
"state=pending&type=email.send&created_after=1h".`

// allowFilter adds --filter to a command that takes job IDs. With that flag, the command runs the bulk
// operation instead. pastTense is the verb for messages, such as "cancelled".
func (a *app) allowFilter(cmd *cobra.Command, bulk *client.Bulk, pastTense string) *cobra.Command {
	var f bulkFlags
	flags := cmd.Flags()
	flags.StringArrayVar(&f.filterExprs, "filter", nil, "select all jobs that match this `filter`; if repeated, jobs must match every filter")
	flags.BoolVar(&f.dryRun, "dry-run", false, "with --filter, count the matching jobs without changing them")
	registerYesFlag(cmd, &f.skipConfirmation)
	flags.BoolVar(&f.background, "background", false, "with --filter, return without waiting for the operation to finish")
	flags.IntVar(&f.jobsPerSecond, "per-second", 0, "with --filter, maximum number of jobs to process per second "+
		"(default: as fast as possible without slowing other requests)")
	_ = cmd.RegisterFlagCompletionFunc("filter", a.completeSearches)

	runByID := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(f.filterExprs) > 0 && len(args) > 0:
			return exit.Usagef("specify job IDs or --filter, not both")
		case len(f.filterExprs) > 0:
			return a.runBulkOperation(cmd.Context(), &f, *bulk, pastTense)
		case len(args) == 0:
			return exit.Usagef("`%s` takes one or more job IDs, or --filter", cmd.CommandPath()).
				WithHint(fmt.Sprintf("run `%s --help` for usage", cmd.CommandPath()))
		}

		for _, name := range []string{"dry-run", "background", "per-second"} {
			if cmd.Flags().Changed(name) {
				return exit.Usagef("--%s requires --filter", name)
			}
		}
		return runByID(cmd, args)
	}
	return cmd
}

// runBulkOperation counts the matching jobs, asks for confirmation, starts the bulk operation, and
// waits for it to finish. These flags skip some of the steps:
//   - --dry-run stops after counting the jobs.
//   - --yes skips the count and the confirmation.
//   - --background skips the wait.
//
// pastTense is the verb for messages, such as "cancelled".
func (a *app) runBulkOperation(ctx context.Context, f *bulkFlags, bulk client.Bulk, pastTense string) error {
	// Reject an empty filter, which usually comes from an unset shell variable. An empty filter
	// would select every job.
	for _, expr := range f.filterExprs {
		if query, err := a.expandAndJoinFilters([]string{expr}); err == nil && strings.Trim(query, "&") == "" {
			return exit.Usagef("--filter is empty").WithHint("to select all jobs, use --filter created_before=0s")
		}
	}

	query, err := a.expandAndJoinFilters(f.filterExprs)
	if err != nil {
		return err
	}
	bulk.Filter = client.Filter{Query: query}
	bulk.PerSecond = f.jobsPerSecond

	if f.dryRun || !f.skipConfirmation {
		preview, err := a.client.Operations.Preview(ctx, bulk)
		if err != nil {
			return err
		}
		a.noteOwnedJobs(preview.Owned)
		a.noteRetriedSagas(preview.UndecidedSagas, preview.CancelledSagas)
		if len(preview.NeedStep) > 0 {
			a.out.StderrPrintf("%v\n", a.needStepError(preview.NeedStep))
		}
		if preview.MatchedIsLowerBound {
			a.out.StderrPrintf("counting stopped early; for an exact count, narrow the filter with created_after, state, type or queue\n")
		}

		matchesNothing := preview.Matched == 0 && !preview.MatchedIsLowerBound
		if f.dryRun || matchesNothing {
			return a.out.PrintResult(preview, "%s would be %s\n", matchedJobsText(preview), pastTense)
		}
		question := fmt.Sprintf("%s will be %s. Continue?", matchedJobsText(preview), pastTense)
		if err := a.requireConfirmation(ctx, question); err != nil {
			return err
		}
	}

	operation, err := a.client.Operations.Start(ctx, bulk)
	if err != nil {
		return err
	}
	if f.background {
		return a.out.PrintResult(operation, "operation %d started; check its progress with %s\n",
			operation.ID, a.command("operation show %d", operation.ID))
	}
	return a.followOperation(ctx, operation, pastTense)
}

func matchedJobsText(preview *api.OperationPreview) string {
	if preview.MatchedIsLowerBound {
		return "at least " + textutil.FormatCount(preview.Matched, "job")
	}
	return textutil.FormatCount(preview.Matched, "job")
}

// operationLongPollTimeout is how long each poll waits for an operation to finish. Progress is
// redrawn after each poll, so this is also the interval between progress updates.
const operationLongPollTimeout = 2 * time.Second

// followOperation waits for an operation to finish and prints the result. It shows progress if
// stderr is a terminal.
func (a *app) followOperation(ctx context.Context, operation *api.Operation, pastTense string) error {
	id := operation.ID
	showedProgress := false
	for operation.State == job.OperationRunning {
		next, err := a.client.Operations.Get(ctx, id, operationLongPollTimeout)
		if err != nil {
			if errors.Is(err, exit.ErrInterrupted) || ctx.Err() != nil {
				a.out.StderrPrintf("\noperation %d is still running; stop it with %s\n", id, a.command("operation cancel %d", id))
			}
			return err
		}

		operation = next
		if operation.State == job.OperationRunning && output.IsTerminal(a.out.Stderr) {
			a.out.StderrPrintf("\r%3.0f%%, %d %s", operation.Progress, operation.Done, pastTense)
			showedProgress = true
		}
	}

	if showedProgress {
		a.out.StderrPrintf("\r%40s\r", "") // erase the progress line
	}

	jobCount := textutil.FormatCount(operation.Done, "job")
	if err := a.out.PrintResult(operation, "%s %s%s\n", jobCount, pastTense, a.skippedAndFailedSuffix(operation)); err != nil {
		return err
	}
	return a.bulkOperationError(operation)
}

func awaitingTurnSuffix(n int64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d queued, because a schedule's overlap policy allows one job at a time)", n)
}

func (a *app) skippedAndFailedSuffix(operation *api.Operation) (text string) {
	text = awaitingTurnSuffix(operation.AwaitingTurn)
	if operation.Skipped > 0 && operation.Action == job.BulkRetry {
		text += fmt.Sprintf(", %d skipped (%s)", operation.Skipped, a.retrySkipReasons())
	} else if operation.Skipped > 0 {
		text += fmt.Sprintf(", %d skipped because they changed in the meantime", operation.Skipped)
	}
	if operation.Failed > 0 {
		text += fmt.Sprintf(", %d failed", operation.Failed)
	}
	return text
}

// bulkOperationError returns an error if the bulk operation was cancelled, if it failed, or if it
// reported an error for any job.
func (a *app) bulkOperationError(operation *api.Operation) error {
	hint := "run " + a.command("operation show %d", operation.ID) + " for details"
	switch {
	case operation.State == job.OperationCancelled:
		return exit.Failuref(hint, "operation %d was cancelled", operation.ID)
	case operation.State == job.OperationFailed:
		return exit.Failuref(hint, "operation %d failed: %s", operation.ID, operation.Error)
	case operation.Failed > 0 && len(operation.Errors) > 0:
		return exit.Failuref(hint, "job %d: %s", operation.Errors[0].Job, operation.Errors[0].Message)
	}
	return nil
}
