package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/top"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

func newStatsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "stats",
		Short: "Show job counts, wait times and throughput by job type",
		Args:  noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			stats, err := a.client.Monitoring.Stats(ctx)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(stats)
			}

			total := api.TypeStats{Type: "(all)", Counts: stats.Counts, QueueActivity: stats.QueueActivity}
			return a.showTypeStats(append(stats.Types, total), stats.OmittedTypeCount, time.Now())
		}),
	}
}

// showTypeStats prints a table of statistics by job type. omitted is the number of types that were left out.
func (a *app) showTypeStats(types []api.TypeStats, omitted int, now time.Time) error {
	if err := top.TypeStatsTable(a.out.Stdout, types, now).Flush(); err != nil {
		return err
	}
	if omitted > 0 {
		a.out.StderrPrintf("%s with less activity not shown\n", textutil.FormatCount(omitted, "type"))
	}
	return nil
}
