package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/processtest"
)

func nodeProxy(addr string) http.Handler {
	target, _ := url.Parse(addr)
	// The proxy only injects faults. With forwarding headers, a node would require a token.
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return proxy
}

// readBody returns a request's body and leaves it readable.
func readBody(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}

// startFilter starts a proxy that responds with an error page if status returns a nonzero code.
func startFilter(t *testing.T, c *cluster, status func(body []byte) int) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := status(readBody(r)); code != 0 {
			http.Error(w, "<h1>Error</h1>", code)
			return
		}
		nodeProxy(c.Addrs()[0]).ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func interrupt(t *testing.T, p process) {
	t.Helper()
	check(t, p.Signal(os.Interrupt))
	if !p.WaitExit(time.Minute) {
		t.Fatal("the relay did not stop")
	}
	check(t, p.ExitErr)
}

func (c *cluster) waitForJobs(t *testing.T, want map[string]int) {
	t.Helper()
	waitFor(t, fmt.Sprint("the jobs ", want), func() bool { return maps.Equal(c.jobCounts(t), want) })
}

func TestOnlyInvalidMessagesAreSetAside(t *testing.T) {
	invalid := map[string]string{
		`null`:                                            "JSON object",
		`{"type":"a","type":"b"}`:                         "duplicate",
		`{"type":"a","dealy":"1h"}`:                       "dealy",
		`{"type":"a","\u0000":1}`:                         "field",
		`{"type":"a","batch":999}`:                        "999",
		`{"type":"a","depends_on":[999]}`:                 "999",
		`{"type":"a","idempotency_key":7}`:                "idempotency_key",
		strings.Repeat("[", 99) + strings.Repeat("]", 99): "nested",
	}
	valid := []string{
		jobMessage("plain"),
		`{"type":"a","correlation_id":"key","idempotency_key":"k"}`,
		`{"type":"a","correlation_id":"unique","unique":true,"payload":"\ud800"}`,
		`{"type":"a","correlation_id":"debounce","debounce":{"wait":"1h"}}`,
		`{"type":"a","correlation_id":"collect","payload":1,"collect":{"wait":"1h"}}`,
	}
	large := fmt.Sprintf(`{"type":"a","correlation_id":"large","payload":%q}`, strings.Repeat("x", 900_000))
	forEachBroker(t, func(t *testing.T, b *broker) {
		c := startCluster(t, 1)
		b.publish(true, slices.Concat(valid, slices.Collect(maps.Keys(invalid)), valid, slices.Repeat([]string{large}, 20))...)
		r := startRelay(t, os.Args[0], b, c.Addrs()[0], "--allow-merging")
		waitFor(t, "the acknowledgments", b.drained)
		c.waitForJobs(t, map[string]int{"plain": 2, "key": 1, "unique": 1, "debounce": 1, "collect": 1, "large": 20})
		interrupt(t, r)
		if got := b.rejected(); !maps.EqualFunc(got, invalid, strings.Contains) {
			t.Errorf("set aside: %q", got)
		}
	})
}

func TestDeniedMessagesAreSetAside(t *testing.T) {
	denied := map[string]string{
		`{"type":"echo","queue":"other"}`:   "permission",
		`{"type":"exec"}`:                   "permission",
		`{"type":"echo","secrets":["KEY"]}`: "secret",
	}
	forEachBroker(t, func(t *testing.T, b *broker) {
		c := startCluster(t, 1)
		grant := func(role string) {
			roles := []job.RoleBinding{{Role: role, Namespace: "default", Queues: []string{"default"}}}
			_, err := c.Identities.Put(t.Context(), "relay", api.IdentityRequest{Roles: roles})
			check(t, err)
		}
		grant("viewer")
		token, err := c.Tokens.Create(t.Context(), api.TokenRequest{Identity: "relay"})
		check(t, err)
		b.publish(true, slices.Concat(slices.Collect(maps.Keys(denied)), slices.Repeat([]string{jobMessage("a")}, 6))...)

		// A token that cannot submit any job is not the fault of a message.
		r := startRelay(t, os.Args[0], b, c.Addrs()[0], "--token", token.Secret)
		r.waitForLog(t, "cannot submit jobs")
		grant("submitter")
		waitFor(t, "the acknowledgments", b.drained)
		c.waitForJobs(t, map[string]int{"a": 6})

		check(t, c.Tokens.Revoke(t.Context(), token.ID))
		logged := len(r.output())
		b.publish(true, jobMessage("b"))
		waitFor(t, "a failed request", func() bool { return strings.Contains(r.output()[logged:], "cannot submit jobs") })
		interrupt(t, r)
		if got := b.rejected(); !maps.EqualFunc(got, denied, strings.Contains) {
			t.Errorf("set aside: %q", got)
		}
	})
}

