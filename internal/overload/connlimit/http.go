package connlimit

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

type connContextKey struct{}

// ConfigureServer prepares srv to serve a Listener, with or without TLS. It sets the connection hooks
// and the limits that bound the memory of a connection.
func ConfigureServer(srv *http.Server) {
	srv.MaxHeaderBytes = 64 << 10
	srv.DisableGeneralOptionsHandler = true // net/http's handler for "OPTIONS *" reads bodies without a deadline
	srv.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams: 128,
		// Keep frames small, because a frame's buffer is allocated before its payload arrives.
		MaxReadFrameSize:              16 << 10,
		MaxReceiveBufferPerConnection: 1 << 20,
	}

	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connContextKey{}, unwrapConn(c))
	}
	srv.ConnState = onConnState
}

func unwrapConn(netConn net.Conn) *conn {
	if secure, ok := netConn.(*tls.Conn); ok {
		netConn = secure.NetConn()
	}
	c, _ := netConn.(*conn)
	return c
}

// onConnState tracks when the requests of an anonymous or guest connection start and end:
//   - A guest connection that falls idle becomes anonymous again.
//   - An HTTP/2 connection counts as heavy while it has open streams.
//   - An HTTP/1 connection starts to count its input afresh after each request.
//
// This cannot be done in a handler. net/http responds to malformed HTTP/2 requests without calling one,
// and a client can keep those streams open by stalling the responses.
func onConnState(netConn net.Conn, state http.ConnState) {
	c := unwrapConn(netConn)
	if c == nil || state == http.StateNew {
		return
	}
	if c.authenticated.Load() && !c.guest.Load() {
		return
	}

	tlsConn, _ := netConn.(*tls.Conn)
	isHTTP2 := tlsConn != nil && tlsConn.ConnectionState().NegotiatedProtocol == "h2"

	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()

	c.idle = state == http.StateIdle
	if c.idle && c.guest.Load() {
		c.inputBytes = 0
		l.markAnonymous(c)
	}

	switch {
	case state == http.StateActive && isHTTP2:
		l.markHeavy(c)
		if c.closed {
			// The connection was closed, but the server would still open streams for the requests that it has
			// buffered. Panicking stops that, and net/http recovers on the connection's goroutine.
			panic(http.ErrAbortHandler)
		}
	case state == http.StateActive:
		c.servingHTTP1 = true
	case !isHTTP2: // the HTTP/1 request has ended
		c.servingHTTP1 = false
		c.inputBytes = 0
		c.responded.Store(false)
	}

	if state == http.StateIdle && c.inputBytes <= heavyInputBytes {
		delete(l.heavy, c)
		l.capacityChanged.Broadcast()
	}
}

// MarkAuthenticated records that r has valid credentials, so that its connection cannot be evicted.
// It returns false if the limit on authenticated connections has been reached. The handler must then
// close the connection. If r did not arrive through a Listener, MarkAuthenticated returns true.
func MarkAuthenticated(r *http.Request, admin bool) bool {
	const isGuest = false
	return markAuthenticated(r, isGuest, func(cfg Config) int {
		if admin {
			return cfg.MaxAuthenticatedConns
		}
		return cfg.MaxAuthenticatedConns - cfg.AdminConns
	})
}

// MarkGuest is like MarkAuthenticated, but leaves the last quarter of the connections to others.
// The connection becomes anonymous again when it is idle, so that one guest cannot fill the limit.
func MarkGuest(r *http.Request) bool {
	const isGuest = true
	return markAuthenticated(r, isGuest, func(cfg Config) int { return cfg.MaxAuthenticatedConns * 3 / 4 })
}

// markAuthenticated moves r's connection to the authenticated ones, unless their number has reached limit.
func markAuthenticated(r *http.Request, isGuest bool, limit func(Config) int) bool {
	c := connOf(r)
	if c == nil || c.authenticated.Load() {
		return true
	}

	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()

	// While this call waited for the lock, the connection may have been closed, or authenticated by another HTTP/2 request.
	if c.closed || c.authenticated.Load() {
		return true
	}
	// If an HTTP/2 connection is idle during a request, the client has already reset the stream. A guest becomes
	// anonymous again only when its connection falls idle, so this one would keep its place.
	if isGuest && c.idle && r.ProtoMajor > 1 {
		return false
	}
	if l.authenticatedConns >= limit(l.cfg) {
		return false
	}

	l.remove(c)
	l.authenticatedConns++
	l.lastAuthenticatedAt = time.Now()
	c.guest.Store(isGuest)
	c.authenticated.Store(true)
	limitUnsent(c.Conn, 0) // restore the system's default
	return true
}

// CountRejection increments Stats.RejectedConns for the Listener that accepted r's connection.
func CountRejection(r *http.Request) {
	if c := connOf(r); c != nil {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.rejected++
	}
}

// MarkAnonymous records that r has no valid credentials. An HTTP/1 connection becomes anonymous again,
// because a proxy reuses connections for other clients.
func MarkAnonymous(r *http.Request) {
	if c := connOf(r); c != nil && r.ProtoMajor == 1 && c.authenticated.Load() {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.servingHTTP1 = true
		c.listener.markAnonymous(c)
	}
}

// connOf returns the connection of r, or nil if r did not arrive through a Listener.
func connOf(r *http.Request) *conn {
	c, _ := r.Context().Value(connContextKey{}).(*conn)
	return c
}
