package cli

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobCancelCmd(a *app) *cobra.Command {
	bulk := client.Bulk{Action: job.BulkCancel}
	cmd := &cobra.Command{
		Use:   "cancel [ID...]",
		Short: "Cancel jobs",
		Long: `Cancel jobs. A waiting job is cancelled immediately, and a running job is asked to stop.
If the handler allows cleanup, the job first runs its cleanup steps.` + bulkFilterHelp,
		Example: `  orrery job cancel 42 43 --reason "wrong input"
  orrery job cancel --filter "queue=import&state=pending" --dry-run`,
		RunE: a.applyToEachJob(func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
			if bulk.Force {
				return c.Jobs.ForceCancel(ctx, id, bulk.Reason)
			}
			return c.Jobs.Cancel(ctx, id, bulk.Reason)
		}),
	}

	cmd.Flags().StringVar(&bulk.Reason, "reason", "", "reason to record on the job")
	cmd.Flags().BoolVar(&bulk.Force, "force", false, "skip or interrupt the cleanup of the jobs and their descendants")
	return a.allowFilter(cmd, &bulk, "cancelled")
}

func newJobPromoteCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "promote ID...",
		Short:   "Run delayed jobs now",
		Long:    "Run delayed jobs now. This overrides their dependencies and their schedule's overlap policy.",
		Example: `  orrery job promote 42 43`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
			return c.Jobs.Promote(ctx, id)
		}),
	}
}

func newJobPauseCmd(a *app) *cobra.Command {
	var pause pauseFlags
	cmd := &cobra.Command{
		Use:     "pause ID...",
		Short:   "Pause waiting jobs so that they do not start",
		Example: `  orrery job pause 42 43 --reason "customer request" --for 2h`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
			return c.Jobs.Pause(ctx, id, pause.reason, pause.until)
		}),
	}
	pause.register(cmd, "job")
	return cmd
}

func newJobResumeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "resume ID...",
		Short:   "Resume paused jobs",
		Example: `  orrery job resume 42 43`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
			return c.Jobs.Resume(ctx, id)
		}),
	}
}

// applyToEachJob returns a RunE that runs an action on each job ID in args and prints the job's new state. If the
// action fails for one job, applyToEachJob reports the error and continues with the remaining jobs.
func (a *app) applyToEachJob(action func(context.Context, *client.Client, job.ID) (*job.Job, error)) runFunc {
	return withArgs(func(ctx context.Context, args []string) error {
		ids, err := parseIDs("job", args)
		if err != nil {
			return err
		}

		failed := 0
		for _, id := range ids {
			j, err := action(ctx, a.client, id)
			switch {
			case err != nil && (len(ids) == 1 || ctx.Err() != nil):
				return err
			case err != nil:
				failed++
				a.reportError(wrapf(err, "job %d", id))
			case a.out.JSONMode:
				if err := a.out.PrintJSONLine(j); err != nil {
					return err
				}
			default:
				a.out.Printf("job %d %s\n", j.ID, textutil.StatePhrase(jobStateText(j)))
			}
		}

		if failed > 0 {
			return exit.Failuref("", "the request failed for %d of %d jobs", failed, len(ids))
		}
		return nil
	})
}

func newJobDeleteCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete [ID...]",
		Aliases: []string{"rm"},
		Short:   "Delete finished jobs and their logs",
		Long:    "Permanently delete finished jobs and their logs, before their retention period ends." + bulkFilterHelp,
		Example: `  orrery job delete 42 43
  orrery job delete --filter "state=cancelled&created_before=30d"`,
		RunE: deleteEachByID(a, "job", (*client.JobsService).Delete),
	}
	return a.allowFilter(cmd, &client.Bulk{Action: job.BulkDelete}, "permanently deleted")
}
