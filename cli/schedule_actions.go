package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleRunCmd(a *app) *cobra.Command {
	var f submitFlags
	var reason string
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Make a job of a schedule now, beside the planned ones",
		Example: `  orrery schedule run nightly --follow
  orrery schedule run nightly --wait --reason 'data came late'`,
		Args: requireArgCount(1, 1, "the name of a schedule"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			j, err := c.RunSchedule(ctx, args[0], reason)
			if err != nil {
				return err
			}
			return a.reportSubmittedJob(ctx, c, j, f)
		}),
	}
	flags := cmd.Flags()
	flags.StringVar(&reason, "reason", "", "why; it is kept in the history")
	flags.BoolVar(&f.waitForEnd, "wait", false, "wait for its end; exit code 3 when that is a bad one")
	flags.BoolVar(&f.followLog, "follow", false, "show its log while waiting for its end")
	flags.BoolVarP(&f.printOnlyID, "quiet", "q", false, "print only its id")
	return cmd
}

func newSchedulePauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:   "pause NAME...",
		Short: "Have a schedule fire nothing until it is resumed",
		Long: `Have a schedule fire nothing until it is resumed, or until a time. What it would have
fired meanwhile is counted in its history and does not fire afterwards; "orrery
schedule backfill" makes up for it. Jobs that it has made go on.`,
		Example: `  orrery schedule pause nightly --reason 'migration of the warehouse'
  orrery schedule pause nightly --for 2h
  orrery schedule pause nightly --until 2027-02-01T00:00:00Z`,
		Args: requireArgCount(1, -1, "the names of schedules"),
		RunE: func(cmd *cobra.Command, args []string) error {
			until, err := f.resumeTime()
			if err != nil {
				return err
			}
			return forEachWithClient(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
				s, err := c.PauseSchedule(ctx, name, f.reason, until)
				if err != nil {
					return err
				}
				a.out.PrintfUnlessJSON("schedule %s is paused%s\n", name, untilSuffix(s.PausedUntil))
				return nil
			})
		},
	}
	f.register(cmd, "schedule")
	return cmd
}

func newScheduleResumeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME...",
		Short: "Have a schedule fire again",
		Args:  requireArgCount(1, -1, "the names of schedules"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachWithClient(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
				s, err := c.ResumeSchedule(ctx, name)
				if err != nil {
					return err
				}
				next := "nothing is planned any more"
				if s.NextAt != 0 {
					next = "it fires " + output.FormatTimeUntil(s.NextAt, time.Now())
				}
				a.out.PrintfUnlessJSON("schedule %s is resumed, %s\n", name, next)
				return nil
			})
		},
	}
}

func newScheduleRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Remove a schedule with its history; its jobs stay",
		Args:    requireArgCount(1, -1, "the names of schedules"),
		RunE: a.runEForEachName("schedule %s is gone\n", func(c *client.Client, ctx context.Context, name string) error {
			return c.DeleteSchedule(ctx, name, client.Precondition{})
		}),
	}
}

func newScheduleBackfillCmd(a *app) *cobra.Command {
	var b api.BackfillRequest
	var yes bool
	cmd := &cobra.Command{
		Use:   "backfill NAME --from TIME [--to TIME]",
		Short: "Make the jobs of a range of the past",
		Long: `Make one job for each planned time of a range of the past, whether it has fired or
not. All of them start as soon as there are agents; the overlap policy does not count.
It shows how many there are, and asks.`,
		Example: `  orrery schedule backfill nightly --from 2027-01-01T00:00:00Z --to 2027-01-08T00:00:00Z
  orrery schedule backfill hourly --from 24h --dry-run`,
		Args: requireArgCount(1, 1, "the name of a schedule"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if b.From.IsZero() {
				return exit.Usagef("--from is missing: the first planned time that counts, or how long ago that was")
			}
			return a.backfillSchedule(cmd.Context(), args[0], b, yes)
		},
	}
	flags := cmd.Flags()
	flags.Var(flagtypes.PastTime(&b.From), "from", "the first `time` that counts, or so long ago")
	flags.Var(flagtypes.PastTime(&b.To), "to", "up to this `time`, itself not included, or so long ago (default now)")
	flags.StringVar(&b.Reason, "reason", "", "why; it is kept in the history")
	flags.BoolVar(&b.DryRun, "dry-run", false, "only count")
	flags.BoolVarP(&yes, "yes", "y", false, "don't ask")
	return cmd
}

func (a *app) backfillSchedule(ctx context.Context, name string, b api.BackfillRequest, yes bool) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	if b.To.IsZero() {
		b.To = time.Now() // the same for the question and for what is done
	}
	if b.DryRun || !yes {
		dryRunRequest := b
		dryRunRequest.DryRun = true
		res, err := c.BackfillSchedule(ctx, name, dryRunRequest)
		switch {
		case err != nil:
			return err
		case b.DryRun && a.out.JSONMode:
			return a.out.PrintJSON(res)
		case b.DryRun || res.Count == 0:
			a.out.Printf("%s would be made%s\n", textutil.Plural(res.Count, "job"), backfillRangeText(res))
			return nil
		}
		if err := a.confirm(ctx, fmt.Sprintf("%s will be made%s. Go on?", textutil.Plural(res.Count, "job"), backfillRangeText(res))); err != nil {
			return err
		}
	}
	res, err := c.BackfillSchedule(ctx, name, b)
	switch {
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(res)
	}
	a.out.Printf("%s made%s\n", textutil.Plural(len(res.Jobs), "job"), backfillRangeText(res))
	if n := len(res.Jobs); n > 0 {
		a.out.StderrPrintf("jobs %d to %d; `orrery schedule show %s` says how many have not ended\n", res.Jobs[0], res.Jobs[n-1], name)
	}
	return nil
}

func backfillRangeText(b *api.BackfillResult) string {
	switch b.Count {
	case 0:
		return ": nothing was planned then"
	case 1:
		return ", for " + b.First.String()
	}
	return fmt.Sprintf(", for %s to %s", b.First, b.Last)
}
