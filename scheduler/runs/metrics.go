package runs

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

type metrics struct {
	transitions          prometheus.Counter
	abortedRuns          prometheus.Counter
	triggerFeedGaps      prometheus.Counter
	chainLimitRejections prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	return &metrics{
		transitions:          metric.Counter(r, "orrery_runs_transitions_total", "Workflow run transitions that this node committed as the leader."),
		abortedRuns:          metric.Counter(r, "orrery_runs_aborted_total", "Runs that failed because their next transition could not be computed or recorded."),
		triggerFeedGaps:      metric.Counter(r, "orrery_runs_trigger_gaps_total", "Times that events were trimmed from the feed before triggers processed them."),
		chainLimitRejections: metric.Counter(r, "orrery_runs_chain_limited_total", "Runs that were not started because their chain reached its depth or size limit."),
	}
}
