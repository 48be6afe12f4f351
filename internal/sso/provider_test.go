package sso

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestRedirectsAreLimitedAndOmitReferer(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.Referer() != "" {
			t.Errorf("the redirect revealed %s", r.Referer())
		}
		http.Redirect(w, r, "/?key=secret", http.StatusFound)
	}))
	defer server.Close()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
	resp, err := newHTTPClient().Do(req)
	if err == nil {
		_ = resp.Body.Close()
	}
	if err == nil || requests.Load() != maxRedirects+1 {
		t.Errorf("got %v after %d requests, want an error after %d redirects", err, requests.Load(), maxRedirects)
	}
}
