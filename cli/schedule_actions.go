package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleRunCmd(a *app) *cobra.Command {
	var f submitFlags
	var reason string
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Run a schedule's job or workflow now; planned ticks still fire as usual",
		Example: `  orrery schedule run nightly --follow
  orrery schedule run nightly --wait --reason 'the data arrived late'`,
		Args: oneArg("a schedule name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			started, err := a.client.Schedules.Run(ctx, args[0], reason)
			if err != nil {
				return err
			}
			if started.Run != nil {
				return a.reportStartedRun(ctx, started.Run, f)
			}
			return a.reportSubmittedJob(ctx, started.Job, f)
		}),
	}

	flags := cmd.Flags()
	flags.StringVar(&reason, "reason", "", "reason to record in the schedule's history")
	flags.BoolVar(&f.waitForEnd, "wait", false, "wait for the job or run to finish, and exit with code 3 unless it completes")
	flags.BoolVar(&f.followLog, "follow", false, "like --wait, but also stream the job's log or show the run's progress")
	flags.BoolVarP(&f.printOnlyID, "quiet", "q", false, "print only the ID of the job or run")
	return cmd
}

func newScheduleRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME...",
		Short: "Delete schedules and their history but keep their jobs and runs",
		Long: `Delete schedules and their history. Their jobs and runs are kept, but those that are still
waiting because of the overlap policy are cancelled.`,
		Args: oneOrMore("schedule names"),
		RunE: runEForEachName(a, "schedule %s deleted\n", func(c *client.Client, ctx context.Context, name string) error {
			return c.Schedules.Delete(ctx, name, client.Precondition{})
		}),
	}
}

func newScheduleBackfillCmd(a *app) *cobra.Command {
	var req api.BackfillRequest
	var yes bool
	cmd := &cobra.Command{
		Use:   "backfill NAME --from TIME [--to TIME]",
		Short: "Submit a schedule's jobs or runs for a past time range",
		Long: `Submit one job for each planned tick in a past time range, whether or not the tick fired.
The jobs run one at a time, unless the overlap policy is "allow".
A schedule that starts a workflow gets one run for each tick instead.

The command shows the number of jobs or runs and asks for confirmation.`,
		Example: `  orrery schedule backfill nightly --from 2027-01-01T00:00:00Z --to 2027-01-08T00:00:00Z
  orrery schedule backfill hourly --from 24h --dry-run`,
		Args: oneArg("a schedule name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.From.IsZero() {
				return exit.Usagef("--from is required; specify the start of the range as a time or as an age such as 24h")
			}
			return a.backfillSchedule(cmd.Context(), args[0], req, yes)
		},
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.WithoutDates(flagtypes.PastTime(&req.From)), "from", "start `time` of the range (inclusive), in RFC 3339 format or as an age such as 24h")
	flags.Var(flagtypes.WithoutDates(flagtypes.PastTime(&req.To)), "to", "end `time` of the range (exclusive), in RFC 3339 format or as an age (default now)")
	flags.StringVar(&req.Reason, "reason", "", "reason to record in the schedule's history")
	flags.BoolVar(&req.DryRun, "dry-run", false, "count the jobs or runs without submitting them")
	registerYesFlag(cmd, &yes)
	return cmd
}

func (a *app) backfillSchedule(ctx context.Context, name string, req api.BackfillRequest, yes bool) error {
	if req.To.IsZero() {
		req.To = time.Now() // pin the end time, so that the prompt and the backfill use the same range
	}

	if req.DryRun || !yes {
		dryRunRequest := req
		dryRunRequest.DryRun = true
		plan, err := a.client.Schedules.Backfill(ctx, name, dryRunRequest)
		if err != nil {
			return err
		}
		if req.DryRun && a.out.JSONMode {
			return a.out.PrintJSON(plan)
		}

		count := textutil.FormatCount(plan.Count, scheduledWorkNoun(plan.Workflow))
		if req.DryRun || plan.Count == 0 {
			a.out.Printf("%s would be submitted%s\n", count, backfillRangeText(plan))
			return nil
		}

		question := fmt.Sprintf("%s will be submitted%s. Continue?", count, backfillRangeText(plan))
		if err := a.requireConfirmation(ctx, question); err != nil {
			return err
		}
	}

	result, err := a.client.Schedules.Backfill(ctx, name, req)
	if err != nil {
		return err
	}
	if a.out.JSONMode {
		return a.out.PrintJSON(result)
	}

	noun := scheduledWorkNoun(result.Workflow)
	a.out.Printf("%s submitted%s\n", textutil.FormatCount(len(result.Jobs), noun), backfillRangeText(result))
	if n := len(result.Jobs); n > 0 {
		a.out.StderrPrintf("%s IDs %d to %d; run %s to see how many are unfinished\n",
			noun, result.Jobs[0], result.Jobs[n-1], a.command("schedule show %s", name))
	}
	return nil
}

// scheduledWorkNoun returns the noun for what a schedule creates on each tick: "run" if the
// schedule has a workflow, and "job" otherwise.
func scheduledWorkNoun(workflow string) string {
	if workflow != "" {
		return "run"
	}
	return "job"
}

func backfillRangeText(result *api.BackfillResult) string {
	switch result.Count {
	case 0:
		return ": the range contains no ticks"
	case 1:
		return " for " + result.First.String()
	}
	return fmt.Sprintf(" for the ticks from %s to %s", result.First, result.Last)
}
