package server

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestOneNamespaceCannotExhaustTheNode uses a node with 256 MiB, whose memory for resident rows holds
// fewer than 36 large schedules, and whose memory for streams holds 64 event streams.
func TestOneNamespaceCannotExhaustTheNode(t *testing.T) {
	t.Parallel()
	n := newLowMemoryNode(t)
	ctx := timeoutContext(t)
	// send returns the body only for an error. It leaves a stream open until the test ends.
	send := func(method, path, body string) (status int, problem string) {
		t.Helper()
		req, _ := http.NewRequestWithContext(ctx, method, "http://"+n.httpAddr+path, strings.NewReader(body))
		req.Header.Set("Content-Type", "application/json")
		if method == http.MethodGet {
			req.Header.Set("Accept", "text/event-stream")
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		if resp.StatusCode < 400 {
			return resp.StatusCode, ""
		}
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
	mustSend := func(method, path, body string) {
		t.Helper()
		if _, problem := send(method, path, body); problem != "" {
			t.Fatalf("%s %s: %s", method, path, problem)
		}
	}
	fill := func(quota string, tries int, method, path, body string) {
		t.Helper()
		for i := range tries {
			status, problem := send(method, strings.ReplaceAll(path, "#", fmt.Sprint(i)), body)
			if problem == "" {
				continue
			}
			if i < 10 || status != http.StatusTooManyRequests || !strings.Contains(problem, "the "+quota+" quota of namespace greedy") {
				t.Fatalf("request %d: got %s, want 429 for the %s quota after at least 10 requests", i, problem, quota)
			}
			return
		}
		t.Fatalf("the %s quota allowed %d requests", quota, tries)
	}
	mustSend(http.MethodPut, "/v1/namespaces/greedy", "{}")

	const events = "/v1/events?after=latest&namespace="
	fill(job.QuotaStreams, 61, http.MethodGet, events+"greedy", "")
	mustSend(http.MethodGet, events+"default", "")

	large := `{"expressions":["@daily"],"template":{"type":"none","payload":` + string(randomPayload(job.MaxPayloadBytes)) + `}}`
	fill(job.QuotaResidentBytes, 36, http.MethodPut, "/v1/schedules/s#?namespace=greedy", large)
	mustSend(http.MethodPut, "/v1/schedules/s", large)
	mustSend(http.MethodPost, "/v1/jobs", `{"type":"none","queue":"new"}`)
	mustSend(http.MethodDelete, "/v1/schedules/s0?namespace=greedy", "")

	// Explicit quotas replace the default shares.
	if _, err := n.client.SetNamespaceQuotas(ctx, "greedy", api.QuotaLimits{ResidentBytes: 24 << 20, Streams: 40}); err != nil {
		t.Fatal(err)
	}
	mustSend(http.MethodPut, "/v1/schedules/more?namespace=greedy", large)
	mustSend(http.MethodPut, "/v1/schedules/even-more?namespace=greedy", large)
	mustSend(http.MethodGet, events+"greedy", "")
}

func TestTriggerOverQuotaDoesNotHoldUpOtherNamespaces(t *testing.T) {
	t.Parallel()
	n := newLowMemoryNode(t)
	ctx := timeoutContext(t)
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source := []byte("workflow: w\ntriggers: [{event: {type: order.placed}}]\nsteps: [{delay: 1h}]")
	for name, limits := range map[string]api.QuotaLimits{"runs": {UnfinishedRuns: 1}, "memory": {ResidentBytes: 1}} {
		check(n.client.SetNamespace(ctx, name, ""))
		c, err := client.New(client.Config{Addr: "http://" + n.httpAddr, Namespace: name})
		check(c, err)
		check(c.PutWorkflow(ctx, "w", source, client.Precondition{}))
		check(c.StartRun(ctx, "w", nil, client.RunOptions{}))
		check(c.SetNamespaceQuotas(ctx, name, limits))
		check(c.EmitEvent(ctx, api.EventRequest{Type: "order.placed"}))
		n.testCluster.eventually("a trigger error in namespace "+name, func() (bool, string) {
			w, err := c.Workflow(ctx, "w", 0)
			return err == nil && strings.Contains(w.TriggerError, "quota of namespace "+name), fmt.Sprint(w, err)
		})
	}
}

func TestQuotasSurviveLeaderFailover(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	leader := c.waitForLeader(nodes...)
	// want repeats the request while there is no leader.
	want := func(n *testNode, method, path, body string, status int) (response string) {
		t.Helper()
		got := 0
		c.eventually("a response to "+path, func() (bool, string) {
			req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+n.httpAddr+path, strings.NewReader(body))
			req.Header.Set("Content-Type", "application/json")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			got, response = resp.StatusCode, string(text)
			return got < http.StatusInternalServerError, response
		})
		if got != status {
			t.Fatalf("%s %s: got %d %s, want %d", method, path, got, response, status)
		}
		return response
	}
	const submission = `{"type":"none"}`
	// One request uses up each quota. The rate comes first, because it refills after a minute.
	cases := []struct{ namespace, quota, path, body string }{
		{"rate", job.QuotaSubmissionsPerMinute, "/v1/jobs", submission},
		{"pending", job.QuotaPendingJobs, "/v1/jobs", submission},
		{"runs", job.QuotaUnfinishedRuns, "/v1/workflows/w/runs", "{}"},
		{"stored", job.QuotaStoredBytes, "/v1/jobs", submission},
	}
	var stored struct{ ID job.ID }
	for _, tt := range cases {
		want(leader, http.MethodPut, "/v1/namespaces/"+tt.namespace, "{}", http.StatusCreated)
		if tt.quota == job.QuotaUnfinishedRuns {
			want(leader, http.MethodPut, "/v1/workflows/w?namespace="+tt.namespace, `{"workflow":"w","steps":[{"delay":"1h"}]}`, http.StatusCreated)
		}
		want(leader, http.MethodPut, "/v1/namespaces/"+tt.namespace+"/quotas", `{"`+tt.quota+`":1}`, http.StatusOK)
		created := want(leader, http.MethodPost, tt.path+"?namespace="+tt.namespace, tt.body, http.StatusCreated)
		if err := json.Unmarshal([]byte(created), &stored); err != nil {
			t.Fatal(err)
		}
	}

	leader.Kill()
	survivors := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == leader })
	for _, tt := range cases {
		for _, n := range survivors {
			if got := want(n, http.MethodPost, tt.path+"?namespace="+tt.namespace, tt.body, http.StatusTooManyRequests); !strings.Contains(got, tt.quota) {
				t.Errorf("got %s, want it to name the quota %s", got, tt.quota)
			}
		}
	}

	// Deleting the job frees the stored bytes.
	n := survivors[0]
	want(n, http.MethodPost, fmt.Sprintf("/v1/jobs/%d/cancel?namespace=stored", stored.ID), "{}", http.StatusOK)
	want(n, http.MethodDelete, fmt.Sprintf("/v1/jobs/%d?namespace=stored", stored.ID), "", http.StatusNoContent)
	want(n, http.MethodPost, "/v1/jobs?namespace=stored", submission, http.StatusCreated)
}
