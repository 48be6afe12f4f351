package cli

import (
	"github.com/orrery-io/orrery/cli/internal/top"
	"github.com/spf13/cobra"
)

func newTopCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "top",
		Short: "Watch rates, backlog, agents and nodes in the terminal",
		Long: `Show the overview of the dashboard in the terminal, and keep it up to date: what needs a person,
the last hour, and the jobs by type. Without a terminal, or with --json, it is written once.

Keys: s sorts the types by another column; arrows, j, k, PgUp and PgDn scroll; q quits.`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			return top.Run(cmd.Context(), c, a.out, a.rewriteHint)
		},
	}
}
