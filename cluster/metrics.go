package cluster

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// metrics holds this package's Prometheus metrics.
type metrics struct {
	logWriteSeconds    prometheus.Histogram
	leaderTermsStarted prometheus.Counter
	rejectedCommands   prometheus.Counter
}

func newMetrics(n *Node, reg prometheus.Registerer) *metrics {
	m := &metrics{
		logWriteSeconds: metric.Histogram(reg, "orrery_cluster_log_write_seconds",
			"Time to write entries to the Raft log, including fsync.",
			metric.DurationBuckets(100*time.Microsecond, 30*time.Second)),
		leaderTermsStarted: metric.Counter(reg, "orrery_cluster_terms_total", "Terms in which this node became the leader."),
		rejectedCommands: metric.Counter(reg, "orrery_cluster_rejected_submissions_total",
			"Commands that this node rejected as the leader because of overload, low memory or low disk space."),
	}

	metric.GaugeFunc(reg, "orrery_cluster_throttled",
		"1 while this node is the leader and rejects new jobs because a follower is lagging or the leader's write queue is too long.",
		func() float64 { return boolToFloat(n.admission.throttle.rejection.Load() != nil) })
	metric.GaugeFunc(reg, "orrery_cluster_divergence_alarm",
		"1 while this node and another node have different data, and neither copy matches a majority of the nodes.",
		func() float64 { return boolToFloat(n.divergenceDetector.alarmReason() != "") })
	metric.GaugeFunc(reg, "orrery_cluster_write_path_stuck", "1 while a stage of this node's write path makes no progress.",
		func() float64 { return boolToFloat(n.lifecycle.stallCause() != "") })
	metric.GaugeFunc(reg, "orrery_cluster_disk_slow",
		"1 while most of this node's recent writes to the Raft log take 250 ms or more.",
		func() float64 { return boolToFloat(n.logStore.DiskSpeed().Slow) })
	metric.GaugeFunc(reg, "orrery_cluster_conflicts",
		"Misconfigured nodes seen in the last two minutes. Such a node has this cluster's key but belongs to another cluster, has a duplicate ID, or is unknown to the leader.",
		func() float64 { return float64(len(n.cfg.Conflicts.List())) })
	metric.CounterFunc(reg, "orrery_cluster_resyncs_total",
		"Times that this node diverged from the majority and resynchronized. The count survives restarts.",
		func() float64 {
			count, _ := n.logStore.Uint64OrZero(logstore.KeyResyncCount) // if the store is closed, the read fails and the count is 0
			return float64(count)
		})
	metric.GaugeFunc(reg, "orrery_cluster_queued_items", "Commands waiting in the proposer's queue.",
		func() float64 { return float64(n.proposer.Stats().QueuedItems) })
	metric.GaugeFunc(reg, "orrery_cluster_log_file_bytes",
		"Size of the Raft log file. The file never shrinks; space freed by compaction is reused.",
		func() float64 { return float64(logstore.FileSize(n.cfg.LogDir)) })
	metric.GaugeFunc(reg, "orrery_cluster_log_retained_bytes",
		"Size of the old log entries that are kept for an unreachable or lagging node, or for the continuous backup.",
		func() float64 { return float64(n.logStore.RetainedBytes()) })
	metric.GaugeFunc(reg, "orrery_cluster_is_leader", "1 while this node is the leader.",
		func() float64 { return boolToFloat(n.IsLeader()) })
	metric.GaugeFunc(reg, "orrery_cluster_applied_index", "Index of the latest applied log entry.",
		func() float64 {
			applied, _ := n.cfg.Machine.AppliedPosition()
			return float64(applied)
		})
	return m
}

func boolToFloat(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
