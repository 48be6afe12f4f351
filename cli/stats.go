package cli

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/top"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newStatsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "stats",
		Short: "Show backlog, wait times and throughput by job type",
		Args:  noArgs,
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			s, err := c.Stats(ctx)
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(s)
			}
			return a.showStats(s, time.Now())
		}),
	}
}

func (a *app) showStats(s *api.Stats, now time.Time) error {
	all := api.TypeStats{Type: "(all)", Counts: s.Counts, QueueActivity: s.QueueActivity}
	return a.showTypeStats(s.Types, s.OmittedTypeCount, &all, now)
}

// showTypeStats prints a table of statistics by job type. Its second argument is the number of
// types that were left out of the list. Its third argument provides a final row of totals, or is
// nil to omit that row.
func (a *app) showTypeStats(types []api.TypeStats, more int, all *api.TypeStats, now time.Time) error {
	if all != nil {
		types = append(slices.Clip(types), *all)
	}
	if err := top.TypeStatsTable(a.out.Stdout, types, now).Flush(); err != nil {
		return err
	}
	if more > 0 {
		a.out.StderrPrintf("%s with less activity not shown\n", textutil.FormatCount(more, "type"))
	}
	return nil
}
