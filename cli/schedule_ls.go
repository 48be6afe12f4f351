package cli

import (
	"cmp"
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
		Short: "List schedules with their commands, next ticks and latest results",
		Example: `  orrery schedule ls
  orrery schedule ls --state failing
  orrery schedule ls --host web1
  orrery schedule ls --text report --json | jq -r .name`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			emptyMessage := "no schedules yet; create one with " + a.command("schedule create")
			if suffix := emptyListFilterSuffix(cmd); suffix != "" {
				emptyMessage = "no schedules" + suffix
			}

			return output.ListFormat[*api.Schedule]{
				Header: []string{
					"NAME", "HOST", "SCHEDULE", "NEXT", "LAST", "RESULT", "DURATION", "SUCCEEDED", "UNFINISHED", "STATE", "COMMAND",
				},
				DroppableHeaders: []string{"SUCCEEDED", "UNFINISHED", "LAST"},
				RowCells: func(s *api.Schedule) []any {
					now := time.Now()
					return []any{
						s.Name, scheduleHostText(s), s.Summary, output.FormatTimeUntil(s.NextAt, now), output.FormatAge(s.LastTick, now),
						scheduleResultColumn(s), lastDurationColumn(s), output.FormatAge(lastSuccessTime(s), now),
						s.Open, scheduleStateColumn(s, now), scheduleCommandColumn(s),
					}
				},
				EmptyMessage: emptyMessage,
			}.Print(a.out, a.client.Schedules.List(cmd.Context(), opts))
		},
	}

	opts.PageSize = 500
	registerScheduleFilter(cmd, &opts)
	return cmd
}

func registerScheduleFilter(cmd *cobra.Command, opts *client.ScheduleOptions) {
	flags := cmd.Flags()
	flags.StringSliceVar(&opts.States, "state", nil, "filter by comma-separated `states`: active, paused, ended or failing")
	flags.StringSliceVar(&opts.Hosts, "host", nil, "filter by comma-separated `hosts`")
	flags.StringVar(&opts.Prefix, "prefix", "", "filter by name `prefix`")
	flags.StringVar(&opts.Text, "text", "", "filter by `text` in the name, description, command, host, job type or workflow")
	flags.StringSliceVar(&opts.Types, "type", nil, "filter by comma-separated job `types`")
	flags.StringSliceVar(&opts.Queues, "queue", nil, "filter by comma-separated job `queues`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "filter by comma-separated job `tags`")
	flagtypes.CompleteChoices(cmd, "state", "active", "paused", "ended", "failing")
}

// scheduleHostText returns the schedule's host, or else its agent selector.
func scheduleHostText(s *api.Schedule) string { return cmp.Or(s.Host, s.Template.Requires) }

func lastDurationColumn(s *api.Schedule) string {
	if s.LastDuration == 0 {
		return ""
	}
	return output.FormatElapsed(s.LastDuration.Duration())
}

func scheduleCommandColumn(s *api.Schedule) string {
	if s.Workflow != "" {
		return "workflow " + s.Workflow
	}
	return cmp.Or(s.Command, s.Template.Type)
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
