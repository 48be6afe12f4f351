package cli

import (
	"context"

	"github.com/orrery-io/orrery/cli/internal/top"
	"github.com/orrery-io/orrery/sdk/go/client"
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
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			return top.Run(ctx, c, a.out, a.rewriteHintForCLI)
		}),
	}
}
