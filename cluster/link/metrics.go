package link

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

type metrics struct{ framesOut, bytesOut, droppedSends prometheus.Counter }

func newMetrics(reg prometheus.Registerer) *metrics {
	return &metrics{
		framesOut: metric.Counter(reg, "orrery_link_sent_frames_total",
			"Frames sent to other nodes."),
		bytesOut: metric.Counter(reg, "orrery_link_sent_bytes_total",
			"Bytes sent to other nodes, not counting Raft and gossip."),
		droppedSends: metric.Counter(reg, "orrery_link_sends_dropped_total",
			"One-way messages dropped because there was no connection, the queue was full or the message was too large."),
	}
}
