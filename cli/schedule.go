package cli

import (
	"errors"

	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newSchedule(a *app) *cobra.Command {
	cmd := isGroup(&cobra.Command{
		Use:     "schedule",
		Aliases: []string{"schedules"},
		Short:   "Have jobs made by cron, by interval, or at one time",
	})
	cmd.AddCommand(
		newScheduleCreate(a), newScheduleEdit(a), newScheduleApply(a), newScheduleLs(a), newScheduleShow(a), newScheduleNext(a),
		newScheduleTicks(a), newScheduleRun(a), newSchedulePause(a), newScheduleResume(a), newScheduleBackfill(a), newScheduleRm(a),
	)
	return cmd
}

// isThere reports whether err says that a schedule is there already.
func isThere(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == client.CodePreconditionFailed
}
