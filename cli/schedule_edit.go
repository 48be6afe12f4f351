package cli

import (
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleEditCmd(a *app) *cobra.Command {
	var d api.ScheduleDefinition
	var f scheduleFlags
	cmd := &cobra.Command{
		Use:   "edit NAME [EXPRESSION...] [flags] [-- ARGV...]",
		Short: "Change parts of a schedule",
		Long: `Change parts of a schedule: what is given replaces what is there, everything else
stays. An empty value takes something away. When it gets other times it starts
counting from now on.`,
		Example: `  orrery schedule edit nightly '30 3 * * *'
  orrery schedule edit nightly --overlap skip --description 'with the new importer'
  orrery schedule edit nightly --jitter 0s`,
		Args: requireNameArg("a name, and what to change"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.fillDefinition(a, cmd, &d, args); err != nil {
				return err
			}
			patch, err := f.buildMergePatch(cmd, &d)
			if err != nil {
				return err
			}
			if len(patch) == 0 {
				return exit.Usagef("what is to change? Give an expression or flags").
					WithHint(fmt.Sprintf("`orrery schedule show %s` says how it is", args[0]))
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			s, err := c.PatchSchedule(cmd.Context(), args[0], patch, client.Precondition{})
			if err != nil {
				return annotateCronError(err, d.Expressions, d.Exclude)
			}
			return a.reportScheduleSaved(cmd.Context(), c, s, "is set")
		},
	}
	f.register(cmd, &d)
	return cmd
}
