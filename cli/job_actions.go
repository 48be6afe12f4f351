package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/pipeline"
	"github.com/orrery-io/orrery/internal/cancelorder"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobCancelCmd(a *app) *cobra.Command {
	bulk := client.Bulk{Action: job.BulkCancel}
	cmd := &cobra.Command{
		Use:   "cancel [ID...]",
		Short: "Cancel jobs",
		Long: `Cancel jobs. A waiting job is cancelled immediately, and a running job is asked to stop.
If the handler allows cleanup, the job first runs its cleanup steps. A job in a saga block
finishes its running steps, and then rolls back.` + bulkFilterHelp,
		Example: `  orrery job cancel 42 43 --reason "wrong input"
  orrery job cancel --filter "queue=import&state=pending" --dry-run`,
		RunE: withArgs(func(ctx context.Context, args []string) error {
			ids, err := parseIDs("job", args)
			if err != nil {
				return err
			}
			return a.applyToJobs(ctx, a.cancellationOrder(ctx, ids), func(ctx context.Context, id job.ID) (*job.Job, error) {
				if bulk.Force {
					return a.client.Jobs.ForceCancel(ctx, id, bulk.Reason)
				}
				return a.client.Jobs.Cancel(ctx, id, bulk.Reason)
			})
		}),
	}

	cmd.Flags().StringVar(&bulk.Reason, "reason", "", "reason to record on the job")
	cmd.Flags().BoolVar(&bulk.Force, "force", false, "skip or interrupt the cleanup and rollback of the jobs and their descendants, and free their keys")
	return a.allowFilter(cmd, &bulk, "cancelled")
}

// cancellationOrder groups ids for applyToJobs, so that cancelling one job does not start another.
func (a *app) cancellationOrder(ctx context.Context, ids []job.ID) [][]job.ID {
	if len(ids) == 1 {
		return oneByOne(ids)
	}

	var plan cancelorder.Plan
	get := func(id job.ID) (*job.Job, error) { return a.client.Jobs.Get(ctx, id) }
	read := map[job.ID]bool{}
	_ = pipeline.Each(ids, get, func(id job.ID, j *job.Job, err error) error {
		if err == nil { // otherwise, the cancellation reports the error
			plan.Add(j)
			read[id] = true
		}
		return nil
	})

	var groups [][]job.ID
	for _, wave := range plan.Waves() {
		groups = append(groups, sliceutil.Map(wave, func(t cancelorder.Target) job.ID { return t.ID }))
	}
	return append(groups, sliceutil.Filter(ids, func(id job.ID) bool { return !read[id] }))
}

func newJobPromoteCmd(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "promote ID...",
		Short: "Run delayed jobs now",
		Long: `Run delayed jobs now. This overrides their dependencies and their schedule's overlap policy.
If a job waits for a signal, the command asks for confirmation, because the wait ends without it.`,
		Example: `  orrery job promote 42 43`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			if !yes {
				if err := a.confirmIfAwaitsSignal(ctx, id); err != nil {
					return nil, err
				}
			}
			return a.client.Jobs.Promote(ctx, id)
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "end waits for signals without asking for confirmation")
	return cmd
}

func (a *app) confirmIfAwaitsSignal(ctx context.Context, id job.ID) error {
	j, err := a.client.Jobs.Get(ctx, id)
	if err != nil || !j.Steps.IsSuspended() {
		return err
	}

	waits := j.Steps.Waits
	for _, race := range j.Steps.ChildSteps {
		if slices.ContainsFunc(race.Waits, func(w job.StepWait) bool { return w.Until != 0 }) { // only a timer can win early
			waits = append(waits, race.Waits...)
		}
	}
	for _, w := range waits {
		if w.Signal != "" {
			return a.requireConfirmation(ctx,
				fmt.Sprintf("job %d will stop waiting for signal %q as if the wait had timed out, and may fail. Continue?", id, w.Signal))
		}
	}
	return nil
}

func newJobPauseCmd(a *app) *cobra.Command {
	var pause pauseFlags
	cmd := &cobra.Command{
		Use:     "pause ID...",
		Short:   "Pause waiting jobs so that they do not start",
		Example: `  orrery job pause 42 43 --reason "customer request" --for 2h`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			return a.client.Jobs.Pause(ctx, id, pause.reason, pause.until)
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
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			return a.client.Jobs.Resume(ctx, id)
		}),
	}
}

// A jobAction changes one job, and returns its new state.
type jobAction func(context.Context, job.ID) (*job.Job, error)

// applyToEachJob returns a RunE that calls applyToJobs with the job IDs in args. It starts with the oldest, so that
// retried jobs keep their order.
func (a *app) applyToEachJob(action jobAction) runFunc {
	return withArgs(func(ctx context.Context, args []string) error {
		ids, err := parseIDs("job", args)
		if err != nil {
			return err
		}
		slices.Sort(ids)
		return a.applyToJobs(ctx, oneByOne(ids), action)
	})
}

// applyToJobs runs an action on each job and prints the job's new state. If the action fails for one job,
// applyToJobs reports the error and continues with the remaining jobs.
// The requests for the jobs of one group are concurrent.
func (a *app) applyToJobs(ctx context.Context, groups [][]job.ID, action jobAction) error {
	total, failed := len(slices.Concat(groups...)), 0
	apply := func(id job.ID) (*job.Job, error) { return action(ctx, id) }
	report := func(id job.ID, j *job.Job, err error) error {
		switch {
		case err != nil && (total == 1 || ctx.Err() != nil):
			return err
		case err != nil:
			failed++
			a.reportError(wrapf(err, "job %d", id))
		case a.out.JSONMode:
			return a.out.PrintJSONLine(j)
		default:
			a.out.Printf("job %d %s\n", j.ID, textutil.StatePhrase(jobStateText(j)))
		}
		return nil
	}

	for _, ids := range groups {
		if err := pipeline.Each(ids, apply, report); err != nil {
			return err
		}
	}
	if failed > 0 {
		return exit.Failuref("", "the request failed for %d of %d jobs", failed, total)
	}
	return nil
}

// oneByOne returns a group for each job.
func oneByOne(ids []job.ID) [][]job.ID { return slices.Collect(slices.Chunk(ids, 1)) }

func newJobDeleteCmd(a *app) *cobra.Command {
	var force bool
	remove := func(jobs *client.JobsService, ctx context.Context, id job.ID) error {
		if force {
			return jobs.ForceDelete(ctx, id)
		}
		return jobs.Delete(ctx, id)
	}

	cmd := &cobra.Command{
		Use:     "delete [ID...]",
		Aliases: []string{"rm"},
		Short:   "Delete finished jobs and their logs",
		Long:    "Permanently delete finished jobs and their logs, before their retention period ends." + bulkFilterHelp,
		Example: `  orrery job delete 42 43
  orrery job delete --filter "state=cancelled&created_before=30d"`,
		RunE: deleteEachByID(a, "job", remove),
	}
	cmd.Flags().BoolVar(&force, "force", false, "also delete jobs that owe the rollback of a saga")
	a.allowFilter(cmd, &client.Bulk{Action: job.BulkDelete}, "permanently deleted")
	cmd.MarkFlagsMutuallyExclusive("force", "filter")
	return cmd
}
