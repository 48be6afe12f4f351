package httpapi

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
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
		operations[a.routes[i].Pattern] = a.routes[i].OperationID
	}
	return operations
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	start := time.Now()
	x := a.restServer.NewExchange(rw, r)
	x.Traceparent = traceparent.Sanitize(r.Header.Get(traceparent.Header))
	defer x.Memory.Release()
	defer x.EndPage()
	defer a.auditRequest(x)

	a.metrics.requestsInFlight.Inc()
	defer a.metrics.requestsInFlight.Dec()
	defer func() {
		if v := recover(); v != nil {
			a.handlePanic(x, v)
		}
		took := time.Since(start)
		a.metrics.observeRequest(r.Pattern, x, took)
		if ctx := r.Context(); a.log.Enabled(ctx, slog.LevelDebug) {
			a.log.DebugContext(ctx, "request served",
				rest.MethodAttr(r.Method), rest.URLPathAttr(r.URL.Path), statusAttr(x.Status), obs.Elapsed(took),
				obs.Addr(r.RemoteAddr), tokenNameAttr(x.Principal), traceparent.LogAttr(x.Traceparent))
		}
	}()

	x.Header().Set("X-Content-Type-Options", "nosniff")
	if isWatch(r) && !a.readOnly { // a backup accepts no watch tokens
		a.serveWatch(x)
		return
	}

	a.identify(x)
	x.TokenGrant.AddUsers(1)
	defer x.TokenGrant.AddUsers(-1)
	if r.ProtoMajor > 1 {
		a.http2Requests.Add(1)
		defer a.http2Requests.Add(-1)
	}

	switch {
	case r.ProtoMajor > 1 && a.hasTooManyHTTP2Requests(x):
		// Send no body, because a client can use flow control to stall it.
		x.Header().Set("Retry-After", "1")
		x.WriteHeader(http.StatusTooManyRequests)
	case x.AuthError != nil:
		a.serveAnonymous(x, a.mux)
	case !connlimit.MarkAuthenticated(r, !x.Principal.HasStoredIdentity()):
		a.serveOverConnLimit(x)
	default:
		a.mux.ServeHTTP(x, r)
	}
}

// hasTooManyHTTP2Requests reports whether the requests in flight exceed MemoryBudget.MaxRequests.
// Unauthenticated requests may use only three quarters of it, so that they cannot lock out other clients.
func (a *API) hasTooManyHTTP2Requests(x *rest.Exchange) bool {
	limit := a.restServer.MemoryBudget.MaxRequests
	if x.AuthError != nil || isWatch(x.Request) {
		limit -= limit / 4
	}
	return limit > 0 && a.http2Requests.Load() > limit
}

