package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newScheduleNextCmd(a *app) *cobra.Command {
	var count int
	var from time.Time
	cmd := &cobra.Command{
		Use:   "next NAME",
		Short: "Show when a schedule fires next",
		Example: `  orrery schedule next nightly
  orrery schedule next nightly -n 5 --from 2027-03-26T00:00:00Z`,
		Args: oneArg("a schedule name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			if count < 1 {
				return exit.Usagef("-n is %d; it must be 1 or more", count)
			}

			next, err := a.client.Schedules.NextTicks(ctx, args[0], count, from)
			if err != nil {
				return err
			}

			switch {
			case a.out.JSONMode:
				return output.PrintJSONLines(a.out, next.Next)
			case next.Paused:
				a.out.StderrPrintf("schedule %s is paused%s\n", args[0], untilSuffix(next.PausedUntil))
			}
			if len(next.Next) == 0 {
				a.out.StderrPrintf("no upcoming ticks; run %s for details\n", a.command("schedule show %s", args[0]))
				return nil
			}

			now := time.Now()
			table := a.out.NewTable("PLANNED", "FIRES", "UTC")
			for _, tick := range next.Next {
				table.AddRow(plannedTimeText(tick), output.FormatTimeUntil(tick.FiresAt, now), tick.FiresAt)
			}
			return table.Flush()
		}),
	}

	cmd.Flags().IntVarP(&count, "count", "n", 10, "number of ticks to show")
	cmd.Flags().Var(flagtypes.FutureTime(&from), "from", "show ticks from this `time`: a timestamp, a local date or a duration from now (default now)")
	return cmd
}

func newScheduleTicksCmd(a *app) *cobra.Command {
	opts := client.TickOptions{PageSize: 500}
	cmd := &cobra.Command{
		Use:     "ticks NAME",
		Aliases: []string{"history"},
		Short:   "Show a schedule's tick history, newest first",
		Example: `  orrery schedule ticks nightly
  orrery schedule ticks nightly --json | jq 'select(.action=="missed")'`,
		Args: oneArg("a schedule name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			list := tickListFormat()
			list.EmptyMessage = "schedule " + args[0] + " has no history yet"
			list.MaxItems = opts.Limit
			opts.Limit = output.LimitPlusOne(opts.Limit)
			return list.Print(a.out, a.client.Schedules.Ticks(cmd.Context(), args[0], opts))
		},
	}

	a.registerLimitFlag(cmd, &opts.Limit, 20, "entries")
	return cmd
}

func tickListFormat() output.ListFormat[*api.Tick] {
	return output.ListFormat[*api.Tick]{
		Header: []string{"PLANNED", "ACTION", "LATE", "JOB", "REASON"},
		RowCells: func(tick *api.Tick) []any {
			late := ""
			if tick.Action.Fires() {
				late = output.FormatElapsed(tick.Late.Duration())
			}

			reason := tick.Reason
			if tick.Through != 0 {
				reason = strings.TrimSuffix("through "+tick.Through.String()+": "+reason, ": ")
			}
			return []any{tick.Planned, tickActionText(&tick.Tick), late, jobOrRunText(tick.Job, tick.Run), reason}
		},
	}
}

// tickActionText returns the action of a history entry, and the number of ticks if it covers several.
func tickActionText(t *job.Tick) string {
	switch {
	case t.CountIsLowerBound:
		return fmt.Sprintf("%s ×%d+", t.Action, t.Count)
	case t.Count > 1:
		return fmt.Sprintf("%s ×%d", t.Action, t.Count)
	}
	return t.Action.String()
}
