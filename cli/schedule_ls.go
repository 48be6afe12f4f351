package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newScheduleLsCmd(a *app) *cobra.Command {
	var opts client.ScheduleOptions
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List schedules with their next ticks and latest results",
		Example: `  orrery schedule ls
  orrery schedule ls --state paused
  orrery schedule ls --text report --json | jq -r .name`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			empty := "no schedules yet; create one with " + a.command("schedule create")
			if suffix := emptyListFilterSuffix(cmd); suffix != "" {
				empty = "no schedules" + suffix
			}
			return output.ListFormat[*api.Schedule]{
				Header: []string{"NAME", "SCHEDULE", "NEXT", "LAST", "RESULT", "SUCCEEDED", "UNFINISHED", "STATE"},
				RowCells: func(s *api.Schedule) []any {
					now := time.Now()
					return []any{
						s.Name, s.Summary, output.FormatTimeUntil(s.NextAt, now), output.FormatAge(s.LastTick, now),
						scheduleResultColumn(s), output.FormatAge(lastSuccessTime(s), now), s.Open, scheduleStateColumn(s, now),
					}
				},
				EmptyMessage: empty,
			}.Print(a.out, a.client.Schedules(cmd.Context(), opts))
		},
	}
	opts.PageSize = 500
	flags := cmd.Flags()
	flags.StringSliceVar(&opts.States, "state", nil, "filter by comma-separated `states`: active, paused or ended")
	flags.StringVar(&opts.Prefix, "prefix", "", "filter by name `prefix`")
	flags.StringVar(&opts.Text, "text", "", "filter by `text` in the name, description, job type or workflow")
	flags.StringSliceVar(&opts.Types, "type", nil, "filter by comma-separated job `types`")
	flags.StringSliceVar(&opts.Queues, "queue", nil, "filter by comma-separated job `queues`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "filter by comma-separated job `tags`")
	flagtypes.CompleteChoices(cmd, "state", "active", "paused", "ended")
	return cmd
}

// scheduleStateColumn returns the schedule's state. If the schedule is paused, the text also says
// when the pause ends and gives the reason for the pause.
func scheduleStateColumn(s *api.Schedule, now time.Time) string {
	text := s.State
	if s.Overdue {
		text = "overdue"
	}
	if s.PausedUntil != 0 {
		text += ", resumes " + output.FormatTimeUntil(s.PausedUntil, now)
	}
	if s.PauseReason != "" {
		text += " (" + s.PauseReason + ")"
	}
	return text
}
