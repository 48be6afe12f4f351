package cli

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newBatchCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "batch",
		Aliases: []string{"batches"},
		Short:   "Create and manage batches of jobs",
		Long: `Create and manage batches of jobs.

A batch tracks the progress of a group of jobs. When all of them have finished, it can
submit callback jobs. Each callback is submitted exactly once, even if nodes fail.`,
	},
		newBatchCreateCmd(a), newBatchAddCmd(a), newBatchCloseCmd(a), newBatchLsCmd(a),
		newBatchShowCmd(a), newBatchWaitCmd(a), newBatchCancelCmd(a), newBatchRmCmd(a),
	)
}

func newBatchLsCmd(a *app) *cobra.Command {
	opts := client.BatchListOptions{}
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List batches, newest first",
		Example: `  orrery batch ls --state open,running
  orrery job ls --batch 42 --state failed,timed_out`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.listBatches(cmd, opts)
		},
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.States(&opts.States), "state", "filter by comma-separated `states`")
	flagtypes.CompleteChoices(cmd, "state", job.BatchStates...)
	flags.Var(flagtypes.ID(&opts.Parent), "parent", "filter by parent batch `id`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "filter by `tags`; a batch must have all of them")
	flags.StringVar(&opts.Text, "text", "", "filter by `text` in the description")
	a.registerLimitFlag(cmd, &opts.Limit, 20, "batches")
	return cmd
}

func (a *app) listBatches(cmd *cobra.Command, opts client.BatchListOptions) error {
	limit := opts.Limit
	opts.Limit = output.LimitPlusOne(limit)
	return output.ListFormat[*api.Batch]{
		Header: []string{"ID", "STATE", "JOBS", "FINISHED", "UNSUCCESSFUL", "AGE", "PARENT", "DESCRIPTION"},
		RowCells: func(b *api.Batch) []any {
			unsuccessful := b.Progress.Ended - b.Jobs[job.Completed]
			return []any{
				b.ID, b.State, b.Progress.Total, b.Progress.Ended, unsuccessful,
				output.FormatAge(b.CreatedAt, time.Now()), output.NumberOrEmpty(b.Parent), b.Description,
			}
		},
		EmptyMessage: "no batches" + emptyListFilterSuffix(cmd),
		MaxItems:     limit,
	}.Print(a.out, a.client.Batches.List(cmd.Context(), opts))
}

func newBatchShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "show ID",
		Short:   "Show a batch's progress and what it is waiting for",
		Example: `  orrery batch show 42`,
		Args:    oneArg("a batch ID"),
		RunE: withID("batch", func(ctx context.Context, id job.ID) error {
			batch, err := a.client.Batches.Get(ctx, id)
			if err != nil {
				return err
			}

			if a.out.JSONMode {
				return a.out.PrintJSON(batch)
			}

			var reasons []string
			if !batch.State.Ended() {
				explanation, err := a.client.Batches.Explain(ctx, id)
				if err != nil {
					return err
				}
				reasons = a.reasonLines(explanation.Reasons)
			}
			return a.printBatchDetails(batch, reasons, time.Now())
		}),
	}
}

func (a *app) printBatchDetails(batch *api.Batch, reasons []string, now time.Time) error {
	return a.out.PrintFields(
		"batch", batch.ID,
		"description", batch.Description,
		"state", batch.State,
		"progress", batchProgressText(batch),
		"jobs", stateCountsText(&batch.Jobs),
		"nested batches", nestedBatchesText(batch.Batches),
		"waiting", strings.Join(reasons, "; "),
		"cancel reason", batch.CancelReason,
		"parent", output.NumberOrEmpty(batch.Parent),
		"created", output.FormatTimestampWithAge(batch.CreatedAt, now),
		"closed", output.FormatTimestampWithAge(batch.ClosedAt, now),
		"finished", output.FormatTimestampWithAge(batch.FinishedAt, now),
		"on success", batchCallbackText(batch.OnSuccess, batch.Callbacks.Success),
		"on failure", batchCallbackText(batch.OnFailure, batch.Callbacks.Failure),
		"on complete", batchCallbackText(batch.OnComplete, batch.Callbacks.Complete),
		"tags", strings.Join(batch.Tags, ", "),
		"metadata", labelsText(batch.Metadata),
	)
}

// batchStatePhrase returns s as a verb phrase, such as "is open" or "has failed".
func batchStatePhrase(s job.BatchState) string {
	if s == job.BatchSucceeded || s == job.BatchFailed {
		return "has " + s.String()
	}
	return "is " + s.String()
}

// batchProgressText formats a batch's progress, such as "45 of 100 jobs finished (45%)".
func batchProgressText(b *api.Batch) string {
	if b.Progress.Total == 0 {
		return "no jobs"
	}
	return fmt.Sprintf("%d of %s finished (%.4g%%)",
		b.Progress.Ended, textutil.FormatCount(b.Progress.Total, "job"), b.Progress.Percent)
}

