package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newOperationCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "operation",
		Aliases: []string{"operations", "op"},
		Short:   "Inspect and cancel bulk operations",
		Long: `Inspect and cancel bulk operations. A bulk operation applies one action to all jobs that
match a filter, and runs in the background in the cluster.

To start one, pass --filter to "orrery job cancel", "job retry", "job set", "job delete",
"dead retry" or "dead purge".`,
	}, newOperationLsCmd(a), newOperationShowCmd(a), newOperationCancelCmd(a))
}

func newOperationLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List bulk operations, newest first", fromSlice((*client.OperationsService).List),
		output.ListFormat[api.Operation]{
			Header: []string{"ID", "ACTION", "STATE", "DONE", "SKIPPED", "FAILED", "TOTAL", "AGE", "BY", "FILTER"},
			RowCells: func(op api.Operation) []any {
				return []any{
					op.ID, op.Action, operationStateText(&op), op.Done, op.Skipped, op.Failed,
					output.FormatLowerBound(op.Total, op.TotalIsLowerBound),
					output.FormatAge(op.CreatedAt, time.Now()), op.CreatedBy, op.Filter,
				}
			},
			EmptyMessage: "no operations",
		})
}

// operationStateText returns the progress of a running operation, or the state of a finished one.
func operationStateText(op *api.Operation) string {
	if op.State == job.OperationRunning {
		// jobProgressText returns "" for exactly 0%. A small positive value is rounded to "0%" instead.
		return jobProgressText(job.Progress{Percent: max(op.Progress, 0.1)})
	}
	return op.State.String()
}

func newOperationShowCmd(a *app) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show a bulk operation and its progress",
		Example: `  orrery operation show 57
  orrery operation show 57 --wait`,
		Args: oneArg("an operation ID"),
		RunE: withID("operation", func(ctx context.Context, id job.ID) error {
			op, err := a.client.Operations.Get(ctx, id, 0)
			if err != nil {
				return err
			}

			if wait {
				return a.followOperation(ctx, op, "changed")
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(op)
			}
			return a.showOperation(op, time.Now())
		}),
	}

	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the operation to finish")
	return cmd
}

func (a *app) showOperation(op *api.Operation, now time.Time) error {
	ended := ""
	if op.FinishedAt != 0 {
		ended = output.FormatAge(op.FinishedAt, now) + " ago"
	}

	err := a.out.PrintFields(
		"operation", op.ID,
		"action", op.Action,
		"filter", op.Filter,
		"reason", op.Reason,
		"state", operationStateText(op),
		"jobs", output.FormatLowerBound(op.Total, op.TotalIsLowerBound),
		"done", op.Done,
		"skipped", op.Skipped,
		"failed", op.Failed,
		"started", output.FormatAge(op.CreatedAt, now)+" ago",
		"started by", op.CreatedBy,
		"finished", ended,
		"error", op.Error,
	)
	for _, e := range op.Errors {
		a.out.Printf("job %d: %s\n", e.Job, output.Sanitize(e.Message))
	}
	return err
}

func newOperationCancelCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a bulk operation without reverting its changes",
		Args:  oneArg("an operation ID"),
		RunE: withID("operation", func(ctx context.Context, id job.ID) error {
			op, err := a.client.Operations.Cancel(ctx, id)
			if err != nil {
				return err
			}
			return a.out.PrintResult(op, "operation %d cancelled after changing %s\n", op.ID, textutil.FormatCount(op.Done, "job"))
		}),
	}
}
