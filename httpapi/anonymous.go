package httpapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
)

// errTooManyConnections rejects a request whose connection was accepted while the node was already
// at its connection limit.
var errTooManyConnections = job.Errorf(job.Unavailable, "too_many_connections", "this node has reached its connection limit").
	WithHint("retry in a second or use another node; the limit depends on --max-connections and the node's open file limit")

// serveOverConnLimit handles an authenticated request on a connection that exceeds the connection
// limit. It serves health checks and metrics, rejects all other requests, and closes the
// connection.
func (a *API) serveOverConnLimit(x *rest.Exchange) {
	x.Header().Set("Connection", "close")
	switch x.Request.URL.Path {
	case "/healthz", "/readyz", "/metrics":
		a.serveAnonymous(x, a.mux)
	default:
		connlimit.CountRejection(x.Request)
		a.serveAnonymous(x, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			x.WriteError(errTooManyConnections)
		}))
	}
}

// serveAnonymous serves a request that has no valid credentials. It limits the time for reading the
// body and for writing the response, so that a slow client cannot hold memory indefinitely.
func (a *API) serveAnonymous(x *rest.Exchange, handler http.Handler) {
	r := x.Request
	connlimit.MarkAnonymous(r)

	rc := http.NewResponseController(x.ResponseWriter)
	if r.ProtoMajor == 1 {
		_ = rc.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
	} else {
		stopTimer := limitHTTP2WriteTime(rc)
		defer stopTimer()
	}

	// Do not set a read deadline on an HTTP/1 request that has no body. For such a request, the
	// server is already reading from the connection to detect a disconnect. A deadline would make
	// that read fail, and the server would then cancel the request.
	if r.ContentLength != 0 || r.ProtoMajor > 1 {
		_ = rc.SetReadDeadline(time.Now().Add(rest.AnonymousBodyTimeout))
	}

	handler.ServeHTTP(x, r)
	if r.ProtoMajor > 1 {
		// Flush while the time limit applies, because a client can use flow control to stall the response.
		_ = rc.Flush()
	}
}

// limitHTTP2WriteTime makes writes to an HTTP/2 stream fail after rest.ResponseTimeout. Call the
// returned function to cancel the limit.
//
// The limit is a timer, not a write deadline. A deadline would keep the stream in memory until the
// deadline expired, even if the stream had already been reset.
func limitHTTP2WriteTime(rc *http.ResponseController) (stop func()) {
	expired := make(chan struct{})
	timer := time.AfterFunc(rest.ResponseTimeout, func() {
		defer close(expired)
		_ = rc.SetWriteDeadline(time.Unix(1, 0))
	})
	return func() {
		if !timer.Stop() {
			<-expired
		}
	}
}
