package httpserver

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/orrery-io/orrery/internal/connlimit"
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
