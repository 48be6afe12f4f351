package schedules

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/model"
)

// defaultMaxMetricLabels is the default of Config.MaxMetricLabels.
const defaultMaxMetricLabels = 100

// outcomeCollector reports the outcomes of active schedules while this node is the leader.
type outcomeCollector struct {
	service *Service
	limit   int

	failures, lastSuccess, duration, omitted *prometheus.Desc
}

func newOutcomeCollector(s *Service, limit int) *outcomeCollector {
	labels := []string{"namespace", "schedule"}
	return &outcomeCollector{
		service: s,
		limit:   cmp.Or(limit, defaultMaxMetricLabels),
		failures: prometheus.NewDesc("orrery_scheduler_schedule_consecutive_failures",
			"Number of times that an active schedule has failed since its last success.", labels, nil),
		lastSuccess: prometheus.NewDesc("orrery_scheduler_schedule_last_success_timestamp_seconds",
			"When an active schedule last succeeded, in seconds since the Unix epoch, or 0 if it has not succeeded yet.", labels, nil),
		duration: prometheus.NewDesc("orrery_scheduler_schedule_last_duration_seconds",
			"Duration of the latest finished job or run of an active schedule, or 0 if there is none.", labels, nil),
		omitted: prometheus.NewDesc("orrery_scheduler_schedules_omitted",
			"Number of active schedules that have no series because of --metrics-label-limit.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *outcomeCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.failures, c.lastSuccess, c.duration, c.omitted} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *outcomeCollector) Collect(out chan<- prometheus.Metric) {
	var rows []*model.Schedule
	if c.service.activeTerm.Load() != nil {
		rows = slices.DeleteFunc(c.service.machine.Schedules(), func(schedule *model.Schedule) bool { return !schedule.Active() })
	}

	labeled := min(len(rows), max(0, c.limit))
	out <- prometheus.MustNewConstMetric(c.omitted, prometheus.GaugeValue, float64(len(rows)-labeled))

	for _, schedule := range rows[:labeled] {
		outcomes, namespace := schedule.OutcomesOrZero(), model.NamespaceName(schedule.Namespace)
		var lastSuccess, duration float64
		if outcomes.LastSuccess != nil {
			lastSuccess = float64(outcomes.LastSuccess.FinishedAt.Time().Unix())
		}
		if len(outcomes.Recent) > 0 {
			duration = outcomes.Recent[0].Duration.Duration().Seconds()
		}

		out <- prometheus.MustNewConstMetric(c.failures, prometheus.GaugeValue, float64(outcomes.ConsecutiveFailures), namespace, schedule.Name)
		out <- prometheus.MustNewConstMetric(c.lastSuccess, prometheus.GaugeValue, lastSuccess, namespace, schedule.Name)
		out <- prometheus.MustNewConstMetric(c.duration, prometheus.GaugeValue, duration, namespace, schedule.Name)
	}
}
