package server

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/prometheus/client_golang/prometheus"
)

func TestConnections_too_many_are_refused(t *testing.T) {
	t.Parallel()
	inner, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := limitConnections(inner, connlimit.Config{MaxConns: 2, MaxAnonymous: 2, MaxBytes: mib}, nil, prometheus.NewRegistry())
	closed := make(chan struct{}, 16)
	srv := newHTTPServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		connlimit.Authenticated(r)
		w.WriteHeader(http.StatusNoContent)
	}))
	srv.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateClosed {
			closed <- struct{}{}
		}
	}
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { _ = srv.Close() })
	get := func(want int) *http.Transport {
		t.Helper()
		tr := &http.Transport{}
		t.Cleanup(tr.CloseIdleConnections)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+inner.Addr().String(), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		res, err := tr.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.StatusCode != want {
			t.Fatalf("status %d, want %d", res.StatusCode, want)
		}
		if want == http.StatusServiceUnavailable {
			var p struct{ Code string }
			if err := json.NewDecoder(res.Body).Decode(&p); err != nil || p.Code != "too_many_connections" || res.Header.Get("Retry-After") == "" {
				t.Fatalf("%+v, %v", p, err)
			}
		}
		return tr
	}
	first := get(204)
	get(204)
	get(503)
	// Silent clients that occupy every rejection slot delay the response but do not replace it.
	for range maxRejecting {
		silent, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}
	get(503)
	first.CloseIdleConnections()
	<-closed
	get(204)
	if s := l.Stats(); s.Rejected != 2+maxRejecting || s.Open != 2 {
		t.Errorf("%d refused, %d open", s.Rejected, s.Open)
	}
}

// A client that writes all before it reads sees why it was refused.
func TestConnections_refused_while_the_client_writes(t *testing.T) {
	t.Parallel()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			refuseConnection(conn)
		}
	}()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const body = 8 << 20
	if _, err = fmt.Fprintf(conn, "POST /v1/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", body, strings.Repeat(" ", body)); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if all, err := io.ReadAll(resp.Body); err != nil || string(all) != refusedBody {
		t.Errorf("%q, %v", all, err)
	}
}