// stateCountsText formats the nonzero counts, such as "3 completed, 1 failed".
func stateCountsText(counts *job.StateCounts) string {
	var parts []string
	for _, state := range job.States {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[state], state))
		}
	}
	return strings.Join(parts, ", ")
}

func nestedBatchesText(n job.NestedCounts) string {
	if n == (job.NestedCounts{}) {
		return ""
	}
	return fmt.Sprintf("%d unfinished, %d succeeded, %d failed", n.Unfinished, n.Succeeded, n.Failed)
}

// nestedBatchesSuffix returns the counts of b's nested batches for the end of a message, or "" if
// there are none.
func nestedBatchesSuffix(b *api.Batch) string {
	if text := nestedBatchesText(b.Batches); text != "" {
		return "; nested batches: " + text
	}
	return ""
}

// batchCallbackText returns a callback's job type, and its job ID if it has been submitted.
func batchCallbackText(callback *job.Template, jobID job.ID) string {
	switch {
	case callback == nil:
		return ""
	case jobID == 0:
		return callback.Type
	}
	return fmt.Sprintf("%s, job %d", callback.Type, jobID)
}

func newBatchWaitCmd(a *app) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait ID",
		Short: "Wait for a batch to finish",
		Long: `Wait for a batch to finish. On a terminal, progress is shown while you wait.

The exit code is 0 if the batch succeeded, and 3 if it failed or was cancelled.`,
		Example: `  orrery batch wait 42 --timeout 30m`,
		Args:    oneArg("a batch ID"),
		RunE: withID("batch", func(ctx context.Context, id job.ID) error {
			if timeout > 0 {
				timeoutErr := exit.Failuref("run "+a.command("batch show %d", id)+" to see what it is waiting for",
					"batch %d did not finish within %s", id, job.DurationOf(timeout))
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, timeout, timeoutErr)
				defer cancel()
			}
			return a.waitBatch(ctx, id)
		}),
	}

	cmd.Flags().Var(flagtypes.Duration(&timeout), "timeout", "maximum `duration` to wait (default: no limit)")
	return cmd
}

// waitBatch waits for a batch to finish and reports its outcome.
func (a *app) waitBatch(ctx context.Context, id job.ID) error {
	stopProgress := a.startBatchProgress(ctx, id)
	batch, err := a.client.Batches.Wait(ctx, id)
	stopProgress()
	if err != nil {
		return err
	}

	if a.out.JSONMode {
		if err := a.out.PrintJSON(batch); err != nil {
			return err
		}
	}

	if batch.State != job.BatchSucceeded {
		return a.unsuccessfulBatchError(id, batch)
	}

	elapsed := batch.FinishedAt.Sub(batch.CreatedAt).Duration()
	a.out.PrintfUnlessJSON("batch %d succeeded after %s (%s)\n",
		id, output.FormatElapsed(elapsed), textutil.FormatCount(batch.Progress.Total, "job"))
	return nil
}

// unsuccessfulBatchError describes a batch that failed or was cancelled. It points to the batch's own jobs
// that did not complete or, if there are none, to the nested batches that failed.
func (a *app) unsuccessfulBatchError(id job.ID, batch *api.Batch) error {
	jobCount := textutil.FormatCount(batch.Progress.Total, "job")
	unsuccessful := batch.Progress.Ended - batch.Jobs[job.Completed]
	failure := &exit.Error{
		Code:    exit.JobFailed,
		Message: fmt.Sprintf("batch %d %s: %d of %s did not complete", id, batch.State, unsuccessful, jobCount),
	}

	if unsuccessful == 0 && batch.Batches.Failed > 0 {
		failure.Message = fmt.Sprintf("batch %d %s: %s", id, batch.State, batchProgressText(batch))
		failure.Hint = "list the failed batches with " + a.command("batch ls --parent %d --state failed,cancelled", id)
	}
	failure.Message += nestedBatchesSuffix(batch)

	if batch.State == job.BatchFailed && unsuccessful > 0 {
		failure.Hint = fmt.Sprintf("list these jobs with %s; if you retry them and they all complete, the batch succeeds",
			a.command("job ls --batch %d --state failed,timed_out,cancelled,expired", id))
	}
	return failure
}

// startBatchProgress shows the batch's progress on stderr until stop is called. It does nothing in
// JSON mode or if stderr is not a terminal.
func (a *app) startBatchProgress(ctx context.Context, id job.ID) (stop func()) {
	if a.out.JSONMode || !output.IsTerminal(a.out.Stderr) {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			if b, err := a.client.Batches.Get(ctx, id); err == nil {
				// "\r\x1b[K" returns the cursor to the start of the line and erases the line.
				a.out.StderrPrintf("\r\x1b[K%s; %s", batchProgressText(b), stateCountsText(&b.Jobs))
			}
			select {
			case <-ctx.Done():
				a.out.StderrPrintf("\r\x1b[K")
				return
			case <-tick.C:
			}
		}
	})

	return func() {
		cancel()
		wg.Wait()
	}
}
