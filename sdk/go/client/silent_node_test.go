package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// delayedNodes is an HTTP transport for nodes that respond after a delay. A node that is not in
// delays refuses connections.
type delayedNodes struct {
	mu         sync.Mutex
	delays     map[string]time.Duration
	tried      string
	requestIDs map[string]bool
}

func (n *delayedNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	n.tried += r.URL.Host
	n.requestIDs[r.Header.Get(requestIDHeader)] = true
	n.mu.Unlock()
	delay, ok := n.delays[r.URL.Host]
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	if err := sleep(r.Context(), delay); err != nil {
		return nil, err
	}
	return httptest.NewRecorder().Result(), nil
}

func TestSilentNodeFailover(t *testing.T) {
	type delays = map[string]time.Duration
	const s, slow, silent = time.Second, 25 * time.Second, time.Hour
	read := request{method: http.MethodGet}
	write := request{method: http.MethodPost, idempotent: true}
	upload := request{method: http.MethodPut, idempotent: true, longPollWait: uploadTimeout, openBody: func() io.Reader { return strings.NewReader("") }}
	for _, tc := range []struct {
		name, addrs string
		request     request
		delays      delays
		tried       string
		elapsed     time.Duration
		fails       bool
	}{
		{"read", "a b", read, delays{"a": silent, "b": 0}, "ab", 15 * s, false},
		{"write", "a b", write, delays{"a": silent, "b": 0}, "ab", 15 * s, false},
		{"all nodes silent", "a b c", write, delays{"a": silent, "b": silent, "c": silent}, "ab", 30 * s, true},
		{"slow request", "a b", write, delays{"a": slow, "b": slow}, "ab", slow, false},
		{"only the slow node is up", "a b", write, delays{"b": slow}, "aba", slow, false},
		{"one address", "a", write, delays{"a": slow}, "aa", slow, false},
		{"enqueue", "a b", enqueue("", nil), delays{"a": silent, "b": 0}, "ab", s, false},
		{"enqueue to silent nodes", "a b c", enqueue("", nil), delays{"a": silent, "b": silent, "c": silent}, "abca", 5 * s, true},
		{"unsafe write", "a b", request{method: http.MethodPost}, delays{"a": silent, "b": 0}, "a", 30 * s, true},
		{"long poll", "a b", request{method: http.MethodGet, longPollWait: 60 * s}, delays{"a": 61 * s}, "a", 61 * s, false},
		{"upload", "a b", upload, delays{"a": slow}, "a", slow, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := &delayedNodes{delays: tc.delays, requestIDs: map[string]bool{}}
				c, err := New(Config{Addrs: strings.Fields(tc.addrs), HTTP: &http.Client{Transport: nodes}})
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				if err := c.do(t.Context(), tc.request, nil); (err != nil) != tc.fails {
					t.Errorf("got error %v, want failure: %t", err, tc.fails)
				}
				if elapsed := time.Since(start); nodes.tried != tc.tried || elapsed != tc.elapsed {
					t.Errorf("tried %q in %s, want %q in %s", nodes.tried, elapsed, tc.tried, tc.elapsed)
				}
				if len(nodes.requestIDs) != 1 {
					t.Errorf("the tries used different request IDs: %v", nodes.requestIDs)
				}
			})
		})
	}
}
