package cli

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleEditCmd(a *app) *cobra.Command {
	var def api.ScheduleDefinition
	var f scheduleFlags
	cmd := &cobra.Command{
		Use:   "edit NAME [EXPRESSION...] [flags] [-- ARGV...]",
		Short: "Change individual fields of a schedule",
		Long: `Change individual fields of a schedule. Fields that you do not specify are unchanged, and an
empty value clears a field. If you change when the schedule fires, its ticks are planned
from the current time.

A flag replaces the whole value of its field, such as the payload, input or metadata. A
command after -- replaces only the argv of the payload. To switch between a job and a
workflow, specify --type or --workflow. --resource changes only the resource that it names.`,
		Example: `  orrery schedule edit nightly '30 3 * * *'
  orrery schedule edit nightly --overlap skip --description 'Nightly import'
  orrery schedule edit nightly --jitter 0s
  orrery schedule edit release --input '{"version":"stable"}'`,
		Args: requireNameArg("a schedule name and the changes to make"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.fillDefinition(a, cmd, &def, args); err != nil {
				return err
			}

			patch, err := f.buildMergePatch(cmd, &def)
			if err != nil {
				return err
			}
			if len(patch) == 0 {
				return exit.Usagef("no changes specified; provide an expression or at least one flag").
					WithHint("run " + a.command("schedule show %s", args[0]) + " to see the current definition")
			}
			if len(def.Input) > 0 && def.Workflow == "" {
				if err := checkScheduleTakesInput(cmd.Context(), a.client, args[0]); err != nil {
					return err
				}
			}

			schedule, err := a.client.Schedules.Patch(cmd.Context(), args[0], patch, client.Precondition{},
				replacedScheduleFields(cmd)...)
			if err != nil {
				return annotateCronError(err, def.Expressions, def.Exclude)
			}
			return a.reportScheduleSaved(cmd.Context(), schedule, "updated")
		},
	}

	f.register(cmd, &def)
	return cmd
}

// replacedScheduleFields returns the paths of the fields that the user set with --input, --payload,
// --meta or --unique. The new values of these fields must replace the old ones. An ordinary
// merge patch would merge the old and new values.
func replacedScheduleFields(cmd *cobra.Command) (paths []string) {
	for _, flag := range []string{"input", "payload", "meta", "unique"} {
		if cmd.Flags().Changed(flag) {
			paths = append(paths, scheduleFieldPathsByFlag()[flag])
		}
	}
	return paths
}

// checkScheduleTakesInput returns a usage error unless the schedule starts a workflow.
func checkScheduleTakesInput(ctx context.Context, c *client.Client, name string) error {
	s, err := c.Schedules.Get(ctx, name)
	if err == nil && s.Workflow == "" {
		return exit.Usagef("--input requires --workflow, because schedule %s submits jobs; use --payload for a job", name)
	}
	return err
}
