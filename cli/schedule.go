package cli

import (
	"errors"

	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleCmd(a *app) *cobra.Command {
	cmd := asGroup(&cobra.Command{
		Use:     "schedule",
		Aliases: []string{"schedules"},
		Short:   "Have jobs made by cron, by interval, or at one time",
	})
	cmd.AddCommand(
		newScheduleCreateCmd(a), newScheduleEditCmd(a), newScheduleApplyCmd(a), newScheduleLsCmd(a), newScheduleShowCmd(a), newScheduleNextCmd(a),
		newScheduleTicksCmd(a), newScheduleRunCmd(a), newSchedulePauseCmd(a), newScheduleResumeCmd(a), newScheduleBackfillCmd(a), newScheduleRmCmd(a),
	)
	return cmd
}

// isAlreadyExists reports whether err says that a schedule is there already.
func isAlreadyExists(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == client.CodePreconditionFailed
}
