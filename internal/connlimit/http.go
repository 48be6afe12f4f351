package connlimit

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/internal/share"
)

const (
	// maxHTTP2Streams is the number of concurrent requests on one HTTP/2 connection.
	maxHTTP2Streams = 128
	// http2StreamsChargeBytes is a flat charge for an anonymous HTTP/2 connection that has at least
	// one open stream. It is enough for the maximum number of streams.
	//
	// The charge is flat because the handler cannot count the open streams. net/http responds to
	// malformed requests without calling the handler, and a client can keep those streams open by
	// stalling the responses.
	http2StreamsChargeBytes = maxHTTP2Streams * 12 << 10
	// requestChargeBytes covers a handler's stack and buffers, and a body of up to 32 KiB.
	requestChargeBytes = 48 << 10
	// headerChargeBytes is the overhead of one parsed header value.
	headerChargeBytes = 64
)

type connContextKey struct{}

// ConfigureServer prepares srv to serve a Listener, with or without TLS. It sets the connection hooks
// and the limits that the memory estimates depend on.
func ConfigureServer(srv *http.Server) {
	srv.MaxHeaderBytes = 64 << 10
	srv.DisableGeneralOptionsHandler = true // net/http's handler for "OPTIONS *" reads bodies without charging them to the budget
	srv.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:          maxHTTP2Streams,
		MaxReadFrameSize:              16 << 10, // keep frames small, because a frame's buffer is allocated before its payload arrives
		MaxReceiveBufferPerConnection: 1 << 20,
	}
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connContextKey{}, unwrapConn(c))
	}
	srv.ConnState = onConnState
}

func unwrapConn(nc net.Conn) *conn {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	c, _ := nc.(*conn)
	return c
}

func onConnState(nc net.Conn, state http.ConnState) {
	c := unwrapConn(nc)
	if c != nil && (state == http.StateClosed || state == http.StateHijacked) {
		c.releaseClosingCharge()
		return
	}
	if c == nil || c.authenticated.Load() {
		return
	}
	secure, _ := nc.(*tls.Conn)
	streams := state == http.StateActive && secure != nil && secure.ConnectionState().NegotiatedProtocol == "h2"
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.inHandshakeOrRequest.Store(state == http.StateActive || state == http.StateIdle && !c.servingHTTP1)
	switch {
	case streams && !c.http2StreamsCharged:
		c.chargeBuffers(http2StreamsChargeBytes)
		if c.closed {
			// The connection is closed, but the server may have buffered more requests from it.
			// Panic so that the server does not open streams for those requests. net/http recovers
			// from the panic on the connection's goroutine.
			panic(http.ErrAbortHandler)
		}
		c.http2StreamsCharged = !c.authenticated.Load()
		if time.Since(c.acceptedAt) < 2*maxEvictionGrace {
			c.streamOpenedAt = time.Now()
		}
	case state == http.StateIdle && c.activeWrites.Load() == 0:
		// The connection is idle, so stop charging its buffers to the memory budget. This waits
		// until no write is in progress, because HTTP/2 frames that are queued behind a blocked
		// write still use memory.
		c.servingHTTP1 = false
		c.releaseBuffers()
	}
}

// MarkAuthenticated records that r has valid credentials. From then on, the request's connection is
// not charged to the budget and cannot be evicted.
//
// An HTTP/1 connection is charged to the tenant of its latest request, because a proxy reuses
// connections. An HTTP/2 connection stays charged to the tenant of its first request.
//
// It returns false if the limit on authenticated connections (Config.MaxAuthenticatedConns) or the
// tenant's share of it has been reached. The handler must then treat r as unauthenticated and close
// the connection. If r did not arrive through a Listener, MarkAuthenticated returns true.
func MarkAuthenticated(r *http.Request, admin bool) bool {
	tenant := share.Tenant{Admin: admin}
	c, _ := r.Context().Value(connContextKey{}).(*conn)
	if c == nil {
		return true
	}
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.closed || c.authenticated.Load() && (r.ProtoMajor > 1 || c.tenant == tenant.Name) {
		return true
	}
	l.markAnonymous(c)
	limit := int64(l.cfg.MaxAuthenticatedConns)
	if !tenant.Admin {
		limit -= int64(l.cfg.AdminConns)
	}
	if l.tenantConns.Total() >= limit || tenant.Limited && l.tenantConns.Exceeds(tenant.Name, 1, limit) {
		return false
	}
	c.tenant = tenant.Name
	l.tenantConns.Add(c.tenant, 1)
	c.authenticated.Store(true)
	c.releaseBuffers()
	c.setSocketCharge(0)
	limitUnsent(c.Conn, 0)
	delete(l.anonymousConns, c)
	l.lastAuthenticatedAt = time.Now()
	l.wakeWaiters()
	return true
}