func TestOutcomeOfRejectedJob(t *testing.T) {
	for _, tc := range []struct {
		status int
		code   string
		want   outcome
	}{
		{403, "permission_denied", rejected},
		{409, "newer_than_the_relay", rejected},
		{429, "too_many_dependents", rejected},
		{429, "quota_exceeded", pending},
		{404, "namespace_not_found", pending},
		{503, "no_leader", pending},
	} {
		m := new(message)
		new(relay).recordOutcomes([]*message{m}, []api.BatchItem{{Problem: &api.Problem{Status: tc.status, Code: tc.code}}})
		if m.outcome != tc.want {
			t.Errorf("%s: got outcome %d, want %d", tc.code, m.outcome, tc.want)
		}
	}
}

func TestClusterErrorsKeepMessages(t *testing.T) {
	forEachBroker(t, func(t *testing.T, b *broker) {
		c, health := startCluster(t, 1), processtest.FreeAddr(t)
		healthIs := func(want int) bool {
			resp, err := http.Get("http://" + health + "/healthz")
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == want
		}
		var requests atomic.Int32
		addr := startFilter(t, c, func([]byte) int { return map[int32]int{1: 400, 2: 401, 3: 200}[requests.Add(1)] })
		b.publish(true, jobMessage("a"))
		r := startRelay(t, os.Args[0], b, addr, "--namespace=missing", "--health", health)
		r.waitForLog(t, "not found")
		waitFor(t, "an unhealthy relay", func() bool { return healthIs(503) })
		interrupt(t, r)

		startRelay(t, os.Args[0], b, addr, "--health", health)
		c.waitForJobs(t, map[string]int{"a": 1})
		waitFor(t, "a healthy relay", func() bool { return healthIs(200) })
		if got := b.rejected(); len(got) > 0 {
			t.Errorf("set aside: %q", got)
		}
	})
}

func TestPostponedMessagesDoNotBlockOthers(t *testing.T) {
	forEachBroker(t, func(t *testing.T, b *broker) {
		c := startCluster(t, 1)
		var allowed atomic.Bool
		addr := startFilter(t, c, func(body []byte) int {
			if bytes.Contains(body, []byte("large")) && !allowed.Load() {
				return http.StatusRequestEntityTooLarge
			}
			return 0
		})
		// In Kafka, the three messages go to different partitions.
		const large = `{"type":"other","correlation_id":"large"}`
		b.publish(true, large, jobMessage("small"), jobMessage("small"))
		startRelay(t, os.Args[0], b, addr, "--batch-size=1").waitForLog(t, "message postponed")
		b.publish(true, large, jobMessage("small"), jobMessage("small"))
		c.waitForJobs(t, map[string]int{"small": 4})
		allowed.Store(true)
		c.waitForJobs(t, map[string]int{"small": 4, "large": 2})
		waitFor(t, "the acknowledgments", b.drained)
	})
}

func TestRecreatedSourceGetsNewKeys(t *testing.T) {
	requireEnv(t, "ORRERY_TEST_LONG")
	forEachBroker(t, func(t *testing.T, b *broker) {
		c := startCluster(t, 1)
		startRelay(t, os.Args[0], b, c.Addrs()[0])
		for round := range 2 {
			b.publish(true, jobMessage("same"))
			c.waitForJobs(t, map[string]int{"same": round + 1})
			waitFor(t, "the acknowledgment", b.drained)
			b.recreate()
		}
	})
}
