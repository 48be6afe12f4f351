package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestCallStopsValuesIterator(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(make([]byte, 1))
		w.Header().Set("Connection", "close")
		_, _ = io.WriteString(w, `{"end":{}}`+"\n")
	}))
	defer srv.Close()
	c, err := client.New(client.Config{Addrs: []string{srv.URL}})
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan struct{})
	input := client.Values(func(yield func(int) bool) {
		defer close(stopped)
		for i := 0; yield(i); i++ {
		}
	})
	for range c.Call(t.Context(), "sum", nil, client.CallOptions{Input: input}) {
		break
	}
	<-stopped
}

func TestCallWithInterruptedInputBlamesProxy(t *testing.T) {
	for want, stalls := range map[string]bool{"timeout passed": true, "connection closed": false} {
		release := make(chan struct{})
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			rc := http.NewResponseController(w)
			_ = rc.EnableFullDuplex()
			_ = rc.Flush()
			if stalls {
				<-release
			}
		}))
		c, err := client.New(client.Config{Addrs: []string{proxy.URL}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		_, err = client.Invoke[int](ctx, c, "sum", nil, client.CallOptions{Input: strings.NewReader("1"), Timeout: time.Millisecond})
		if e, ok := errors.AsType[*client.Error](err); !ok || !strings.Contains(e.Detail, want) || !strings.Contains(e.Hint, "proxy") {
			t.Errorf("got %v, want %q with a hint about the proxy", err, want)
		}
		cancel()
		close(release)
		proxy.Close()
	}
}
