package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// frozenNodeTransport never responds for the host "frozen", and returns an empty object for any other.
type frozenNodeTransport struct{ requests atomic.Int64 }

func (f *frozenNodeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	f.requests.Add(1)
	if r.URL.Hostname() == "frozen" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	respondWith(200, "{}")(w, r)
	return w.Result(), nil
}

// Tokens.Create is not safe to retry, so its first call fails.
func TestLaterRequestsUseNextNodeAfterTimeout(t *testing.T) {
	for name, limit := range map[string]struct{ client, caller time.Duration }{
		"client timeout":  {time.Second, time.Minute},
		"caller deadline": {time.Minute, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := client.New(client.Config{Addrs: []string{"frozen:1", "healthy:1"}, Timeout: limit.client, HTTP: &http.Client{Transport: new(frozenNodeTransport)}})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), limit.caller)
				defer cancel()
				if _, err := c.Tokens.Create(ctx, api.TokenRequest{}); err == nil {
					t.Fatal("the request to the frozen node succeeded")
				}
				if _, err := c.Tokens.Create(t.Context(), api.TokenRequest{}); err != nil {
					t.Fatalf("the request after the timeout failed: %v", err)
				}
			})
		})
	}
}

// freezingLeaderTransport names the host "leader" as the leader, which stops responding once isFrozen is set.
type freezingLeaderTransport struct{ isFrozen atomic.Bool }

func (f *freezingLeaderTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Hostname() == "leader" && f.isFrozen.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	w.Header().Set("Orrery-Leader", "http://leader:1")
	if r.URL.Path == "/v1/jobs" {
		respondWith(201, `{"id":7,"state":"pending"}`)(w, r)
	} else {
		respondWith(200, "{}")(w, r)
	}
	return w.Result(), nil
}

func TestShortDeadlinesLeaveFrozenLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := new(freezingLeaderTransport)
		c, err := client.New(client.Config{Addrs: []string{"follower:1", "leader:1"}, HTTP: &http.Client{Transport: transport}})
		if err != nil {
			t.Fatal(err)
		}
		countFailures := func(submissions int) (failures int) {
			for range submissions {
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				if _, err := c.Submit(ctx, api.Submission{Type: "echo"}); err != nil {
					failures++
				}
				cancel()
				if _, err := c.Tokens.Create(t.Context(), api.TokenRequest{}); err != nil {
					t.Fatalf("a request to the follower failed: %v", err)
				}
				synctest.Wait()
			}
			return failures
		}

		if got := countFailures(3); got != 0 {
			t.Fatalf("%d submissions failed while both nodes were healthy", got)
		}
		transport.isFrozen.Store(true)
		if got := countFailures(20); got != 4 {
			t.Errorf("%d of 20 submissions failed, want the 4 that started in the first second", got)
		}
	})
}
