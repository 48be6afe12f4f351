package cli

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/top"
)

func newTopCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "top",
		Short: "Monitor throughput, pending jobs, agents and nodes in the terminal",
		Long: `Show a live version of the dashboard's overview in the terminal: problems that need
attention, activity in the last hour, and jobs by type. With --json, or if the output is not
a terminal, the overview is printed once.

Keys:
  s                           Change the sort column
  Up, Down, j, k, PgUp, PgDn  Scroll
  q                           Quit`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return top.Run(ctx, a.client, a.out, cmp.Or(a.activeNamespace(), job.DefaultNamespace))
		}),
	}
}
