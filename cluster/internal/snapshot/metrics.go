package snapshot

import "github.com/prometheus/client_golang/prometheus"

// metrics is what a node measures of its snapshots.
type metrics struct{ markers, copies, installs prometheus.Counter }

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		markers: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "orrery_cluster_markers_total",
			Help: "Local snapshots: markers set in the database.",
		}),
		copies: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "orrery_cluster_snapshot_copies_total",
			Help: "Copies of the database made for other nodes.",
		}),
		installs: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "orrery_cluster_snapshot_installs_total",
			Help: "Databases received from another node and installed.",
		}),
	}
	if reg != nil {
		reg.MustRegister(m.markers, m.copies, m.installs)
	}
	return m
}
