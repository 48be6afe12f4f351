package httpapi

import (
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/traceparent"
)

// router is an http.ServeMux that records its patterns.
type router struct {
	mux      http.ServeMux
	patterns []string
}

func (ro *router) HandleFunc(pattern string, handler http.HandlerFunc) {
	ro.patterns = append(ro.patterns, pattern)
	ro.mux.Handle(pattern, handler)
}

func (ro *router) Handler(r *http.Request) (http.Handler, string) { return ro.mux.Handler(r) }

func (ro *router) ServeHTTP(w http.ResponseWriter, r *http.Request) { ro.mux.ServeHTTP(w, r) }

// Patterns maps every http.ServeMux pattern that the API serves to its operation ID. The ID is "" for
// a pattern that is not in the OpenAPI document, such as the dashboard's.
func (a *API) Patterns() map[string]string {
	operations := map[string]string{}
	for _, pattern := range a.mux.patterns {
		operations[pattern] = ""
	}
	for i := range a.routes {
		operations[a.routes[i].MuxPattern()] = a.routes[i].OperationID
	}
	return operations
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	start := time.Now()
	response := a.restServer.NewResponse(rw)
	response.Audit.Request = r
	response.Traceparent = traceparent.Sanitize(r.Header.Get(traceparent.Header))
	defer response.Memory.Release()
	defer a.auditRequest(response, r)
	a.metrics.requestsInFlight.Inc()
	defer a.metrics.requestsInFlight.Dec()
	defer func() {
		if v := recover(); v != nil {
			a.handlePanic(response, r, v)
		}
		took := time.Since(start)
		a.metrics.observeRequest(r.Pattern, response, took)
		if ctx := r.Context(); a.log.Enabled(ctx, slog.LevelDebug) {
			a.log.DebugContext(ctx, "request served", rest.MethodAttr(r.Method), rest.URLPathAttr(r.URL.Path), statusAttr(response.Status), obs.Elapsed(took), tokenNameAttr(response.Principal), traceparent.LogAttr(response.Traceparent))
		}
	}()
	response.Header().Set("X-Content-Type-Options", "nosniff")
	a.identify(response, r)
	if r.ProtoMajor > 1 {
		a.http2Requests.Add(1)
		defer a.http2Requests.Add(-1)
	}
	switch {
	case r.ProtoMajor > 1 && a.hasTooManyHTTP2Requests(response):
		// Send no body, because a client can use flow control to stall it.
		response.Header().Set("Retry-After", "1")
		response.WriteHeader(http.StatusTooManyRequests)
	case response.AuthError != nil:
		a.serveAnonymous(response, r, a.mux)
	case !connlimit.MarkAuthenticated(r, !response.Principal.HasStoredIdentity()):
		a.serveOverConnLimit(response, r)
	default:
		a.mux.ServeHTTP(response, r)
	}
}

// hasTooManyHTTP2Requests applies MemoryBudget.MaxRequests. Unauthenticated requests leave a quarter of it.
func (a *API) hasTooManyHTTP2Requests(response *rest.Response) bool {
	limit := a.restServer.MemoryBudget.MaxRequests
	if response.AuthError != nil {
		limit -= limit / 4
	}
	return limit > 0 && a.http2Requests.Load() > limit
}

