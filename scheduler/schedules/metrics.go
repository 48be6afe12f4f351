package schedules

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics are all of this package, by the names that they have had since the scheduler
// decided ticks, too. The counters count what this node did while it led; on a node that
// does not lead there are no schedules.
type metrics struct {
	ticksByAction [job.TickPaused + 1]prometheus.Counter
	rejectedTicks prometheus.Counter
	tickLag       prometheus.Histogram
}

func newMetrics(s *Service, reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		rejectedTicks: f.NewCounter(prometheus.CounterOpts{
			Name: "orrery_scheduler_refused_ticks_total", Help: "Decisions about ticks that the state machine refused because the schedule or its jobs had changed; they were decided anew.",
		}),
		tickLag: f.NewHistogram(prometheus.HistogramOpts{
			Name: "orrery_scheduler_tick_lag_seconds", Help: "From the moment when a tick is to fire, jitter included, to its job being recorded; those caught up are left out.",
			Buckets: []float64{.001, .002, .005, .01, .02, .03, .05, .075, .1, .2, .5, 1, 2, 5, 10, 30, 60},
		}),
	}
	ticks := f.NewCounterVec(prometheus.CounterOpts{Name: "orrery_scheduler_ticks_total", Help: "Ticks of schedules, by what became of them; one that waited counts as queued."}, []string{"action"})
	for a := job.TickFired; a <= job.TickPaused; a++ {
		m.ticksByAction[a] = ticks.WithLabelValues(a.String())
	}
	f.NewGaugeFunc(prometheus.GaugeOpts{Name: "orrery_scheduler_schedules", Help: "Schedules, paused ones included."}, func() float64 { return float64(s.scheduleCount()) })
	return m
}

// scheduleCount is how many schedules the leader knows; 0 on a node that does not lead.
func (s *Service) scheduleCount() int {
	if t := s.activeTerm.Load(); t != nil {
		return t.queue.count()
	}
	return 0
}
