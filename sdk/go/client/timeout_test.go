package client_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// CreateToken is not safe to retry, so its first call fails.
func TestLaterRequestsUseNextNodeAfterTimeout(t *testing.T) {
	// The kernel accepts connections for a frozen node, but the node never reads them.
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	healthy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, "{}")
	}))
	defer healthy.Close()
	for name, limit := range map[string]struct{ client, caller time.Duration }{
		"client timeout":  {time.Second, time.Minute},
		"caller deadline": {time.Minute, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := client.New(client.Config{Addrs: []string{"http://" + frozen.Addr().String(), healthy.URL}, Timeout: limit.client})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit.caller)
			defer cancel()
			if _, err := c.CreateToken(ctx, api.TokenRequest{}); err == nil {
				t.Fatal("the request to the frozen node succeeded")
			}
			if _, err := c.CreateToken(t.Context(), api.TokenRequest{}); err != nil {
				t.Fatalf("the request after the timeout failed: %v", err)
			}
		})
	}
}
