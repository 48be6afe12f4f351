package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleCreateCmd(a *app) *cobra.Command {
	var def api.ScheduleDefinition
	var f scheduleFlags
	var replace, ifNotExists, dryRun bool
	cmd := &cobra.Command{
		Use:   "create NAME [EXPRESSION...] [flags] [-- ARGV...]",
		Short: "Create a schedule",
		Long: `Create a schedule that submits a job, or starts a workflow run, on each tick.

EXPRESSION is a cron expression with five fields (minute, hour, day of month, month, day of
week), a cron expression with six fields (seconds first), or a shortcut such as @daily.
With several expressions, the schedule fires whenever any of them matches. Use --every for
an interval and --at for a single time.

Arguments after "--" become the command of an exec job, as in "orrery job submit exec".`,
		Example: `  orrery schedule create nightly '0 3 * * *' --timezone Europe/Berlin --type report.build
  orrery schedule create release '0 22 * * THU' --workflow deploy-app --input '{"version":"next"}'
  orrery schedule create cleanup --every 90s --overlap skip -- rm -rf /tmp/scratch
  orrery schedule create month-end '0 18 L * *' --type invoice --payload @invoice.json --exclude 12-31
  orrery schedule create reminder --at 2027-01-31T08:00:00Z --type notify
  orrery schedule create nightly '0 3 * * *' --type report.build --dry-run`,
		Args: requireNameArg("a schedule name and a cron expression, --every or --at"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if replace && ifNotExists {
				return exit.Usagef("specify --replace or --if-not-exists, not both")
			}
			if err := flagtypes.RejectExplicitZero(cmd, "catch-up-window", "expires-in", "lease", "retention"); err != nil {
				return err
			}
			keepZeroDelay(cmd, (*api.Submission)(&def.Template))
			if err := f.fillDefinition(a, cmd, &def, args); err != nil {
				return err
			}

			switch {
			case f.input != "" && def.Workflow == "":
				return exit.Usagef("--input requires --workflow; use --payload for a job")
			case len(def.Expressions) == 0:
				return exit.Usagef("no times specified; provide a cron expression, --every or --at").
					WithHint(fmt.Sprintf("for example: orrery schedule create %s '0 3 * * *' …", args[0]))
			case def.Template.Type == "" && def.Workflow == "":
				return exit.Usagef("nothing to run; specify --type, --workflow or a command after --").
					WithHint("run " + a.command("agent ls") + " to see which job types the agents handle")
			case dryRun:
				return a.previewSchedule(cmd.Context(), args[0], def)
			}
			return a.createSchedule(cmd.Context(), args[0], def, replace, ifNotExists)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	f.register(cmd, &def)
	flags := cmd.Flags()
	flags.BoolVar(&replace, "replace", false, "replace the schedule if it exists, keeping its history; a paused schedule stays paused")
	flags.BoolVar(&ifNotExists, "if-not-exists", false, "leave the schedule unchanged if it already exists")
	flags.BoolVar(&dryRun, "dry-run", false, "show when the schedule would fire without creating it")
	return cmd
}

func (a *app) createSchedule(ctx context.Context, name string, def api.ScheduleDefinition, replace, ifNotExists bool) error {
	schedule, err := a.client.Schedules.Put(ctx, name, def, client.Precondition{Absent: !replace})
	exists := hasCode(err, client.CodePreconditionFailed)
	switch {
	case exists && ifNotExists:
		schedule, err = a.client.Schedules.Get(ctx, name)
		if err != nil {
			return err
		}
		return a.out.PrintResult(schedule, "schedule %s already exists and was not changed: %s\n", name, schedule.Summary)
	case exists:
		return exit.Failuref("use --replace to overwrite it, --if-not-exists to keep it, or "+a.command("schedule edit")+" to change individual fields",
			"schedule %s already exists", name)
	case err != nil:
		return annotateCronError(err, def.Expressions, def.Exclude)
	}
	return a.reportScheduleSaved(ctx, schedule, "saved")
}

// upcomingTickCount is how many upcoming ticks are printed with a schedule.
const upcomingTickCount = 3

// reportScheduleSaved prints a saved schedule's summary, warnings and upcoming ticks.
func (a *app) reportScheduleSaved(ctx context.Context, schedule *api.Schedule, outcome string) error {
	if a.out.JSONMode {
		return a.out.PrintJSON(schedule)
	}

	a.out.Printf("schedule %s %s: %s\n", schedule.Name, outcome, schedule.Summary)
	next, err := a.client.Schedules.NextTicks(ctx, schedule.Name, upcomingTickCount, time.Time{})
	if err != nil {
		return err
	}

	a.printWarnings(schedule.Warnings)
	if next.Paused {
		a.out.Printf("the schedule is paused%s; resume it with %s\n",
			untilSuffix(next.PausedUntil), a.command("schedule resume %s", schedule.Name))
	}
	return a.showUpcomingTicks("next", next.Next, time.Now())
}

func (a *app) previewSchedule(ctx context.Context, name string, def api.ScheduleDefinition) error {
	preview, err := a.client.Schedules.Preview(ctx, def, client.PreviewOptions{Name: name})
	if err != nil {
		return annotateCronError(err, def.Expressions, def.Exclude)
	}
	if a.out.JSONMode {
		return a.out.PrintJSON(preview)
	}

	a.out.Printf("schedule %s would fire %s\n", name, preview.Summary)
	a.printWarnings(preview.Warnings)
	return a.showUpcomingTicks("next", preview.Next, time.Now())
}

func (a *app) printWarnings(warnings []string) {
	for _, w := range warnings {
		a.out.Printf("warning: %s\n", output.Sanitize(w))
	}
}

// showUpcomingTicks prints the planned times under the given heading.
func (a *app) showUpcomingTicks(heading string, times []api.PlannedTime, now time.Time) error {
	if len(times) == 0 {
		return nil
	}

	a.out.Printf("\n%s\n", heading)
	table := a.out.NewTable()
	for _, tick := range times {
		cells := []any{plannedTimeText(tick), output.FormatTimeUntil(tick.FiresAt, now)}
		if tick.FiresAt != tick.PlannedAt {
			cells = append(cells, "jitter "+output.FormatElapsed(tick.FiresAt.Sub(tick.PlannedAt).Duration()))
		}
		table.AddRow(cells...)
	}
	return table.Flush()
}

// plannedTimeText formats a planned time in the schedule's time zone.
func plannedTimeText(p api.PlannedTime) string {
	local, err := time.Parse(time.RFC3339, p.Local)
	if err != nil {
		return p.PlannedAt.String()
	}
	return local.Format("Mon 2006-01-02 15:04:05 ") + p.Zone
}
