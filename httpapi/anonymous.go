package httpapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/connlimit"
)

// errTooManyAnonymousRequests rejects a request when unauthenticated requests have used up their shared budget.
var errTooManyAnonymousRequests = job.Errorf(job.Overloaded, "memory_full", "this node has too many unauthenticated requests in flight").
	WithHint("retry in a second, or send a token")

// errTooManyConnections rejects a request on a connection above the node's limit.
var errTooManyConnections = job.Errorf(job.Unavailable, "too_many_connections", "this node has reached its connection limit").
	WithHint("retry in a second, or use another node; --max-connections and the node's limit on open files set the limit")

// serveOverConnLimit serves an authenticated request for whose connection there is no slot. It answers
// health checks and metrics, rejects everything else, and closes the connection.
func (a *API) serveOverConnLimit(response *rest.Response, r *http.Request) {
	response.Header().Set("Connection", "close")
	switch r.URL.Path {
	case "/healthz", "/readyz", "/metrics":
		a.serveAnonymous(response, r, a.mux)
	default:
		connlimit.CountRejection(r)
		a.serveAnonymous(response, r, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			response.WriteError(r, errTooManyConnections)
		}))
	}
}

// serveAnonymous serves a request without valid credentials, within the budget that all such
// requests share and with deadlines in both directions.
func (a *API) serveAnonymous(response *rest.Response, r *http.Request, handler http.Handler) {
	share, ok := connlimit.ReserveRequest(r)
	defer share.Release()
	response.AnonymousBudget = share
	rc := http.NewResponseController(response.ResponseWriter)
	if r.ProtoMajor == 1 {
		_ = rc.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
	} else {
		defer limitHTTP2WriteTime(rc)()
	}
	// Without a body, an HTTP/1 server is already reading to detect a disconnect, and a
	// deadline would cancel the request.
	if r.ContentLength != 0 || r.ProtoMajor > 1 {
		_ = rc.SetReadDeadline(time.Now().Add(rest.AnonymousBodyTimeout))
	}
	if !ok {
		response.BodyFullyRead = true // do not drain the body, since that would hold memory outside the budget
		response.WriteError(r, errTooManyAnonymousRequests)
		return
	}
	handler.ServeHTTP(response, r)
	if r.ProtoMajor > 1 {
		// The client can stall the response with flow control. Keep the request charged until then.
		_ = rc.Flush()
	}
}

// limitHTTP2WriteTime fails the writes of an HTTP/2 stream after rest.ResponseTimeout, unless stop is called first.
// Setting a future deadline instead would keep a stream that was already reset in memory until then.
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
