package server

import (
	"net"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/prometheus/client_golang/prometheus"
)

// idleConnectionBytes is what a connection that does nothing needs, in bytes.
const idleConnectionBytes = 32 << 10

// limitConnections applies the limits on all connections, including those of agents, and on
// unauthenticated traffic.
func limitConnections(inner net.Listener, cfg connlimit.Config, r prometheus.Registerer) *connlimit.Listener {
	l := connlimit.NewListener(inner, cfg)
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "orrery_server_connections", Help: "Open connections of clients and agents.",
		}, func() float64 { return float64(l.Stats().Open) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "orrery_server_connections_refused_total", Help: "Connections refused because there were too many.",
		}, func() float64 { return float64(l.Stats().Rejected) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "orrery_server_unauthenticated_connections", Help: "Open connections that have not authenticated.",
		}, func() float64 { return float64(l.Stats().Anonymous) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "orrery_server_unauthenticated_bytes", Help: "Estimated memory held by unauthenticated input, requests and socket buffers.",
		}, func() float64 { return float64(l.Stats().Bytes) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "orrery_server_connections_evicted_total", Help: "Unauthenticated connections closed to make room for others.",
		}, func() float64 { return float64(l.Stats().Evicted) }),
	)
	return l
}

// newHTTPServer returns a server for a connlimit.Listener, with a read deadline on every request.
func newHTTPServer(handler http.Handler) *http.Server {
	srv := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       httpapi.BodyTimeout,
		IdleTimeout:       2 * time.Minute,
	}
	connlimit.Configure(srv)
	return srv
}
