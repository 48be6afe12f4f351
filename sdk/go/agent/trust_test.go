package agent

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/shared/nettest"
)

// TestDiscoveredAddrsKeepHTTPS checks that an address advertised by a node never exposes the token
// to a less secure connection.
func TestDiscoveredAddrsKeepHTTPS(t *testing.T) {
	const secure, plain, near = "https://b:7700", "http://b:7700", "http://127.0.0.2:7700"
	for _, tt := range []struct {
		name        string
		given       []string
		over, token string
		insecure    bool
		want        []string
	}{
		{"https stays https", []string{"https://a:1"}, "https://a:1", "t", false, []string{secure}},
		{"https stays https without a token", []string{"https://a:1"}, "https://a:1", "", false, []string{secure}},
		{"https stays https with Insecure", []string{"https://a:1"}, "https://a:1", "t", true, []string{secure}},
		{"an http node is not trusted if https is configured", []string{"https://a:1", "http://127.0.0.1:1"}, "http://127.0.0.1:1", "t", false, nil},
		{"loopback", []string{"http://127.0.0.1:1"}, "http://127.0.0.1:1", "t", false, []string{secure, near}},
		{"loopback without a token", []string{"http://127.0.0.1:1"}, "http://127.0.0.1:1", "", false, []string{secure, plain, near}},
		{"Insecure allows http", []string{"http://a:1"}, "http://a:1", "t", true, []string{secure, plain, near}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a, err := New(Config{Addrs: tt.given, Token: tt.token, Insecure: tt.insecure, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			a.learnNodeAddrs([]string{secure, plain, near, "ftp://x"}, tt.over)
			got := a.nodeAddrs.advertisedAddrs()
			slices.Sort(got)
			slices.Sort(tt.want)
			if !slices.Equal(got, tt.want) {
				t.Errorf("got discovered addresses %q, want %q", got, tt.want)
			}
		})
	}
}

// TestDialErrorMessages checks that a wrong address produces a short, specific error.
func TestDialErrorMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nettest.New(1).Host("127.0.0.1")
		plain := host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "This is the cluster port.", http.StatusBadRequest)
		})).URL
		for _, tt := range []struct{ name, addr, want string }{
			{"TLS to plain", strings.Replace(plain, "http", "https", 1), strings.TrimPrefix(plain, "http://") + " serves plain HTTP, not HTTPS; use " + plain + ", or start the node with --tls-cert and --tls-key"},
			{"a port that serves something else", plain, "connect to " + plain + ": handshake failed with status 400: 400 Bad Request (not an Orrery API response): This is the cluster port."},
			{"connection refused", "http://127.0.0.1:1", "no node is listening at http://127.0.0.1:1"},
			{"an unknown host", "http://nosuch.invalid:1", "connect to http://nosuch.invalid:1: lookup nosuch.invalid"},
		} {
			a, err := New(Config{Addrs: []string{tt.addr}, Dial: host.DialContext, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := a.dialWebSocket(t.Context(), tt.addr); err == nil || !strings.HasPrefix(err.Error(), tt.want) {
				t.Errorf("%s: got %v\nwant %s", tt.name, err, tt.want)
			}
		}
	})
}

// TestRedirect checks that the agent does not follow a redirect, which would leak its token.
func TestRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		visited := make(chan string, 8)
		host := nettest.New(1).Host("127.0.0.1")
		other := host.StartServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { visited <- r.Header.Get("Authorization") }))
		node := host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, other.URL+r.URL.Path, http.StatusTemporaryRedirect)
		}))
		for _, cfg := range []Config{{Dial: host.DialContext}, {HTTP: host.HTTPClient()}} {
			a, err := New(Config{Addrs: []string{node.URL}, Token: "secret", HTTP: cfg.HTTP, Dial: cfg.Dial, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := a.dialWebSocket(t.Context(), node.URL); err == nil || !strings.Contains(err.Error(), "307") {
				t.Errorf("got error %v, want status 307", err)
			}
			if len(visited) > 0 {
				t.Errorf("the agent followed the redirect with Authorization %q", <-visited)
			}
		}
	})
}

func TestTokenOverPlainHTTP(t *testing.T) {
	if _, err := New(Config{Addrs: []string{"http://10.0.0.1:7700"}, Token: "secret"}); err == nil || !strings.Contains(err.Error(), "https://10.0.0.1:7700") {
		t.Errorf("got error %v, want one that suggests https", err)
	}
}
