package featuretest

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestDocumentationSite(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, tt := range []struct {
			path   string
			status int
			want   string
		}{
			{"/docs", 200, `href="docs/guides/jobs"`},
			{"/docs/guides/queues", 200, `href="../../docs/style.css"`},
			{"/docs/api/queues", 200, `id="pauseQueue"`},
			{"/docs/search?q=enqueue", 200, `<li><a href="../docs/guides/jobs`},
			{"/docs/search?q=%22%3E%3Cb%3E%ff", 200, `value="&#34;&gt;&lt;b&gt;"`},
			{"/llms.txt", 200, "\n- [Queues](docs/guides/queues.md)\n"},
			{"/docs/guides/queues.md", 200, "\n```console\n"},
			{"/docs/style.css", 200, "--accent:"},
			{"/docs/images/dashboard-job.webp", 200, "WEBP"},
			{"/docs/queues.md", 404, `<li><a href="../docs/guides/queues"`},
			{"/docs/guides/shedules", 404, `<li><a href="../../docs/guides/schedules"`},
			{"/docs/..%2fgo.mod", 404, `href="../docs/style.css"`},
			{"/docs/" + strings.Repeat("a/", 1000), 404, `"status":404`},
		} {
			r := a.get(tt.path).wantStatus(tt.status)
			if !strings.Contains(string(r.body), tt.want) {
				t.Errorf("%s lacks %s:\n%s", tt.path, tt.want, r.body)
			}
			policy := r.header.Get("Content-Security-Policy")
			if strings.HasPrefix(r.header.Get("Content-Type"), "text/html") &&
				(!strings.Contains(policy, "default-src 'none'") || !strings.Contains(policy, "form-action 'self'") || strings.Contains(policy, "unsafe")) {
				t.Errorf("%s has the content security policy %q", tt.path, policy)
			}
		}
		for _, link := range regexp.MustCompile(`\]\((.*)\)`).FindAllSubmatch(a.get("/llms.txt").body, -1) {
			if r := a.get("/" + string(link[1])).wantStatus(200); !strings.HasPrefix(r.header.Get("Content-Type"), "text/markdown") {
				t.Errorf("%s is not served as Markdown", link[1])
			}
		}
		for path, want := range map[string]string{
			"/docs/":                      "../docs",
			"/docs/llms.txt":              "../llms.txt",
			"/docs/api/":                  "../../docs/api",
			"/docs/operations/windows":    "../../docs/operations/install#install-on-windows",
			"/docs/operations/windows.md": "../../docs/operations/install.md",
		} {
			if got := a.get(path).wantStatus(302).header.Get("Location"); got != want {
				t.Errorf("%s redirects to %q, want %q", path, got, want)
			}
		}
	})
}

// This test is not parallel, because it measures the allocations of the whole process.
func TestFirstDocumentationRequestAllocatesLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) {
			c.OpenAPIDocument = func() ([]byte, error) { return nil, errors.New("a guide does not need the OpenAPI document") }
		})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, path := range []string{"/docs", "/docs/guides/queues"} {
			// Call ServeHTTP directly. The a.get helper would load the OpenAPI document to validate the
			// response.
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
			r.RemoteAddr = "127.0.0.1:1234"
			if a.API.ServeHTTP(w, r); w.Code != http.StatusOK {
				t.Fatalf("%s returned %d: %s", path, w.Code, w.Body)
			}
		}
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 8<<20 {
			t.Errorf("the first requests allocated %d KiB, want at most 8 MiB", allocated>>10)
		}
	})
}
