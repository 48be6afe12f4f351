package httpapi

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
)

// watchPath is the only path that pages on other origins may request. That is safe because a
// request for it has no principal: its cookies, its headers and its address grant nothing.
const watchPath = "/v1/watch"

func isWatch(r *http.Request) bool {
	return r.URL.Path == watchPath && slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions}, r.Method)
}

// serveWatch answers a CORS preflight, or passes the request to its route.
func (a *API) serveWatch(x *rest.Exchange) {
	connlimit.MarkAnonymous(x.Request)
	h := x.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Connection", "close") // otherwise, one token could hold any number of idle connections
	if x.Request.Method != http.MethodOptions {
		a.mux.ServeHTTP(x, x.Request)
		if rc := http.NewResponseController(x.ResponseWriter); x.Request.ProtoMajor > 1 {
			defer limitHTTP2WriteTime(rc)() // as in serveAnonymous, whose limit would end a stream
			_ = rc.Flush()
		}
		return
	}
	h.Set("Access-Control-Allow-Headers", "Last-Event-ID, *")
	h.Set("Access-Control-Max-Age", "7200")
	x.WriteHeader(http.StatusNoContent)
}

// askToReconnect answers a temporary error with an empty stream, because an EventSource gives up
// after any status other than 200. It returns false for other errors.
func askToReconnect(x *rest.Exchange, err error) bool {
	p, known := rest.ProblemFromError(err)
	temporary := known && (p.Status == http.StatusTooManyRequests || p.Status >= http.StatusInternalServerError)
	if !temporary || x.Status != 0 {
		return false
	}
	x.Header().Set("Content-Type", rest.MediaSSE)
	x.Header().Set("Cache-Control", "no-store")
	_, _ = fmt.Fprintf(x, ": %s\nretry: %d\n\n", p.Code, 1000+rand.N(2000)) //nolint:gosec // the delay only spreads out the clients
	return true
}
