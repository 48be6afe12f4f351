package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

func newRunExplainCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "explain ID",
		Short:   "Say why a run has not ended, and what can be done",
		Example: `  orrery run explain 42`,
		Args:    argRange(1, 1, "the id of a run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, c, err := a.runIDAndClient(args[0])
			if err != nil {
				return err
			}
			reasons, err := c.ExplainRun(cmd.Context(), id)
			if err != nil {
				return err
			}
			if a.out.JSON {
				return a.out.PrintJSON(reasons)
			}
			a.out.Printf("%s\n", a.rewriteHint(strings.Join(reasons, "\n")))
			return a.out.Err()
		},
	}
}
