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
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newBatchCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "batch",
		Aliases: []string{"batches"},
		Short:   "Make, fill, follow and cancel batches of jobs",
		Long: `A batch counts its jobs together, and makes other jobs when all of them have ended:
once, whatever happens to nodes and jobs.`,
	})
	cmd.AddCommand(
		newBatchCreateCmd(a), newBatchAddCmd(a), newBatchCloseCmd(a), newBatchLsCmd(a), newBatchShowCmd(a), newBatchWaitCmd(a), newBatchCancelCmd(a), newBatchRmCmd(a),
	)
	return cmd
}

func newBatchLsCmd(a *app) *cobra.Command {
	opts := client.BatchListOptions{}
	cmd := &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List batches, newest first",
		Example: `  orrery batch ls --state open,running
  orrery job ls --batch 42 --state failed,timed_out`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.listBatches(cmd, opts)
		},
	}
	flags := cmd.Flags()
	flags.Var(flagtypes.States(&opts.States), "state", "only in these `states`")
	_ = cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions(stateNames(job.BatchStates), cobra.ShellCompDirectiveNoFileComp))
	flags.Var(flagtypes.ID(&opts.Parent), "parent", "only those in this batch, by its `id`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "only with all of these `tags`")
	flags.StringVar(&opts.Text, "text", "", "only those whose description has this `text`")
	flags.IntVar(&opts.Limit, "limit", 20, "how many at most; 0 shows all")
	return cmd
}

func (a *app) listBatches(cmd *cobra.Command, opts client.BatchListOptions) error {
	c, err := a.checkLimitAndNewClient(opts.Limit)
	if err != nil {
		return err
	}
	limit, now := opts.Limit, time.Now()
	opts.Limit = output.LimitPlusOne(limit)
	opts.Linearizable = true
	return output.ListFormat[*api.Batch]{
		Header: []string{"ID", "STATE", "JOBS", "ENDED", "BAD", "AGE", "PARENT", "DESCRIPTION"},
		RowCells: func(b *api.Batch) []any {
			return []any{b.ID, b.State, b.Progress.Total, b.Progress.Ended, b.Progress.Ended - b.Jobs[job.Completed], output.FormatAge(b.CreatedAt, now), output.NumberOrEmpty(int(b.Parent)), b.Description}
		},
		EmptyMessage: "no batches" + emptyListFilterSuffix(cmd),
		MaxItems:     limit,
	}.Print(a.out, c.Batches(cmd.Context(), opts))
}

func newBatchShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show a batch with its counts, and why it has not ended",
		Args:  requireArgCount(1, 1, "the id of a batch"),
		RunE: a.withID("batch", func(ctx context.Context, c *client.Client, id job.ID) error {
			b, err := c.Batch(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(b)
			}
			var reasons []string
			if !b.State.Ended() {
				e, err := c.ExplainBatch(ctx, id)
				if err != nil {
					return err
				}
				reasons = e.Reasons
			}
			return a.printBatchDetails(b, reasons, time.Now())
		}),
	}
}

func (a *app) printBatchDetails(b *api.Batch, reasons []string, now time.Time) error {
	return a.out.PrintFields(
		"batch", b.ID,
		"description", b.Description,
		"state", b.State,
		"progress", batchProgressText(b),
		"jobs", stateCountsText(&b.Jobs),
		"batches", nestedBatchesText(b.Batches),
		"waits", strings.Join(reasons, "; "),
		"reason", b.CancelReason,
		"parent", output.NumberOrEmpty(int(b.Parent)),
		"created", output.FormatTimestampWithAge(b.CreatedAt, now),
		"closed", output.FormatTimestampWithAge(b.ClosedAt, now),
		"ended", output.FormatTimestampWithAge(b.EndedAt, now),
		"on success", batchCallbackText(b.OnSuccess, b.Callbacks.Success),
		"on failure", batchCallbackText(b.OnFailure, b.Callbacks.Failure),
		"on complete", batchCallbackText(b.OnComplete, b.Callbacks.Complete),
		"tags", strings.Join(b.Tags, ", "),
		"metadata", labelsText(b.Metadata),
	)
}

