package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/prometheus/client_golang/prometheus"
)

// connectionRoom is what a connection that does nothing needs, in bytes.
const connectionRoom = 32 << 10

// Limits on connections that are being rejected with a 503 response.
const (
	// maxRejecting is the number of concurrent rejections. Further connections wait in the
	// kernel's accept queue.
	maxRejecting = 64
	// rejectTimeout is how long a rejection waits for the request, and for each MiB of its body.
	rejectTimeout = time.Second
	// maxRejectedMiB is how much of a rejected request is read and discarded.
	maxRejectedMiB = 16
)

// refusedBody is what a connection too many is told.
const refusedBody = `{"type":"urn:orrery:problem:too_many_connections","title":"Service Unavailable","status":503,"detail":"this node has as many connections as it takes","code":"too_many_connections","hint":"try again in a second, or use another node; --max-connections is how many it takes"}` + "\n"

// limitConnections applies the limits on all connections, including those of agents, and on
// unauthenticated traffic. secure is used to send rejections; nil means plain HTTP.
func limitConnections(inner net.Listener, cfg connlimit.Config, secure *tls.Config, r prometheus.Registerer) *connlimit.Listener {
	rejecting := make(chan struct{}, maxRejecting)
	cfg.Reject = func(conn net.Conn) {
		// Wait for a slot. After a bare reset, a client cannot tell whether its request ran.
		rejecting <- struct{}{}
		go func() {
			defer func() { <-rejecting }()
			if secure != nil {
				conn = tls.Server(conn, secure)
			}
			refuseConnection(conn)
		}()
	}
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

// refuseConnection responds with 503 and closes conn. It reads the request first and discards the
// body afterwards, because closing a socket with unread input resets it and loses the response.
func refuseConnection(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(rejectTimeout))
	_, _ = conn.Read(make([]byte, 4096))
	_, err := fmt.Fprintf(conn, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/problem+json\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s",
		len(refusedBody), refusedBody)
	if err == nil {
		err = closeWrite(conn)
	}
	for i := 0; err == nil && i < maxRejectedMiB; i++ {
		_ = conn.SetDeadline(time.Now().Add(rejectTimeout))
		_, err = io.CopyN(io.Discard, conn, mib)
	}
}

// closeWrite says to the other side that nothing more is written.
func closeWrite(conn net.Conn) error {
	if c, ok := conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return errors.ErrUnsupported
}
