package port

import (
	"github.com/orrery-io/orrery/internal/metric"
	"github.com/prometheus/client_golang/prometheus"
)

// Values of the reason label of orrery_port_rejected_total.
const (
	reasonNoTLS           = "no_tls"    // not TLS, or malformed TLS
	reasonWrongKey        = "wrong_key" // certificate issued with another cluster key
	reasonNoCertificate   = "no_certificate"
	reasonUnknownProtocol = "protocol" // missing or unsupported ALPN protocol
	reasonBadHello        = "hello"    // the hello is malformed or does not match the certificate
	reasonForeignCluster  = rejectForeignCluster
	reasonWrongNode       = rejectWrongNode // the dialer wants another node
	reasonTimeout         = "timeout"
	reasonClosedByPeer    = "closed"  // closed by the peer during the handshake
	reasonEvicted         = "evicted" // evicted by handshakeLimiter
	reasonBusy            = rejectBusy
	reasonStopping        = rejectStopping

	reasonIncompatible = "incompatible_version" // a different NodeProtocol
)

var rejectReasons = []string{
	reasonNoTLS, reasonWrongKey, reasonNoCertificate, reasonUnknownProtocol, reasonBadHello,
	reasonForeignCluster, reasonWrongNode, reasonTimeout, reasonClosedByPeer, reasonEvicted, reasonBusy, reasonStopping, reasonIncompatible,
}

type metrics struct {
	acceptedConns *prometheus.CounterVec
	rejectedConns *prometheus.CounterVec
	dials         *prometheus.CounterVec
	revokedConns  prometheus.Counter
}

func newMetrics(p *Port, reg prometheus.Registerer) *metrics {
	m := &metrics{
		acceptedConns: metric.CounterVec(reg, "orrery_port_accepted_total", "Connections accepted from other nodes, by protocol.", []string{"protocol"}),
		rejectedConns: metric.CounterVec(reg, "orrery_port_rejected_total", "Connections to the cluster port that were rejected, by reason.", []string{"reason"}),
		dials:         metric.CounterVec(reg, "orrery_port_dials_total", "Attempts to connect to other nodes, by outcome.", []string{"outcome"}),
		revokedConns: metric.Counter(reg, "orrery_port_dropped_total",
			"Connections closed because their cluster key was removed."),
	}
	for _, r := range rejectReasons {
		m.rejectedConns.WithLabelValues(r)
	}
	metric.GaugeFunc(reg, "orrery_port_open_connections", "Open connections between this node and other nodes, in both directions.",
		func() float64 { return float64(p.connCount()) })
	metric.GaugeFunc(reg, "orrery_port_handshakes", "Connections to the cluster port that have not authenticated yet.",
		func() float64 { return float64(p.handshakeLimiter.unauthenticatedCount()) })
	return m
}