// batchStatePhrase is its state in a sentence.
func batchStatePhrase(s job.BatchState) string {
	if s == job.BatchSucceeded || s == job.BatchFailed {
		return "has " + s.String()
	}
	return "is " + s.String()
}

// batchProgressText is how far a batch is: "45 of 100 jobs, 45 %".
func batchProgressText(b *api.Batch) string {
	if b.Progress.Total == 0 {
		return "no jobs"
	}
	return fmt.Sprintf("%d of %s, %.4g %%", b.Progress.Ended, textutil.Plural(b.Progress.Total, "job"), b.Progress.Percent)
}

// stateCountsText is "3 completed, 1 failed".
func stateCountsText(c *job.StateCounts) string {
	var parts []string
	for _, s := range job.States {
		if c[s] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", c[s], s))
		}
	}
	return strings.Join(parts, ", ")
}

func nestedBatchesText(n job.NestedCounts) string {
	if n == (job.NestedCounts{}) {
		return ""
	}
	return fmt.Sprintf("%d have not ended, %d succeeded, %d failed", n.Unfinished, n.Succeeded, n.Failed)
}

// batchCallbackText says which job a callback is, or will be.
func batchCallbackText(t *job.Template, jobID job.ID) string {
	switch {
	case t == nil:
		return ""
	case jobID == 0:
		return t.Type
	}
	return fmt.Sprintf("%s, job %d", t.Type, jobID)
}

func newBatchWaitCmd(a *app) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait ID",
		Short: "Wait for the end of a batch",
		Long: `Wait for the end of a batch, on a terminal with its progress. The exit code is 0 when it
succeeded, and 3 when it ended in any other way.`,
		Args: requireArgCount(1, 1, "the id of a batch"),
		RunE: a.withID("batch", func(ctx context.Context, c *client.Client, id job.ID) error {
			if timeout > 0 {
				timeoutErr := exit.Failuref(fmt.Sprintf("`orrery batch show %d` says why", id), "batch %d has not ended within %s", id, job.DurationOf(timeout))
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, timeout, timeoutErr)
				defer cancel()
			}
			return a.waitBatch(ctx, c, id)
		}),
	}
	cmd.Flags().Var(flagtypes.Duration(&timeout), "timeout", "wait no longer than this `duration`")
	return cmd
}

// waitBatch waits for the end of a batch, and says how it ended.
func (a *app) waitBatch(ctx context.Context, c *client.Client, id job.ID) error {
	end := a.startBatchProgress(ctx, c, id)
	b, err := c.WaitBatch(ctx, id)
	end()
	if err != nil {
		return err
	}
	if a.out.JSONMode {
		if err := a.out.PrintJSON(b); err != nil {
			return err
		}
	}
	bad := b.Progress.Ended - b.Jobs[job.Completed]
	if b.State == job.BatchSucceeded {
		a.out.PrintfUnlessJSON("batch %d succeeded after %s, with %s\n", id, output.FormatElapsed(b.EndedAt.Sub(b.CreatedAt).Duration()), textutil.Plural(b.Progress.Total, "job"))
		return nil
	}
	e := &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("batch %d %s: %d of %s did not complete", id, b.State, bad, textutil.Plural(b.Progress.Total, "job"))}
	if b.State == job.BatchFailed && bad > 0 {
		e.Hint = fmt.Sprintf("`orrery job ls --batch %d --state failed,timed_out,cancelled,expired` lists them; retried with success, they let the batch succeed", id)
	}
	return e
}

// startBatchProgress shows how far a batch is, on a terminal, until the function that it returns is
// called.
func (a *app) startBatchProgress(ctx context.Context, c *client.Client, id job.ID) (end func()) {
	if a.out.JSONMode || !output.IsTerminal(a.out.Stderr) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			if b, err := c.Batch(ctx, id); err == nil {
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
