package featuretest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestAuthChecksHost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t)
		for _, host := range []string{
			"127.0.0.1", "127.0.0.1:7700", "127.9.9.9:80", "localhost", "LOCALHOST:7700", "dev.localhost:1", "localhost.", "[::1]:7700", "[::1]",
			"[::ffff:127.0.0.1]:7700",
		} {
			r := a.get("/v1/queues", "Host", host)
			if r.status != 200 {
				t.Errorf("host %q was rejected: %s", host, r.body)
			}
		}
		for _, host := range []string{
			"evil.example", "evil.example:7700", "127.0.0.1.evil.example", "localhost.evil.example", "evillocalhost", "192.168.1.7:7700", "[fe80::1]:7700", "", "0.0.0.0", "2130706433",
		} {
			for _, path := range []string{"/v1/queues", "/healthz", "/docs", "/nowhere", "/metrics"} {
				r := a.get(path, "Host", host)
				if r.status != 403 {
					t.Errorf("host %q, path %s: got status %d, want 403", host, path, r.status)
					continue
				}
				r.wantProblem(403, "host_not_allowed")
			}
		}
		// If the API requires a token, it accepts any Host header.
		a = newTestAPI(t, func(c *httpapi.Config) { c.Tokens = tokenset.New(token.Token{Name: "ci", Secret: "secret"}) })
		a.get("/v1/queues", "Host", "cluster.example", "Authorization", "Bearer secret").wantStatus(200)
	})
}

// TestCommandsRecordTokenName checks that every command records the name of the request's token as
// its actor.
func TestCommandsRecordTokenName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Tokens = tokenset.New(token.Token{Name: "ci", Secret: "secret"}) })
		with := []string{"Authorization", "Bearer secret"}
		clear(a.node.itemCountByActor) // ignore the setup commands
		a.post("/v1/jobs", `{"type":"echo"}`, with...).wantStatus(201)
		for _, query := range []string{"", "?atomic=true"} {
			a.post("/v1/jobs/batch"+query, `[{"type":"echo"},{"type":"echo"}]`, with...)
		}
		a.post("/v1/jobs/1/cancel", "", with...).wantStatus(200)
		a.post("/v1/queues/q/pause", "", with...).wantStatus(200)
		a.post("/v1/jobs", `{"type":"echo","queue":"q"}`, with...).wantStatus(201)
		if r := a.get("/v1/queues/q", with...).wantStatus(200); !strings.Contains(string(r.body), `"paused_by":"file:ci"`) {
			t.Errorf("got queue %s, want it paused by ci", r.body)
		}
		settings, _ := a.patch("/v1/settings", `{"max_lost":2}`, with...).wantStatus(200).decodeSettingsAndFind("max_lost")
		if settings.UpdatedBy != "file:ci" {
			t.Errorf("settings %+v", settings)
		}
		a.node.mu.Lock()
		defer a.node.mu.Unlock()
		if len(a.node.itemCountByActor) != 1 || a.node.itemCountByActor["file:ci"] < 6 {
			t.Errorf("got commands by actor %v, want all from ci", a.node.itemCountByActor)
		}
		if q, err := a.node.machine.Queue("q"); err != nil || q.PausedBy != "file:ci" {
			t.Errorf("got queue %+v, %v; want it paused by ci", q, err)
		}
	})
}

func TestRouteWithoutPermissionDeniesEveryRequest(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.Internals().RegisterRoutes([]rest.Route{{Pattern: "GET /forgotten", Handler: rest.Raw(func(*rest.Exchange) error { return nil })}})
		a.get("/forgotten").wantProblem(403, "permission_denied")
	})
}

func TestAuthRejectsCrossOrigin(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const good = `{"type":"echo"}`
		rejected := [][]string{
			{"Sec-Fetch-Site", "cross-site"},
			{"Sec-Fetch-Site", "same-site"},
			{"Origin", "https://evil.example"},
			{"Origin", "http://127.0.0.1:9999"},
			{"Origin", "null"},
		}
		for _, headers := range rejected {
			a.post("/v1/jobs", good, headers...).wantProblem(403, "cross_origin")
			a.post("/v1/queues/default/pause", "", headers...).wantProblem(403, "cross_origin")
			// A WebSocket upgrade uses GET but has side effects.
			a.get(wire.ConnectPath, headers...).wantProblem(403, "cross_origin")
			// Cross-origin requests for lists and streams are rejected even though they only read data,
			// because they are expensive to serve. The exception is a browser navigation, such as
			// following a link.
			a.get("/v1/jobs", headers...).wantProblem(403, "cross_origin")
			a.get("/v1/events", headers...).wantProblem(403, "cross_origin")
			a.get("/metrics", headers...).wantProblem(403, "cross_origin")
			navigate := func(dest string, more ...string) []string {
				return append(append([]string{"Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", dest}, more...), headers...)
			}
			a.get("/v1/queues", navigate("document")...).wantStatus(200)
			a.get("/v1/queues", navigate("document", "Sec-Purpose", "prefetch")...).wantProblem(403, "cross_origin")
			for _, dest := range []string{"iframe", "frame", "embed", "object", "fencedframe", ""} {
				a.get("/v1/queues", navigate(dest)...).wantProblem(403, "cross_origin")
			}
			a.get("/healthz", headers...).wantStatus(200)
			// A browser sends a text/plain request without a CORS preflight, so the API itself must
			// reject it.
			a.post("/v1/jobs", good, append([]string{"Content-Type", "text/plain"}, headers...)...).wantProblem(403, "cross_origin")
		}
		if n := a.node.proposedCount(); n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
		for _, headers := range [][]string{{"Sec-Fetch-Site", "same-origin"}, {"Sec-Fetch-Site", "none"}, {"Origin", "http://127.0.0.1:7700"}, {}} {
			a.post("/v1/jobs", good, headers...).wantStatus(201)
		}
	})
}

