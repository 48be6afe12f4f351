package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// bulkFlags say that a command is about all jobs that a filter selects.
type bulkFlags struct {
	filterExprs              []string
	dryRun, skipConfirmation bool
	skipWaiting              bool
	jobsPerSecond            int
}

const bulkFilterHelp = `

With --filter it is done to all jobs that fit, by an operation of the cluster that goes on
when this command ends: the filter is that of GET /v1/jobs, such as
"state=pending&type=email.send&created_after=1h", or @NAME for a saved search.`

func (f *bulkFlags) register(a *app, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.filterExprs, "filter", nil, "all jobs that fit this `filter`; several add up")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only count them")
	flags.BoolVarP(&f.skipConfirmation, "yes", "y", false, "don't ask")
	flags.BoolVar(&f.skipWaiting, "background", false, "don't wait for the end")
	flags.IntVar(&f.jobsPerSecond, "per-second", 0, "how many jobs a second at most (default: as many as leave others their latency)")
	_ = cmd.RegisterFlagCompletionFunc("filter", a.completeSearches)
}

// checkFilterOrIDs reports whether the command is about a filter, and refuses what makes no sense
// together.
func (f *bulkFlags) checkFilterOrIDs(cmd *cobra.Command, args []string) (bool, error) {
	switch {
	case len(f.filterExprs) > 0 && len(args) > 0:
		return false, exit.Usagef("give ids or --filter, not both")
	case len(f.filterExprs) > 0:
		return true, nil
	case len(args) == 0:
		return false, exit.Usagef("`%s` takes the ids of jobs, or --filter", cmd.CommandPath()).
			WithHint(fmt.Sprintf("`%s --help` shows examples", cmd.CommandPath()))
	}
	for _, name := range []string{"dry-run", "background", "per-second"} {
		if cmd.Flags().Changed(name) {
			return false, exit.Usagef("--%s goes with --filter", name)
		}
	}
	return false, nil
}

// runBulkOperation has something done to many jobs: counted first, asked about, and followed to the end.
// done says what becomes of them.
func (a *app) runBulkOperation(ctx context.Context, f *bulkFlags, b client.Bulk, done string) error {
	query, err := a.expandAndJoinFilters(f.filterExprs)
	if err != nil {
		return err
	}
	b.Filter, b.PerSecond = client.Filter{Query: query}, f.jobsPerSecond
	c, err := a.newClient()
	if err != nil {
		return err
	}
	if f.dryRun || !f.skipConfirmation {
		p, err := c.PreviewOperation(ctx, b)
		switch {
		case err != nil:
			return err
		case f.dryRun && a.out.JSONMode:
			return a.out.PrintJSON(p)
		case f.dryRun || p.Matched == 0:
			a.out.Printf("%s would be %s\n", matchedJobsText(p), done)
			return nil
		}
		if err := a.confirm(ctx, fmt.Sprintf("%s will be %s. Go on?", matchedJobsText(p), done)); err != nil {
			return err
		}
	}
	o, err := c.StartOperation(ctx, b)
	if err != nil {
		return err
	}
	if f.skipWaiting {
		return a.out.PrintResult(o, "operation %d has begun; `orrery operation show %d` says how far it is\n", o.ID, o.ID)
	}
	return a.followOperation(ctx, c, o, done)
}

// matchedJobsText is how many jobs a preview has found, for people.
func matchedJobsText(p *api.OperationPreview) string {
	if p.MatchedIsLowerBound {
		return "at least " + textutil.Plural(p.Matched, "job")
	}
	return textutil.Plural(p.Matched, "job")
}

// operationLongPollTimeout is how long a node is asked to wait for the end of an operation, and between
// two signs of life.
const operationLongPollTimeout = 2 * time.Second

// followOperation waits for the end of an operation, and shows how far it is to a person.
func (a *app) followOperation(ctx context.Context, c *client.Client, o *api.Operation, done string) error {
	id, shown := o.ID, false
	for o.State == job.OperationRunning {
		next, err := c.Operation(ctx, id, operationLongPollTimeout)
		if err != nil {
			if errors.Is(err, exit.ErrInterrupted) || ctx.Err() != nil {
				a.out.StderrPrintf("\noperation %d goes on; `orrery operation cancel %d` stops it\n", id, id)
			}
			return err
		}
		if o = next; o.State == job.OperationRunning && output.IsTerminal(a.out.Stderr) {
			a.out.StderrPrintf("\r%3.0f %%, %d %s", o.Progress, o.Done, done)
			shown = true
		}
	}
	if shown {
		a.out.StderrPrintf("\r%40s\r", "")
	}
	if a.out.JSONMode {
		return a.out.PrintJSON(o)
	}
	a.out.Printf("%s %s%s\n", textutil.Plural(o.Done, "job"), done, skippedAndFailedSuffix(o))
	return operationError(o)
}

// skippedAndFailedSuffix says what an operation did not change.
func skippedAndFailedSuffix(o *api.Operation) (text string) {
	if o.Skipped > 0 {
		text += fmt.Sprintf(", %d passed over that had changed meanwhile", o.Skipped)
	}
	if o.Failed > 0 {
		text += fmt.Sprintf(", %d refused", o.Failed)
	}
	return text
}

// operationError is the error of an operation that did not do all that it was to do, nil
// when it did.
func operationError(o *api.Operation) error {
	hint := fmt.Sprintf("`orrery operation show %d` says more", o.ID)
	switch {
	case o.State == job.OperationCancelled:
		return exit.Failuref(hint, "operation %d was cancelled", o.ID)
	case o.State == job.OperationFailed:
		return exit.Failuref(hint, "operation %d failed: %s", o.ID, o.Error)
	case o.Failed > 0 && len(o.Errors) > 0:
		return exit.Failuref(hint, "job %d: %s", o.Errors[0].Job, o.Errors[0].Message)
	}
	return nil
}
