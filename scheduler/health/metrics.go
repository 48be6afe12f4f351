package health

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/prometheus/client_golang/prometheus"
)

var (
	conditionsDesc = prometheus.NewDesc("orrery_health_conditions",
		"Current health conditions. The namespace is empty for conditions of the cluster or a node. "+
			"Except for quorum_lost, a series exists only while it has conditions.",
		[]string{"kind", "severity", "namespace", "schedule", "workflow"}, nil)
	uncheckedDesc = prometheus.NewDesc("orrery_health_unchecked",
		"1 if this node could not completely check a kind of condition, and 0 otherwise.", []string{"kind"}, nil)
)

// Describe implements prometheus.Collector.
func (c *Checker) Describe(out chan<- *prometheus.Desc) {
	out <- conditionsDesc
	out <- uncheckedDesc
}

// Collect implements prometheus.Collector.
func (c *Checker) Collect(out chan<- prometheus.Metric) {
	report := c.Check(context.Background())

	type labelValues [5]string // in the order of conditionsDesc
	counts := map[labelValues]float64{{api.ConditionQuorumLost, api.SeverityCritical}: 0}
	for _, found := range report.Conditions {
		counts[labelValues{found.Kind, found.Severity, found.Namespace, found.Schedule, displayName(found.Workflow)}]++
	}
	for labels, n := range counts {
		out <- prometheus.MustNewConstMetric(conditionsDesc, prometheus.GaugeValue, n, labels[:]...)
	}

	for _, kind := range Kinds() {
		value := 0.0
		if slices.Contains(report.Unchecked, kind) {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(uncheckedDesc, prometheus.GaugeValue, value, kind)
	}
}
