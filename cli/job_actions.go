package cli

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobCancelCmd(a *app) *cobra.Command {
	var reason string
	var bulk bulkFlags
	cmd := &cobra.Command{
		Use:   "cancel [ID...]",
		Short: "Cancel jobs",
		Long:  "Cancel jobs. A waiting job is cancelled immediately, and a running job is asked to stop." + bulkFilterHelp,
		Example: `  orrery job cancel 42 43 --reason "wrong input"
  orrery job cancel --filter "queue=import&state=pending" --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if byFilter, err := bulk.checkFilterOrIDs(cmd, args); byFilter {
				return a.runBulkOperation(cmd.Context(), &bulk, client.Bulk{Action: job.BulkCancel, Reason: reason}, "cancelled")
			} else if err != nil {
				return err
			}
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.Cancel(ctx, id, reason)
			})
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the job")
	bulk.register(a, cmd)
	return cmd
}

func newJobRetryCmd(a *app) *cobra.Command {
	var bulk bulkFlags
	cmd := &cobra.Command{
		Use:   "retry [ID...]",
		Short: "Retry unsuccessful jobs, or skip a retry delay",
		Long: `Retry jobs that failed, timed out, expired or were cancelled. A job that is waiting between
two attempts skips the rest of its backoff delay.` + bulkFilterHelp + ` If the filter has no
state parameter, only failed and timed-out jobs are retried.`,
		Example: `  orrery job retry 42
  orrery job retry --filter "type=email.send&error_kind=smtp" --per-second 50`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if byFilter, err := bulk.checkFilterOrIDs(cmd, args); byFilter {
				return a.runBulkOperation(cmd.Context(), &bulk, client.Bulk{Action: job.BulkRetry}, "retried")
			} else if err != nil {
				return err
			}
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.Retry(ctx, id)
			})
		},
	}
	bulk.register(a, cmd)
	return cmd
}

func newJobPromoteCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "promote ID...",
		Short:   "Run delayed jobs now",
		Example: `  orrery job promote 42 43`,
		Args:    requireArgCount(1, -1, "one or more job IDs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.Promote(ctx, id)
			})
		},
	}
}

func newJobPauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:     "pause ID...",
		Short:   "Pause waiting jobs so that they do not start",
		Example: `  orrery job pause 42 43 --reason "customer request" --for 2h`,
		Args:    requireArgCount(1, -1, "one or more job IDs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			until, err := f.resumeTime()
			if err != nil {
				return err
			}
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.PauseJob(ctx, id, f.reason, until)
			})
		},
	}
	f.register(cmd, "job")
	return cmd
}

func newJobResumeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "resume ID...",
		Short:   "Resume paused jobs",
		Example: `  orrery job resume 42 43`,
		Args:    requireArgCount(1, -1, "one or more job IDs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.ResumeJob(ctx, id)
			})
		},
	}
}

// applyToEachJob runs an action on each job ID in args and prints the job's new state. If the
// action fails for one job, applyToEachJob reports the error and continues with the remaining jobs.
func (a *app) applyToEachJob(ctx context.Context, args []string, do func(context.Context, *client.Client, job.ID) (*job.Job, error)) error {
	ids, err := parseIDs("job", args)
	if err != nil {
		return err
	}
	c, err := a.newClient()
	if err != nil {
		return err
	}
	refused := 0
	for _, id := range ids {
		j, err := do(ctx, c, id)
		switch {
		case err != nil && (len(ids) == 1 || ctx.Err() != nil):
			return err
		case err != nil:
			refused++
			reportError(a.out.Stderr, fmt.Errorf("job %d: %w", id, err), a.rewriteHintForCLI)
		case a.out.JSONMode:
			if err := a.out.PrintJSONLine(j); err != nil {
				return err
			}
		default:
			a.out.Printf("job %d %s\n", j.ID, textutil.StatePhrase(jobStateText(j)))
		}
	}
	if refused > 0 {
		return exit.Failuref("", "the request failed for %d of %d jobs", refused, len(ids))
	}
	return nil
}

func newJobDeleteCmd(a *app) *cobra.Command {
	var bulk bulkFlags
	cmd := &cobra.Command{
		Use:     "delete [ID...]",
		Aliases: []string{"rm"},
		Short:   "Delete finished jobs and their logs",
		Long:    "Permanently delete finished jobs and their logs, before their retention period ends." + bulkFilterHelp,
		Example: `  orrery job delete 42 43
  orrery job delete --filter "state=cancelled&created_before=30d"`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if byFilter, err := bulk.checkFilterOrIDs(cmd, args); byFilter {
				return a.runBulkOperation(cmd.Context(), &bulk, client.Bulk{Action: job.BulkDelete}, "permanently deleted")
			} else if err != nil {
				return err
			}
			return a.deleteEachByID(cmd.Context(), "job", args, (*client.Client).Delete)
		},
	}
	bulk.register(a, cmd)
	return cmd
}
