package scheduler

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
)

// resourceMetrics collects the units of the connected agents' resources.
type resourceMetrics struct {
	scheduler         *Scheduler
	units, used, held *prometheus.Desc
}

func newResourceMetrics(s *Scheduler) *resourceMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("orrery_scheduler_resource_"+name, help, []string{"resource"}, nil)
	}
	return &resourceMetrics{
		scheduler: s,
		units: desc("units", "Number of units that the connected agents have of each resource. "+
			"Resources have their own series up to --metrics-label-limit. The others are summed as _other."),
		used: desc("units_used", "Number of units of each resource that attempts take on the connected agents."),
		held: desc("units_held", "Number of free units of each resource that are held for waiting jobs."),
	}
}

// Describe implements prometheus.Collector.
func (m *resourceMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- m.units
	c <- m.used
	c <- m.held
}

// Collect implements prometheus.Collector.
func (m *resourceMetrics) Collect(c chan<- prometheus.Metric) {
	t := m.scheduler.loadedTerm()
	if t == nil {
		return
	}

	totals := t.resourceTotals()
	for i, key := range slices.Sorted(maps.Keys(totals)) {
		if i >= m.scheduler.cfg.MaxMetricLabels {
			totals.add(overflowMetricLabel, totals[key])
			delete(totals, key)
		}
	}

	for key, total := range totals {
		c <- prometheus.MustNewConstMetric(m.units, prometheus.GaugeValue, float64(total.Units), string(key))
		c <- prometheus.MustNewConstMetric(m.used, prometheus.GaugeValue, float64(total.Used), string(key))
		c <- prometheus.MustNewConstMetric(m.held, prometheus.GaugeValue, float64(total.Held), string(key))
	}
}

// resourceTotals sums the use of resources by namespace and name.
type resourceTotals map[model.Key]api.ResourceUsage

func (totals resourceTotals) add(key model.Key, usage api.ResourceUsage) {
	total := totals[key]
	total.Units += usage.Units
	total.Used += usage.Used
	total.Held += usage.Held
	totals[key] = total
}

func (t *leaderTerm) resourceTotals() resourceTotals {
	t.mu.Lock()
	defer t.mu.Unlock()

	totals := resourceTotals{}
	for _, a := range t.agents.byKey {
		if !a.connected() {
			continue
		}
		for _, usage := range a.resourceUsage() {
			totals.add(model.KeyOf(a.namespace, usage.Name), usage)
		}
	}
	return totals
}
