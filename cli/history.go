package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// maxShownGaps is the number of gaps that are listed below the table.
const maxShownGaps = 5

func newHistoryCmd(a *app) *cobra.Command {
	var opts client.HistoryOptions
	cmd := &cobra.Command{
		Use:   "history",
		Short: "Show job counts, failures and durations over time",
		Long: `Show job counts, failures and durations over time. By default, there is one row for each
job type in the last 24 hours. Each duration is followed by its change from the preceding
range of the same length, if both ranges have samples.

With --step, there is one row for each step instead. FAILED counts jobs that entered the
dead-letter queue, and ERRORS counts failed attempts, including those that were retried.`,
		Example: `  orrery history
  orrery history --type report.build --since 7d
  orrery history --type report.build --since 14d --step 1d
  orrery history --by schedule --since 30d`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			applyHistoryDefaults(&opts)
			history, err := a.client.Monitoring.History(ctx, opts)
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(history)
			case len(history.Series) == 0:
				a.out.StderrPrintf("no matching jobs\n")
			default:
				err = a.showHistory(history, &opts)
			}

			a.showHistoryNotes(history)
			return err
		}),
	}

	flags := cmd.Flags()
	flags.StringSliceVar(&opts.Types, "type", nil, "filter by comma-separated job `types`")
	flags.StringSliceVar(&opts.Queues, "queue", nil, "filter by comma-separated `queues`")
	flags.StringSliceVar(&opts.Schedules, "schedule", nil, "filter by comma-separated `schedules`")
	flags.Var(flagtypes.PastTime(&opts.Since), "since",
		"start at this `time`: a timestamp, a local date or an age such as 7d (default: 24h before the end)")
	flags.Var(flagtypes.PastTime(&opts.Until), "until", "end at this `time` (default: now)")
	flags.Var(flagtypes.Duration(&opts.Step), "step", "show one row for each `duration`, such as 1h")
	flags.IntVar(&opts.MaxSeries, "limit", 50, "maximum number of groups, up to 500")
	flagtypes.RegisterEnum(cmd, &opts.GroupBy, "by", "grouping", []string{"type", "queue", "schedule"}, "group by this `field`")
	return cmd
}

// applyHistoryDefaults fills in the options that the user has not set. Without --step, it requests one row of
// totals for each group, along with the totals of the preceding range to compare them with.
func applyHistoryDefaults(opts *client.HistoryOptions) {
	if opts.Since.IsZero() {
		opts.Since = cmp.Or(opts.Until, time.Now()).Add(-24 * time.Hour)
	}
	if opts.Step != 0 {
		return
	}

	opts.Compare = true
	opts.TotalsOnly = true
	// Group by schedule if the user filters by schedule. A schedule may start workflow runs, which
	// grouping by job type would omit.
	if len(opts.Schedules) > 0 {
		opts.GroupBy = cmp.Or(opts.GroupBy, "schedule")
	}
	opts.GroupBy = cmp.Or(opts.GroupBy, "type")
}

func (a *app) showHistory(history *api.History, opts *client.HistoryOptions) error {
	var header []string
	if opts.GroupBy != "" {
		header = append(header, strings.ToUpper(opts.GroupBy))
	}
	if !opts.TotalsOnly {
		header = append(header, "TIME")
	}

	table := a.out.NewTable(append(header, "SUBMITTED", "COMPLETED", "FAILED", "ERRORS", "EXPIRED", "WAIT P95", "RUN P50", "RUN P95")...)
	for _, series := range history.Series {
		var groupCell []any
		if opts.GroupBy != "" {
			groupCell = []any{cmp.Or(series.Name, "(other)")}
		}

		if opts.TotalsOnly {
			table.AddRow(append(groupCell, historyCells(&series.Total, series.Previous)...)...)
		}
		for _, point := range series.Points {
			cells := historyCells(&point.HistoryStats, nil)
			if point.NoData {
				copy(cells, []any{"no data", "", "", "", ""}) // replaces the five counts, whose zeros would mislead
			}
			row := append(groupCell, formatHistoryTime(point.At))
			table.AddRow(append(row, cells...)...)
		}
	}
	return table.Flush()
}

// historyCells formats one row's statistics. previous may be nil.
func historyCells(stats, previous *api.HistoryStats) []any {
	previous = cmp.Or(previous, new(api.HistoryStats))
	p50 := func(d *api.DurationStats) job.Duration { return d.P50 }
	p95 := func(d *api.DurationStats) job.Duration { return d.P95 }
	return []any{
		stats.Submitted, stats.Completed, stats.Failed, stats.FailedAttempts, stats.Expired,
		percentileWithChange(stats.Wait, previous.Wait, p95),
		percentileWithChange(stats.Run, previous.Run, p50),
		percentileWithChange(stats.Run, previous.Run, p95),
	}
}

func percentileWithChange(current, previous *api.DurationStats, percentile func(*api.DurationStats) job.Duration) string {
	if current == nil {
		return ""
	}
	text := output.FormatElapsed(percentile(current).Duration())
	if previous == nil || percentile(previous) == 0 {
		return text
	}

	changePercent := 100 * (percentile(current) - percentile(previous)) / percentile(previous)
	return fmt.Sprintf("%s (%+d%%)", text, changePercent)
}

func (a *app) showHistoryNotes(history *api.History) {
	omitted := max(len(history.Gaps)-maxShownGaps, 0)
	if omitted > 0 {
		a.out.StderrPrintf("the range has %d gaps; the latest are:\n", len(history.Gaps))
	}
	for _, gap := range history.Gaps[omitted:] {
		a.out.StderrPrintf("no data from %s to %s\n", formatHistoryTime(gap.Since), formatHistoryTime(gap.Until))
	}
	if history.Incomplete {
		a.out.StderrPrintf("some counts may be too low, because the namespace used too many combinations of type, queue and schedule\n")
	}
}

func formatHistoryTime(t job.Time) string { return time.UnixMilli(int64(t)).Format(time.RFC3339) }
