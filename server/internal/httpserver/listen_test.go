package httpserver

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/sys/sockets"
)

func TestListen(t *testing.T) {
	t.Parallel()
	first, err := Listen(t.Context(), sockets.System, "127.0.0.1:0", Security{})
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	tests := []struct {
		name, addr string
		token      bool
		tls        bool
		insecure   bool
		want       string // a substring of the error, or "" if Listen must succeed
	}{
		{"every interface without a token", ":0", false, true, false, "--token-file"},
		{"a reachable address without a token", "0.0.0.0:0", false, true, false, "--token-file"},
		{"a public host name without a token", "example.org:0", false, true, false, "--token-file"},
		{"every interface with a token", "0.0.0.0:0", true, true, false, ""},
		{"a token without TLS", "0.0.0.0:0", true, false, false, "--tls-cert"},
		{"a token without TLS and with --insecure", "0.0.0.0:0", true, false, true, ""},
		{"localhost", "localhost:0", false, true, false, ""},
		{"an address in use", first.Addr().String(), false, true, false, "is in use"},
		{"an address of another machine", "192.0.2.1:0", true, true, false, "no address"},
		{"no port", "127.0.0.1", false, true, false, "not an address"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l, err := Listen(t.Context(), sockets.System, tt.addr, Security{RequiresToken: tt.token, UsesTLS: tt.tls, AllowPublicPlaintext: tt.insecure})
			if tt.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				_ = l.Close()
				return
			}
			if err == nil {
				_ = l.Close()
				t.Fatalf("listening on %s, want an error", l.Addr())
			}
			if !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("error %q, want one line with %q", err, tt.want)
			}
		})
	}
}
