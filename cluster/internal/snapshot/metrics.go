package snapshot

import (
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct{ markersSet, databaseCopies, snapshotInstalls prometheus.Counter }

func newMetrics(reg prometheus.Registerer) *metrics {
	return &metrics{
		markersSet: metric.Counter(reg, "orrery_cluster_snapshots_total",
			"Local Raft snapshots taken."),
		databaseCopies: metric.Counter(reg, "orrery_cluster_snapshot_copies_total",
			"Copies of the database created to send to other nodes."),
		snapshotInstalls: metric.Counter(reg, "orrery_cluster_snapshot_installs_total",
			"Databases received from another node and installed."),
	}
}