// handlePanic responds with status 500 after a handler has panicked. If the panic value is
// http.ErrAbortHandler, handlePanic panics again so that the HTTP server aborts the response.
func (a *API) handlePanic(response *rest.Response, r *http.Request, v any) {
	if v == http.ErrAbortHandler { //nolint:errorlint // this panic value is never wrapped
		panic(v)
	}
	response.WriteError(r, fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
	if response.IsLongRunning || response.Status != http.StatusInternalServerError {
		// The response has already started, so abort the connection to signal that it is
		// incomplete.
		panic(http.ErrAbortHandler)
	}
}

// registerRoutes adds routes to the mux. It wraps each handler in these steps:
//   - Authenticate the request, and check that the route is available on this node.
//   - Parse the query, and reject an Idempotency-Key header that the route would ignore.
//   - If the route is a read, catch up with the leader.
//   - Resolve the namespace, if the route has one, and check the route's permission.
//   - If the route returns a list, reserve memory for the response.
func (a *API) registerRoutes(routes []rest.Route) {
	for i := range routes {
		rt := &routes[i]
		names := rt.QueryParamNames()
		reserves, checkTarget := rt.ReservesListMemory(), a.targetCheckFor(rt)
		a.mux.HandleFunc(rt.MuxPattern(), func(rw http.ResponseWriter, r *http.Request) {
			response := unwrapResponseWriter(rw)
			response.Audit.Route = rt
			if err := a.authenticate(response, r, rt); err != nil {
				response.WriteError(r, err)
				return
			}
			if err := a.nodeHandler.CheckRouteAvailable(rt); err != nil {
				response.WriteError(r, err)
				return
			}
			if rt.Method == http.MethodGet {
				response.IfNoneMatch = r.Header["If-None-Match"]
			}
			q, err := rest.ParseQuery(r.URL.RawQuery, names)
			if err == nil {
				err = rt.CheckIdempotencyKey(r)
			}
			if err == nil && rt.IsRead() {
				err = a.beginRead(response, r, q, rt)
			}
			if err == nil {
				err = a.authorize(response, r, q, rt, checkTarget)
			}
			if err == nil && token.AppearsIn(r.URL.Path) {
				err = rest.BadRequest("invalid_name", "the URL contains a token instead of a name or ID; to revoke it, use `orrery token revoke` or `orrery agents join-token revoke`")
			}
			if err == nil && !rt.Namespaced && (rt.Tag == "events" || rt.Tag == "audit") {
				response.StreamNamespace = a.eventStreamNamespace(response.Principal, r)
			}
			if err == nil && reserves {
				err = response.ReserveEncodingMemory(r, rest.MaxPageBytes)
			}
			if err == nil {
				err = rt.Handle(response, r, q)
			}
			if err != nil {
				response.WriteError(r, backend.DistrustIfStale(response, err))
			}
		})
	}
}

// beginRead catches up with the leader, and authenticates the client again if that changed its token or roles.
func (a *API) beginRead(response *rest.Response, r *http.Request, q *rest.Query, rt *rest.Route) error {
	if err := a.backend.BeginRead(r.Context(), response, q); err != nil || response.CheckNotRevoked() == nil {
		return err
	}
	a.authenticator.Identify(response, r)
	return a.authenticate(response, r, rt)
}

// unmatchedRouteError returns the error for a request that matches no route: 405 if the path exists
// with another method, and 404 otherwise.
func (a *API) unmatchedRouteError(response *rest.Response, r *http.Request) error {
	// Authorize first so that the error does not reveal which routes exist to an unauthorized
	// client.
	if err := a.authenticator.Authorize(response, r, access.Authenticated); err != nil {
		return err
	}
	var allow []string
	for _, m := range []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		c := *r
		c.Method = m
		if _, pattern := a.mux.Handler(&c); pattern != "" && pattern != "/" {
			allow = append(allow, m)
		}
	}
	if len(allow) > 0 {
		return rest.MethodNotAllowed(r.Method, r.URL.Path, strings.Join(allow, ", "))
	}
	return rest.RouteNotFound(textutil.Excerpt(r.Method), r.URL.Path, a.suggestRoute(r.URL.Path))
}

// suggestRoute returns the route that is closest to a mistyped path, or "" if none is close.
func (a *API) suggestRoute(path string) string {
	path = "/" + strings.Trim(path, "/")
	var known, sameDepth []string // sameDepth holds the routes with as many segments as the path
	for i := range a.routes {
		candidate := rest.FillPathParams(a.routes[i].Path, path)
		known = append(known, candidate)
		if strings.Count(candidate, "/") == strings.Count(path, "/") {
			sameDepth = append(sameDepth, candidate)
		}
	}
	for _, candidates := range [][]string{sameDepth, known} {
		if suggestion := textutil.ClosestMatch(path, candidates); suggestion != "" {
			return suggestion
		}
	}
	// Clients often omit the /v1 prefix.
	if suggestion := textutil.ClosestMatch("/v1"+path, known); suggestion != "" {
		return suggestion
	}
	return ""
}

// unwrapResponseWriter returns the writer that ServeHTTP passed to the mux.
func unwrapResponseWriter(rw http.ResponseWriter) *rest.Response {
	r, _ := rw.(*rest.Response)
	return r
}

// tokenNameAttr returns the log attribute with the name of the request's token. The token itself is never
// logged.
func tokenNameAttr(principal access.Principal) slog.Attr {
	if principal.Name == "" {
		return slog.Attr{}
	}
	return obs.TokenName(principal.Name)
}

func statusAttr(s int) slog.Attr { return slog.Int("status", s) }
