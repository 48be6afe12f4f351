package builtin

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestExecDownloadsInputsFromURLs(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("HOME", cache) // macOS ignores XDG_CACHE_HOME
	const content = "0123456789"
	var mu sync.Mutex
	var ranges []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			if _, password, _ := r.BasicAuth(); password != "secret" {
				t.Errorf("got the password %q", password)
			}
			http.Redirect(w, r, "/file", http.StatusFound)
		case "/internal":
			http.Redirect(w, r, "http://169.254.169.254/?secret", http.StatusFound)
		case "/malformed":
			w.Header().Set("Location", "/100%/f?key=secret")
			w.WriteHeader(http.StatusFound)
		case "/other":
			fmt.Fprint(w, "other content")
		case "/file":
			if r.Referer() != "" {
				t.Errorf("the redirect revealed %s", r.Referer())
			}
			mu.Lock()
			defer mu.Unlock()
			if ranges = append(ranges, r.Header.Get("Range")); len(ranges) == 1 { // interrupt the first response
				w.Header().Set("Content-Length", "10")
				fmt.Fprint(w, content[:4])
				return
			}
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
		default:
			http.Error(w, r.URL.String(), http.StatusForbidden)
		}
	}))
	defer server.Close()
	host := server.Listener.Addr().String()
	payload := func(path string) string {
		return fmt.Sprintf(`{"argv":["cat","x"],"inputs":{"x":{"url":"http://user:secret@%s%s?key=secret","sha256":"%X"}}}`, host, path, sha256.Sum256([]byte(content)))
	}
	wantError := func(n *fakeNode, path, kind, text string) {
		t.Helper()
		e := n.runJob("exec", payload(path)).Error
		if e == nil || e.Kind != kind || !strings.Contains(e.Message, text) || strings.Contains(e.Message, "secret") {
			t.Errorf("%s: got %+v, want the kind %s and %q without credentials", path, e, kind, text)
		}
	}
	dialer, err := PublicDialer([]string{host})
	if err != nil {
		t.Fatal(err)
	}
	t.Run("the default allows only public addresses", func(t *testing.T) {
		wantError(startDefaultAgent(t), "/file", "not_allowed", "--http-allow")
	})
	n := startAgentWithHandlers(t, func(a *agent.Agent) { RegisterExec(a, ExecConfig{Dialer: dialer}) })
	wantError(n, "/internal", "not_allowed", "169.254.169.254")
	wantError(n, "/denied", "input_unavailable", "/denied returned 403")
	wantError(n, "/other", "input_unavailable", "checksum mismatch")
	malformed, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/malformed", nil)
	if resp, err := server.Client().Do(malformed); err == nil {
		_ = resp.Body.Close()
		t.Error("followed a malformed redirect")
	} else if err = transportError(t.Context(), malformed, err); strings.Contains(err.Error(), "secret") {
		t.Errorf("the error reveals the query: %v", err)
	}
	for range 2 { // the second agent uses the cache of the first
		n := startAgentWithHandlers(t, func(a *agent.Agent) { RegisterExec(a, ExecConfig{Dialer: dialer}) })
		if got := execResultOf(t, n.runJob("exec", payload("/moved"))).Stdout; got != content {
			t.Errorf("the program read %q", got)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(ranges, []string{"", "bytes=4-"}) {
		t.Errorf("got requests for the ranges %q, want one download that is resumed once", ranges)
	}
}

func TestExecRejectsInvalidInputs(t *testing.T) {
	digest := `"sha256:` + strings.Repeat("0", 64) + `"`
	for fields, want := range map[string]string{
		`"files":{"x":""},"inputs":{"./x":` + digest + `}`:         "more than once",
		`"inputs":{"x":` + digest + `,"a/../x":` + digest + `}`:    "more than once",
		`"inputs":{"../x":` + digest + `}`:                         "not inside",
		`"inputs":{"x":null}`:                                      "must be an artifact digest",
		`"inputs":{"x":"https://h/?secret"}`:                       "must be an artifact digest",
		`"inputs":{"x":{"url":"https://h/?secret"}}`:               "64 hexadecimal digits",
		`"inputs":{"x":{"url":"file://secret@h/x"}}`:               "http or https URL",
		`"inputs":{"x":{"url":"https://u:secret%@h/"}}`:            "http or https URL",
		`"inputs":{"x":{"url":"https://h/?secret","sah256":"00"}}`: `did you mean "sha256"`,
		`"artifacts":["dist/**/*.js"]`:                             "** is not supported",
		`"artifacts":["x"],"dir":"/tmp"`:                           "or artifacts",
	} {
		err := payloads.Validate("exec", []byte(`{"argv":["true"],`+fields+`}`))
		if err == nil || !strings.Contains(err.Detail, want) || strings.Contains(err.Detail, "secret") {
			t.Errorf("%s: got %v, want %q without credentials", fields, err, want)
		}
	}
}

// inputTransport returns the body for a request. It implements http.RoundTripper.
type inputTransport func(*http.Request) io.Reader

func (f inputTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(f(r))}, nil
}

