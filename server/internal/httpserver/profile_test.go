package httpserver

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/overload/connlimit"
)

func TestProfilingPortEvictsIdleConnections(t *testing.T) {
	t.Parallel()
	l, err := ListenPprof(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for range maxProfileConnections + 4 {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if s := l.(*connlimit.Listener).Stats(); s.OpenConns != maxProfileConnections || s.EvictedConns != 4 {
		t.Errorf("%+v", s)
	}
}

func TestProfilingPortRejectsForeignPages(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		host, site string
		want       int
	}{
		{"127.0.0.1:6060", "", 200},
		{"[::1]:6060", "none", 200},
		{"localhost", "same-origin", 200},
		{"evil.example:6060", "same-origin", 403},
		{"127.0.0.1:6060", "cross-site", 403},
	} {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+tt.host+"/debug/pprof/", nil), httptest.NewRecorder()
		r.Header.Set("Sec-Fetch-Site", tt.site)
		rejectForeignPages(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != tt.want {
			t.Errorf("%+v: got status %d", tt, w.Code)
		}
	}
}

func TestProfile(t *testing.T) {
	for _, addr := range []string{"0.0.0.0:0", ":0", "10.0.0.1:0", "nonsense"} {
		_, err := ListenPprof(t.Context(), addr)
		if err == nil || !strings.Contains(err.Error(), "--pprof-addr "+addr) {
			t.Errorf("%s: %v", addr, err)
		}
	}
	l, err := ListenPprof(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go ServePprof(t.Context(), l, time.Minute, true)
	for _, path := range []string{"goroutine?debug=1", "heap?debug=1", "mutex?debug=1", "block?debug=1", "profile?seconds=1"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+l.Addr().String()+"/debug/pprof/"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK || len(body) == 0 {
			t.Errorf("%s: %s, %d bytes, %v", path, resp.Status, len(body), err)
		}
	}
}
