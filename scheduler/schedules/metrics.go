package schedules

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// metrics holds the Prometheus metrics of this package. The counters advance only while this node
// is the leader, and the schedule count is zero on a follower.
type metrics struct {
	ticks         *prometheus.CounterVec
	rejectedTicks prometheus.Counter
	tickLag       prometheus.Histogram
}

func newMetrics(s *Service, reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	m := &metrics{
		rejectedTicks: metric.Counter(reg, "orrery_scheduler_rejected_ticks_total",
			"Ticks that the state machine rejected, usually because the schedule or its jobs had changed. The leader then reevaluates those ticks."),
		tickLag: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "orrery_scheduler_tick_lag_seconds",
			Help:    "Delay between the time a tick should fire, including jitter, and the commit of its job. Caught-up ticks are excluded.",
			Buckets: []float64{.001, .002, .005, .01, .02, .03, .05, .075, .1, .2, .5, 1, 2, 5, 10, 30, 60},
		}),
	}

	m.ticks = metric.CounterVec(reg, "orrery_scheduler_ticks_total",
		"Schedule ticks, by action. A tick that had to wait is counted as queued.",
		[]string{"action"})
	for action := job.TickFired; action <= job.TickPaused; action++ {
		m.ticks.WithLabelValues(action.String())
	}
	m.ticks.WithLabelValues(job.TickUnknown.String())

	metric.GaugeFunc(reg, "orrery_scheduler_schedules",
		"Number of schedules, including paused schedules. Only the leader reports a nonzero value.",
		func() float64 { return float64(s.scheduleCount()) })
	return m
}

// scheduleCount returns the number of schedules, or 0 if this node is not the leader.
func (s *Service) scheduleCount() int {
	if t := s.activeTerm.Load(); t != nil {
		return t.queue.count()
	}
	return 0
}
