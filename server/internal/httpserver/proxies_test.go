package httpserver

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyTrustedProxiesCanNameTheClient(t *testing.T) {
	proxies, err := ParseTrustedProxies([]string{"10.0.0.0/24", "::1"}, Security{RequiresToken: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, peer string
		header     []string
		want       string
	}{
		{"untrusted peer", "192.0.2.1:5", []string{"127.0.0.1"}, "192.0.2.1:5"},
		{"no header", "10.0.0.1:5", nil, "10.0.0.1:5"},
		{"one proxy", "[::1]:5", []string{"192.0.2.1"}, "192.0.2.1:0"},
		{"two proxies", "10.0.0.1:5", []string{"192.0.2.1, 10.0.0.2"}, "192.0.2.1:0"},
		{"spoofed entries", "10.0.0.1:5", []string{"127.0.0.1, 10.0.0.9, 192.0.2.1"}, "192.0.2.1:0"},
		{"spoofed line", "10.0.0.1:5", []string{"127.0.0.1", "192.0.2.1"}, "192.0.2.1:0"},
		{"invalid entry", "10.0.0.1:5", []string{"192.0.2.1, unknown"}, "10.0.0.1:5"},
		{"only trusted entries", "10.0.0.1:5", []string{"10.0.0.2"}, "10.0.0.2:0"},
		{"port and zone", "[::ffff:10.0.0.1]:5", []string{"[2001:db8::1%text]:9"}, "[2001:db8::1]:0"},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.RemoteAddr = tt.peer
		r.Header["X-Forwarded-For"] = tt.header
		var got string
		proxies.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.RemoteAddr })).ServeHTTP(nil, r)
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestUnsafeTrustedProxiesAreRejected(t *testing.T) {
	for text, hasToken := range map[string]bool{"0.0.0.0/0": true, "::/0": true, "proxy.example.com": true, "127.0.0.1": false} {
		if _, err := ParseTrustedProxies([]string{text}, Security{RequiresToken: hasToken}); err == nil {
			t.Errorf("%s was accepted (token: %t)", text, hasToken)
		}
	}
}
