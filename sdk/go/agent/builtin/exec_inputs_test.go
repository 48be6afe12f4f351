package builtin

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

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
	for range 2 { // the second job uses the cache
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
		`"inputs":{"x":null}`:                                      `invalid entry "x"`,
		`"inputs":{"x":"https://h/?secret"}`:                       `invalid entry "x"`,
		`"inputs":{"x":{"url":"https://h/?secret"}}`:               "64 hexadecimal digits",
		`"inputs":{"x":{"url":"file://secret@h/x"}}`:               "http or https URL",
		`"inputs":{"x":{"url":"https://u:secret%@h/"}}`:            "http or https URL",
		`"inputs":{"x":{"url":"https://h/?secret","sha265":"00"}}`: `did you mean "sha256"`,
		`"artifacts":["x"],"dir":"/tmp"`:                           "or artifacts, so",
	} {
		var p execPayload
		err := decodeStrict([]byte(`{"argv":["true"],`+fields+`}`), &p)
		if err == nil {
			err = p.validate()
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q without credentials", fields, err, want)
		}
	}
}

func TestEvictionKeepsDownloadsInProgress(t *testing.T) {
	dir, s := t.TempDir(), newArtifactStore(nil, nil)
	for _, name := range []string{"a.partial", "b.partial", "c"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("data"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	unlock, err := s.lockForDownload(t.Context(), dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	s.evictOldest(dir, 1)
	if left, _ := os.ReadDir(dir); len(left) != 1 || left[0].Name() != "a.partial" {
		t.Errorf("got %v, want only a.partial", left)
	}
}