// CountRejection increments Stats.RejectedConns for the Listener that accepted r's connection.
func CountRejection(r *http.Request) {
	if c, _ := r.Context().Value(connContextKey{}).(*conn); c != nil {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.stats.RejectedConns++
	}
}

// RequestReservation is an unauthenticated request's share of the budget. It belongs to the handler's goroutine.
type RequestReservation struct {
	conn         *conn // nil if the request did not arrive through a Listener
	chargedBytes int64
}

// ReserveRequest charges an unauthenticated request to the budget and reports whether the request
// fits. If the request does not fit, the handler should return without waiting for the client. Call
// Release in either case.
func ReserveRequest(r *http.Request) (_ *RequestReservation, ok bool) {
	c, _ := r.Context().Value(connContextKey{}).(*conn)
	req := &RequestReservation{conn: c}
	if c != nil && r.ProtoMajor == 1 {
		// Treat the connection as anonymous again until a request on it authenticates. A proxy
		// reuses connections, so the earlier credentials may have come from another client. HTTP/1
		// serves one request at a time, so no authenticated request is in progress at this point.
		c.listener.mu.Lock()
		if !c.closed {
			c.listener.markAnonymous(c)
			c.servingHTTP1 = true
			c.releaseBuffers()
		}
		c.listener.mu.Unlock()
	}
	return req, req.Grow(EstimateRequestBytes(r))
}

// EstimateRequestBytes estimates the memory, in bytes, that r uses while it is being served. The
// estimate does not include a large request body.
func EstimateRequestBytes(r *http.Request) int64 {
	size := requestChargeBytes + 2*len(r.RequestURI) + len(r.Host) + len(r.Method)
	for name, values := range r.Header {
		for _, value := range values {
			size += headerChargeBytes + len(name) + len(value)
		}
	}
	return int64(size + headerChargeBytes*len(r.Trailer))
}

// Grow charges n more bytes and reports whether they fit in the budget. Grow never waits for
// capacity. Instead, it evicts the anonymous connections that use the most memory, possibly
// including the connection of this request.
func (r *RequestReservation) Grow(n int64) bool {
	c := r.conn
	if c == nil {
		return true
	}
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	for !c.closed {
		if l.stats.ChargedBytes+n <= l.cfg.MaxAnonymousBytes {
			r.chargedBytes += n
			c.reservedRequestBytes += n
			l.stats.ChargedBytes += n
			return true
		}
		victim := l.evictionCandidate(func(other *conn) int64 {
			// Ignore http2StreamsChargeBytes when choosing a connection to evict. Every HTTP/2
			// client is charged that amount until it authenticates, so it does not indicate abuse.
			if other.http2StreamsCharged {
				return other.chargedBytes() - http2StreamsChargeBytes
			}
			return other.chargedBytes()
		})
		if victim == nil {
			break
		}
		l.evict(victim)
	}
	return false
}

// Release returns the request's share to the budget. Call it exactly once.
func (r *RequestReservation) Release() {
	c := r.conn
	if c == nil {
		return
	}
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.closed {
		return
	}
	c.reservedRequestBytes -= r.chargedBytes
	if c.servingHTTP1 {
		// An HTTP/1 server keeps the request in memory after the handler returns, until it has
		// discarded the body and sent the response. The memory is therefore not free yet, so charge
		// it to the connection.
		c.bufferChargeBytes += r.chargedBytes
		return
	}
	l.stats.ChargedBytes -= r.chargedBytes
	l.wakeWaiters()
}