func TestAuthChecksToken(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Tokens = tokenset.New(token.Token{Name: "ci", Secret: "secret"}) })
		tests := []struct{ name, header, code string }{
			{"none", "", "missing_token"},
			{"basic", "Basic c2VjcmV0", "missing_token"},
			{"scheme only", "Bearer", "missing_token"},
			{"empty", "Bearer ", "missing_token"},
			{"wrong", "Bearer secre", "invalid_token"},
			{"longer", "Bearer secret2", "invalid_token"},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			for _, path := range []string{"/v1/jobs", "/v1/cluster", "/metrics", "/nowhere", wire.ConnectPath} {
				r := a.get(path, "Authorization", tt.header)
				r.wantProblem(401, tt.code)
				if got := r.header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "Bearer") {
					t.Errorf("got WWW-Authenticate %q, want Bearer", got)
				}
			}
		}
		for _, path := range []string{"/healthz", "/readyz", "/docs", "/openapi.json"} {
			a.get(path).wantStatus(200)
		}
		for _, header := range []string{"Bearer secret", "bearer secret", "Bearer  secret"} {
			a.get("/v1/jobs", "Authorization", header).wantStatus(200)
		}
		a.post("/v1/jobs", `{"type":"echo"}`, "Sec-Fetch-Site", "cross-site", "Authorization", "Bearer secret").wantProblem(403, "cross_origin")
	})
}

func TestInternalErrorsAreHidden(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var log strings.Builder
		a := newTestAPI(t, func(c *httpapi.Config) { c.Log = newTextLogger(&log) })
		for _, err := range []error{
			errors.New("disk /var/secret is full"),
			fmt.Errorf("wrapped: %w", errors.New("/var/secret")),
			&job.Error{Kind: job.Internal, Code: "x", Message: "/var/secret"},
		} {
			log.Reset()
			a.node.failProposals(err)
			r := a.post("/v1/jobs", `{"type":"echo"}`)
			p := r.wantProblem(500, "internal")
			if strings.Contains(string(r.body), "secret") {
				t.Errorf("the response leaks the internal error: %s", r.body)
			}
			if p.Reference == "" || !strings.Contains(log.String(), p.Reference) || !strings.Contains(log.String(), "/var/secret") {
				t.Errorf("want the reference %q and the cause in the log, got: %s", p.Reference, log.String())
			}
		}
	})
}

func TestPanicReturns500(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var log strings.Builder
		a := newTestAPI(t, func(c *httpapi.Config) { c.Log = newTextLogger(&log) })
		a.Internals().RegisterRoutes([]rest.Route{{Pattern: "GET /boom", Permission: access.Public, Handler: rest.Raw(func(*rest.Exchange) error { panic("secret") })}})
		r := a.get("/boom")
		r.wantProblem(500, "internal")
		if strings.Contains(string(r.body), "secret") || !strings.Contains(log.String(), "secret") {
			t.Errorf("want the panic value only in the log, got response %s and log %s", r.body, log.String())
		}
		// If a handler panics after it has started to write its response, the server aborts the
		// connection. Otherwise, the client could mistake the partial response for a complete one.
		a.Internals().RegisterRoutes([]rest.Route{{Pattern: "GET /half", Permission: access.Public, Handler: rest.Raw(func(response *rest.Exchange) error {
			_, _ = response.Write([]byte("{"))
			panic("later")
		})}})
		defer func() {
			if v := recover(); v != http.ErrAbortHandler { //nolint:errorlint // a panic's value
				t.Errorf("got panic %v, want http.ErrAbortHandler", v)
			}
		}()
		a.get("/half")
	})
}

func TestMetrics(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.post("/v1/jobs", `{"type":"echo"}`).wantStatus(201)
		a.post("/v1/jobs", `{`).wantStatus(400)
		a.get("/v1/jobs/7").wantStatus(404)
		a.get("/some/scanner/path")
		text := string(a.get("/metrics").wantStatus(200).body)
		for _, line := range []string{
			`orrery_httpapi_requests_total{route="POST /v1/jobs",status="201"} 1`,
			`orrery_httpapi_requests_total{route="POST /v1/jobs",status="400"} 1`,
			`orrery_httpapi_requests_total{route="GET /v1/jobs/{id}",status="404"} 1`,
			`orrery_httpapi_requests_total{route="none",status="404"} 1`,
			`orrery_httpapi_request_duration_seconds_count{route="POST /v1/jobs"} 2`,
		} {
			if !strings.Contains(text, line+"\n") {
				t.Errorf("%s is missing from the metrics:\n%s", line, text)
			}
		}
	})
}

func TestHealth(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		var h api.Health
		a.get("/healthz").wantStatus(200).decode(&h)
		if h.Status != "ok" || h.Version != "1.2.3" {
			t.Errorf("%+v", h)
		}
		a.get("/readyz").wantStatus(200)
		a.node.status.Leader = ""
		r := a.get("/readyz")
		r.wantProblem(503, "no_leader")
		if r.header.Get("Retry-After") == "" {
			t.Error("the Retry-After header is missing")
		}
		a.get("/healthz").wantStatus(200)
		a.node.status.Leader = "n1"
		a.Close()
		a.get("/readyz").wantProblem(503, "shutting_down")
		var c api.ClusterInfo
		a.get("/v1/cluster").wantStatus(200).decode(&c)
		if c.Node != "n1" || c.Leader != "n1" || len(c.Servers) != 1 || c.Version != "1.2.3" {
			t.Errorf("%+v", c)
		}
	})
}
