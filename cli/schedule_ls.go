package cli

import (
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleLsCmd(a *app) *cobra.Command {
	var opts client.ScheduleOptions
	cmd := &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List schedules and when they fire next",
		Example: `  orrery schedule ls
  orrery schedule ls --state paused
  orrery schedule ls --text report --json | jq -r .name`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			empty := "no schedules yet; `orrery schedule create` makes one"
			if suffix := emptyListFilterSuffix(cmd); suffix != "" {
				empty = "no schedules" + suffix
			}
			now := time.Now()
			return output.ListFormat[*api.Schedule]{
				Header: []string{"NAME", "WHEN", "ZONE", "NEXT", "LAST", "OPEN", "STATE"},
				RowCells: func(s *api.Schedule) []any {
					return []any{s.Name, scheduleSummaryText(s), s.Timezone, output.FormatTimeUntil(s.NextAt, now), output.FormatAge(s.LastTick, now), s.Open, scheduleStateColumn(s, now)}
				},
				EmptyMessage: empty,
			}.Print(a.out, c.Schedules(cmd.Context(), opts))
		},
	}
	opts.PageSize = 500
	opts.Linearizable = true
	flags := cmd.Flags()
	flags.StringSliceVar(&opts.States, "state", nil, "only in these `states`: active, paused, ended")
	flags.StringVar(&opts.Prefix, "prefix", "", "only those whose name begins with this `text`")
	flags.StringVar(&opts.Text, "text", "", "only those that contain this `text`")
	flags.StringSliceVar(&opts.Types, "type", nil, "only those that make jobs of these `types`")
	flags.StringSliceVar(&opts.Queues, "queue", nil, "only those that make jobs in these `queues`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "only those whose jobs have these `tags`")
	_ = cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions([]string{"active", "paused", "ended"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// scheduleSummaryText is the summary without the zone, which has a column of its own.
func scheduleSummaryText(s *api.Schedule) string {
	return strings.TrimSuffix(s.Summary, ", "+s.Timezone)
}

// scheduleStateColumn is the state, and why it is that.
func scheduleStateColumn(s *api.Schedule, now time.Time) string {
	text := s.State
	if s.PausedUntil != 0 {
		text += ", goes on " + output.FormatTimeUntil(s.PausedUntil, now)
	}
	if s.PauseReason != "" {
		text += " (" + s.PauseReason + ")"
	}
	return text
}