// readerFunc implements io.Reader.
type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// newTestStore returns a store that caches in dir, on a simulated disk of 1 MiB. The URL path /good
// returns "data", /endless never ends, and /stalled stops after one byte.
func newTestStore(dir string) *artifactStore {
	return &artifactStore{
		cacheDir: func() (string, error) { return dir, nil },
		freeBytes: func(string) int64 {
			free := int64(1 << 20)
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				if info, err := e.Info(); err == nil {
					free -= info.Size()
				}
			}
			return free
		},
		urlClient: &http.Client{Transport: inputTransport(func(r *http.Request) io.Reader {
			switch r.URL.Path {
			case "/endless":
				return readerFunc(func(p []byte) (int, error) { return len(p), r.Context().Err() })
			case "/stalled":
				return io.MultiReader(strings.NewReader("d"), readerFunc(func([]byte) (int, error) {
					<-r.Context().Done()
					return 0, r.Context().Err()
				}))
			}
			return strings.NewReader("data")
		})},
	}
}

// fetchInput gets the content "data" from the given URL path of a store from newTestStore.
func fetchInput(ctx context.Context, s *artifactStore, path, extraFields string) error {
	var in payloads.Input
	if err := json.Unmarshal(fmt.Appendf(nil, `{"url":"http://h%s","sha256":"%x"%s}`, path, sha256.Sum256([]byte("data")), extraFields), &in); err != nil {
		return err
	}
	f, err := s.open(ctx, in, func(error) {})
	if err != nil {
		return err
	}
	return f.Close()
}

func TestOversizedInputLeavesNoFiles(t *testing.T) {
	for fields, want := range map[string]string{"": "no space for two copies", `,"max_size":"100KiB"`: "max_size of 100KiB"} {
		dir := t.TempDir()
		err := fetchInput(t.Context(), newTestStore(dir), "/endless", fields)
		if left, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
			t.Errorf("got the error %v and the files %v, want %q and no files", err, left, want)
		}
	}
}

func TestInputsAreEvictedIfTheDiskIsFull(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a-b.partial"), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	err := fetchInput(t.Context(), newTestStore(dir), "/good", "")
	if left, _ := filepath.Glob(filepath.Join(dir, "*-*")); err != nil || len(left) > 0 {
		t.Errorf("got the error %v and the downloads %v, want neither", err, left)
	}
}

func TestStalledInputDoesNotBlockOtherJobs(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		stalled, waiting := make(chan error, 1), make(chan error, 1)
		go func() { stalled <- fetchInput(t.Context(), newTestStore(dir), "/stalled", "") }()
		synctest.Wait()
		evictOldest(dir, 0)
		if partial, _ := filepath.Glob(filepath.Join(dir, "*.partial")); len(partial) != 1 {
			t.Errorf("got the partial files %v after an eviction, want the download in progress", partial)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := fetchInput(ctx, newTestStore(dir), "/stalled", ""); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v for the same URL, want the job's own timeout", err)
		}
		go func() { waiting <- fetchInput(t.Context(), newTestStore(dir), "/stalled", "") }()
		synctest.Wait()
		if err := errors.Join(fetchInput(t.Context(), newTestStore(dir), "/good", ""), <-waiting); err != nil || len(stalled) > 0 {
			t.Errorf("got %v, want both jobs to get the file before the stalled download ends", err)
		}
		if err := <-stalled; err == nil || !strings.Contains(err.Error(), "no progress for 5m") {
			t.Errorf("got %v, want an idle timeout", err)
		}
	})
}

func TestSuspendedAgentDoesNotBlockADownload(t *testing.T) {
	dir := t.TempDir()
	unlock, err := atomicfs.TryLock(filepath.Join(dir, fmt.Sprintf("%x-%s%s", sha256.Sum256([]byte("data")), shortHash("http://h/good"), lockSuffix)))
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 2*lockedDownloadTimeout)
		defer cancel()
		if err := fetchInput(ctx, newTestStore(dir), "/good", ""); err != nil || time.Since(start) < lockedDownloadTimeout {
			t.Errorf("got %v after %s, want the file after waiting for the lock's holder", err, time.Since(start))
		}
	})
}
