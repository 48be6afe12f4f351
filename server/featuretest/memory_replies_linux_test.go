//go:build long

package featuretest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// serveCostlyResponse sends a response that needs far more memory than its size suggests.
func serveCostlyResponse(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/escapes" {
		_, _ = io.WriteString(w, strings.Repeat("\x01", 128<<10))
		return
	}
	conn, buf, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = buf.WriteString("HTTP/1.1 200 OK\nContent-Length: 5\n")
	for i := range int64(12_500) {
		_, _ = buf.WriteString(strconv.FormatInt(i, 36) + ":\n")
	}
	_, _ = buf.WriteString("\n")
	_ = buf.Flush()
	_, _ = io.Copy(io.Discard, conn) // never send the body
}

// requestRun sends a request to the workflow API, and returns the ID and state in the response.
func (n *lowMemoryNode) requestRun(method, path, body string) (run struct {
	ID    job.ID
	State string
},
) {
	t := n.testCluster.t
	t.Helper()
	req, err := http.NewRequestWithContext(timeoutContext(t), method, "http://"+n.httpAddr+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		n.requireAlive(path)
		t.Fatal(err)
	}
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(&run); err != nil || res.StatusCode >= 300 {
		t.Fatalf("%s %s: status %d, %v", method, path, res.StatusCode, err)
	}
	return run
}

// TestLowMemoryStepReplies runs call and notify steps that have tiny requests and costly replies.
func TestLowMemoryStepReplies(t *testing.T) {
	n := newLowMemoryNode(t, func(c *childConfig) { c.NotifyAllow = []string{"127.0.0.0/8"} })
	remote := httptest.NewServer(http.HandlerFunc(serveCostlyResponse))
	defer remote.Close()

	a, err := agent.New(agent.Config{Addrs: []string{"http://" + n.httpAddr}, ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	result := job.JSON(randomPayload(260_000))
	agent.Handle(a, "large", func(context.Context, *agent.Job[job.JSON]) (job.JSON, error) { return result, nil })
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = a.Run(ctx) })

	const count = 40
	steps := strings.Repeat(`{"notify":"`+remote.URL+`/headers","timeout":"20s","on_error":"continue","needs":[]},`, 60) +
		strings.Repeat(`{"notify":"`+remote.URL+`/escapes","timeout":"5m","needs":[]},`, count) +
		strings.Repeat(`{"call":"large","timeout":"5m","retry":{"max_attempts":10},"needs":[]},`, count)
	n.requestRun(http.MethodPut, "/v1/workflows/w", `{"workflow":"w","steps":[{"delay":"1s"},{"steps":[`+strings.TrimSuffix(steps, ",")+`]}]}`)
	var ids []job.ID
	for range 6 {
		ids = append(ids, n.requestRun(http.MethodPost, "/v1/workflows/w/runs", "{}").ID)
	}
	for _, id := range ids {
		state := "running"
		for state == "running" {
			state = n.requestRun(http.MethodGet, fmt.Sprintf("/v1/runs/%d?wait=10s", id), "").State
		}
		if state != "completed" {
			t.Errorf("run %d is %s, want completed", id, state)
		}
	}
	n.checkWithinMemory("after the runs")
}
