package client

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// HistoryOptions selects the history to return. The zero value selects all jobs in the last hour.
type HistoryOptions struct {
	// Since and Until are the range, which is widened to whole steps. Until defaults to now, and
	// Since to one hour before Until.
	Since, Until time.Time
	// Step is the minimum width of a point. By default, the server chooses one that suits the range.
	Step time.Duration
	// Types, Queues and Schedules select the jobs that have one of the listed names.
	Types, Queues, Schedules []string
	// GroupBy is "type", "queue" or "schedule". If it is empty, the result has exactly one series.
	GroupBy string
	// MaxSeries is the maximum number of named series. The default is 20, and the maximum is 500.
	MaxSeries int
	// Compare adds each series' totals for the preceding range of the same length.
	Compare bool
	// TotalsOnly omits the points.
	TotalsOnly bool
	// Linearizable makes the call fail instead of returning data that may be stale.
	Linearizable bool
}

// History returns job counts, and percentiles of wait and run time, for a range of up to 64 days.
func (s *MonitoringService) History(ctx context.Context, opts HistoryOptions) (*api.History, error) {
	q, err := Filter{Types: opts.Types, Queues: opts.Queues, Schedules: opts.Schedules}.query()
	if err != nil {
		return nil, err
	}

	params{
		"since":       opts.Since,
		"until":       opts.Until,
		"step":        job.DurationOf(opts.Step),
		"group_by":    opts.GroupBy,
		"max_series":  opts.MaxSeries,
		"compare":     opts.Compare,
		"consistency": consistency(opts.Linearizable),
	}.addTo(q)
	if opts.TotalsOnly {
		q.Set("points", "false")
	}
	return fetch[api.History](ctx, s.client, get("/v1/history", q))
}