// handlePanic responds with status 500 after a handler has panicked. If the panic value is
// http.ErrAbortHandler, handlePanic panics again so that the HTTP server aborts the response.
func (a *API) handlePanic(x *rest.Exchange, v any) {
	if v == http.ErrAbortHandler { //nolint:errorlint // this panic value is never wrapped
		panic(v)
	}
	x.WriteError(fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
	if x.IsLongRunning || x.Status != http.StatusInternalServerError {
		// The response has already started, so abort the connection to signal that it is
		// incomplete.
		panic(http.ErrAbortHandler)
	}
}

// registerRoutes adds routes to the mux.
func (a *API) registerRoutes(routes []rest.Route) {
	for i := range routes {
		rt := &routes[i]
		queryNames := rt.QueryParamNames()
		buildsPage := rt.BuildsPage()
		checkTarget := a.targetCheckFor(rt)

		a.handle(rt.Pattern, func(x *rest.Exchange) error {
			x.Route = rt
			return x.NameMissingResource(a.serveRoute(x, queryNames, checkTarget, buildsPage))
		})
	}
}

// serveRoute admits and authorizes a request, and then passes it to the handler of x.Route.
func (a *API) serveRoute(x *rest.Exchange, queryNames []string, checkTarget targetCheck, buildsPage bool) error {
	rt := x.Route
	if err := a.admit(x, queryNames); err != nil {
		return err
	}
	if err := a.authorize(x, checkTarget); err != nil {
		return err
	}

	if rt.IsRead() {
		if err := a.backend.AwaitMinIndex(x); err != nil {
			return err
		}
	}
	if rt.NamesLeader() && a.leaderURL != nil {
		if url := a.leaderURL(); url != "" {
			x.Header().Set(rest.LeaderHeader, url)
		}
	}
	if buildsPage {
		if err := x.StartPage(); err != nil {
			return err
		}
	}
	return rt.Serve(x)
}

// unmatchedRouteError returns the error for a request that matches no route: 405 if the path exists
// with another method, and 404 otherwise.
func (a *API) unmatchedRouteError(x *rest.Exchange) error {
	r := x.Request
	// Authorize first so that the error does not reveal which routes exist to an unauthorized
	// client.
	if err := a.authenticator.Authorize(x, access.Authenticated); err != nil {
		return err
	}

	var allowed []string
	for _, method := range []string{
		http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
	} {
		probe := *r
		probe.Method = method
		if _, pattern := a.mux.Handler(&probe); pattern != "" && pattern != "/" {
			allowed = append(allowed, method)
		}
	}

	if len(allowed) > 0 {
		return rest.MethodNotAllowed(r.Method, r.URL.Path, strings.Join(allowed, ", "),
			a.itemPutPath(r.Method, r.URL.Path))
	}
	return rest.RouteNotFound(textutil.Excerpt(r.Method), r.URL.Path, a.suggestRoute(r.Method, r.URL.Path))
}

// itemPutPath returns the path, such as /v1/schedules/{name}, at which PUT creates an item of a
// collection. It returns "" if there is none, or if method is not an attempt to create an item.
func (a *API) itemPutPath(method, collection string) string {
	if method != http.MethodPost && method != http.MethodPut {
		return ""
	}
	for i := range a.routes {
		rt := &a.routes[i]
		param, ok := strings.CutPrefix(rt.Path, collection+"/{")
		if ok && rt.Method == http.MethodPut && !strings.Contains(param, "/") {
			return rt.Path
		}
	}
	return ""
}

// suggestRoute returns the route that a mistyped path was meant to be, or "" if there is none.
func (a *API) suggestRoute(method, path string) string {
	path = "/" + strings.Trim(path, "/")
	return cmp.Or(a.correctPath(method, path), a.correctPath(method, "/v1"+path)) // clients often omit the prefix
}

// segmentSynonyms maps the names that other tools use for a resource to Orrery's.
var segmentSynonyms = map[string]string{
	"workers": "agents",
	"tasks":   "jobs",
	"crons":   "schedules",
	"dlq":     "dead-letters",
	"status":  "health",
}

// correctPath corrects each segment separately, because a shared prefix makes unrelated paths look
// alike. It returns "" if a segment has no correction.
func (a *API) correctPath(method, path string) string {
	var routes [][]string
	depth := strings.Count(path, "/")
	for i := range a.routes {
		if pattern := a.routes[i].Path; a.routes[i].Method == method && strings.Count(pattern, "/") == depth {
			routes = append(routes, strings.Split(rest.FillPathParams(pattern, path), "/"))
		}
	}

	for i := 1; i <= depth && len(routes) > 0; i++ {
		var known []string
		for _, route := range routes {
			known = append(known, route[i])
		}
		typed := strings.Split(path, "/")[i]
		if !slices.Contains(known, typed) {
			typed = textutil.ClosestMatch(cmp.Or(segmentSynonyms[typed], typed), known)
		}
		routes = slices.DeleteFunc(routes, func(route []string) bool { return typed == "" || route[i] != typed })
	}

	if len(routes) == 0 {
		return ""
	}
	return strings.Join(routes[0], "/")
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

// handle registers a function that serves a request or returns its error.
func (a *API) handle(pattern string, serve func(*rest.Exchange) error) {
	a.mux.HandleFunc(pattern, func(rw http.ResponseWriter, _ *http.Request) {
		x, _ := rw.(*rest.Exchange) // ServeHTTP passed it to the mux
		stopKeepAlive := x.KeepAliveIfPreferred()
		defer stopKeepAlive()

		err := serve(x)
		if err == nil {
			return
		}

		err = backend.DistrustIfStale(x, err)
		if isWatch(x.Request) && askToReconnect(x, err) {
			return
		}
		x.WriteError(err)
	})
}

// handlePublic registers a page that needs no token and is not an operation of the API.
func (a *API) handlePublic(pattern, auditAction string, serve func(*rest.Exchange) error) {
	a.handle(pattern, func(x *rest.Exchange) error {
		x.Audit.Action = auditAction
		if err := a.authenticator.Authorize(x, access.Public); err != nil {
			return err
		}
		return serve(x)
	})
}

// admit authenticates a request, checks that this node can serve it and parses its query. For a read, it
// then catches up with the leader, and authenticates the client again if that changed its token or roles.
func (a *API) admit(x *rest.Exchange, queryNames []string) (err error) {
	rt := x.Route
	if a.readOnly && needsLiveCluster(rt) {
		return errReadOnly
	}
	if err := cmp.Or(a.authenticate(x), a.nodeHandler.CheckRouteAvailable(rt)); err != nil {
		return err
	}

	if raw := x.Request.URL.RawQuery; raw != "" {
		x.Query, err = rest.ParseQuery(raw, queryNames)
		if err != nil {
			return err
		}
	}

	if err := rt.CheckIdempotencyKey(x.Request); err != nil {
		return err
	}
	if !rt.IsRead() {
		return nil
	}

	if rt.Tag == "events" || rt.Tag == "audit" {
		x.StreamNamespace = a.eventStreamNamespace(x.Principal, x.Request)
	}
	if err := a.backend.BeginRead(x); err != nil {
		return err
	}
	if x.CheckNotRevoked() == nil {
		return nil
	}

	// The token or its roles changed while this node was catching up.
	a.authenticator.Identify(x)
	return a.authenticate(x)
}

// parsePath is like x.ParsePath, but also rejects a token, which an error message could repeat.
func parsePath(x *rest.Exchange) error {
	if token.AppearsIn(x.Request.URL.Path) {
		return rest.BadRequest("invalid_name", "the URL contains a token instead of a name or ID; to revoke it, use its ID, `orrery token revoke` or `orrery agent join-token revoke`")
	}
	return x.ParsePath()
}
