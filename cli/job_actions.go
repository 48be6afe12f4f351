package cli

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobCancelCmd(a *app) *cobra.Command {
	var reason string
	var bulk bulkFlags
	cmd := &cobra.Command{
		Use:   "cancel [ID...]",
		Short: "End waiting jobs, and ask running ones to stop",
		Long:  "End waiting jobs, and ask running ones to stop." + bulkFilterHelp,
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
	cmd.Flags().StringVar(&reason, "reason", "", "why; it is kept with the job")
	bulk.register(a, cmd)
	return cmd
}

func newJobRetryCmd(a *app) *cobra.Command {
	var bulk bulkFlags
	cmd := &cobra.Command{
		Use:   "retry [ID...]",
		Short: "Run jobs again that ended badly, or wait between attempts",
		Long: `Run jobs again that failed, timed out, expired or were cancelled, or run now
those that wait between two attempts.` + bulkFilterHelp + ` Without states in it, only jobs
that failed or timed out are meant.`,
		Example: `  orrery job retry 42
  orrery job retry --filter "type=email.send&error_kind=smtp" --per-second 50`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if byFilter, err := bulk.checkFilterOrIDs(cmd, args); byFilter {
				return a.runBulkOperation(cmd.Context(), &bulk, client.Bulk{Action: job.BulkRetry}, "run again")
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
		Use:   "promote ID...",
		Short: "Run delayed jobs now",
		Args:  requireArgCount(1, -1, "the ids of jobs"),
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
		Short:   "Keep waiting jobs from being started",
		Example: `  orrery job pause 42 43 --reason "the customer asked" --for 2h`,
		Args:    requireArgCount(1, -1, "the ids of jobs"),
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
		Use:   "resume ID...",
		Short: "Let paused jobs go on",
		Args:  requireArgCount(1, -1, "the ids of jobs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.ResumeJob(ctx, id)
			})
		},
	}
}

// applyToEachJob does something to each job in turn. Those that refuse are reported, and
// the others done all the same.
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
			a.out.Printf("job %d is %s\n", j.ID, jobStateText(j))
		}
	}
	if refused > 0 {
		return exit.Failuref("", "%d of %d were refused", refused, len(ids))
	}
	return nil
}

func newJobDeleteCmd(a *app) *cobra.Command {
	var bulk bulkFlags
	cmd := &cobra.Command{
		Use:     "delete [ID...]",
		Aliases: []string{"rm"},
		Short:   "Remove jobs that have ended, with their logs",
		Long:    "Remove jobs that have ended, before their retention is over." + bulkFilterHelp,
		Example: `  orrery job delete 42 43
  orrery job delete --filter "state=cancelled&created_before=30d"`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if byFilter, err := bulk.checkFilterOrIDs(cmd, args); byFilter {
				return a.runBulkOperation(cmd.Context(), &bulk, client.Bulk{Action: job.BulkDelete}, "removed for good")
			} else if err != nil {
				return err
			}
			return a.deleteEachByID(cmd.Context(), "job", args, (*client.Client).Delete)
		},
	}
	bulk.register(a, cmd)
	return cmd
}
