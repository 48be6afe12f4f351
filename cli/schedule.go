package cli

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/definitions"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newScheduleCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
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

// isScheduleExistsError reports whether err says that a schedule is there already.
func isScheduleExistsError(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == client.CodePreconditionFailed
}

func newScheduleApplyCmd(a *app) *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or replace the schedules of a file",
		Long: `Create or replace the schedules of a file, in YAML or JSON: name, and the fields that
PUT /v1/schedules/NAME takes. Several stand one after the other, divided by "---".
What is there already as the file says is left alone. When one of them is refused,
none is changed. Dates, versions and long numbers stay as they are written.`,
		Example: `  orrery schedule apply -f schedules.yaml
  generate | orrery schedule apply -f -`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := a.readDefinitions(files, "schedule")
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			// A bad one is found before any is changed.
			for _, d := range list {
				if _, err := c.PreviewScheduleBody(cmd.Context(), d.SchedulePreviewBody()); err != nil {
					return fmt.Errorf("schedule %s, so nothing was changed: %w", d.Name, err)
				}
			}
			return applyDefinitions(a, "schedule", list, func(d definitions.Definition) (*api.Schedule, error) {
				return c.PutScheduleBody(cmd.Context(), d.Name, d.JSONBody, client.Precondition{})
			}, func(s *api.Schedule) {
				a.out.Printf("schedule %s is set: %s\n", s.Name, s.Summary)
				a.printWarnings(s.Warnings)
			})
		},
	}
	registerFileFlag(cmd, &files, "a `file`")
	return cmd
}
