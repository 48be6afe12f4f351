package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// lowMemoryLimitBytes is the memory limit of the nodes under test.
const lowMemoryLimitBytes = 256 << 20

// largeJobCount is the number of maximum-size jobs that the tests submit to a low-memory node. It
// is smaller in a normal test run than in a long one. In both cases, a node that kept all the jobs
// in memory would run out of memory.
var largeJobCount = testenv.NormalOrLong(96, 800)

// lowMemoryNode is a node with a low memory limit. It records the acknowledged jobs and the
// rejections.
type lowMemoryNode struct {
	*testNode
	extraEnv            []string // in addition to the environment of a standalone node
	stopAndGetPeakBytes func() int64

	mu                   sync.Mutex
	ackedJobIDs          []job.ID
	rejectionCountByCode map[string]int

	// mayResetConnections is set if the node is at its connection limit. It then closes connections
	// without reading the request's body, and the reset can reach the client before the 503 does.
	mayResetConnections bool
}

func newLowMemoryNode(t *testing.T, extraEnv ...string) *lowMemoryNode {
	t.Helper()
	if raceEnabled {
		t.Skip("the race detector multiplies memory usage")
	}
	node := newTestCluster(t).addNodes(1)[0]
	node.client = newClient(t, "http://"+node.httpAddr)
	n := &lowMemoryNode{testNode: node, extraEnv: extraEnv, rejectionCountByCode: map[string]int{}}
	n.start()
	return n
}

// spawnWithMemoryLimit starts the node without waiting for it to become ready.
func (n *lowMemoryNode) spawnWithMemoryLimit() {
	n.childProcess = spawnChild(n.testCluster.t, "node", append([]string{
		dataDirEnv + "=" + n.dataDir, httpAddrEnv + "=" + n.httpAddr, memoryBytesEnv + "=" + strconv.Itoa(lowMemoryLimitBytes), leaseEnv + "=15s", logLevelEnv + "=error",
	}, n.extraEnv...)...)
	n.limitMemory(lowMemoryLimitBytes)
	n.stopAndGetPeakBytes = n.trackPeakMemory()
}

func (n *lowMemoryNode) start() {
	n.spawnWithMemoryLimit()
	waitForNodesReady(n.testCluster.t, n.testNode)
}

// restartAndCheckSurvived restarts the node. It checks that the node stays within its memory limit
// and has all acknowledged jobs.
func (n *lowMemoryNode) restartAndCheckSurvived() {
	n.testCluster.t.Helper()
	n.checkWithinMemory("at the end")
	n.stop()
	n.start()
	n.checkHasJobs(n.ackedJobIDs)
	n.checkWithinMemory("after a restart")
	n.checkRejectionCodes()
}

// checkWithinMemory checks that the node is running and has not exceeded its memory limit.
func (n *lowMemoryNode) checkWithinMemory(phase string) {
	t := n.testCluster.t
	t.Helper()
	n.requireAlive(phase)
	if peak := n.stopAndGetPeakBytes(); peak > lowMemoryLimitBytes {
		t.Errorf("%s: the node's peak memory of %d MiB exceeds its limit", phase, peak>>20)
	} else {
		t.Logf("%s: peak memory %d MiB, %d jobs accepted, rejections %v", phase, peak>>20, len(n.ackedJobIDs), n.rejectionCountByCode)
	}
}

// requireAlive stops the test if the node has exited.
func (n *lowMemoryNode) requireAlive(phase string) {
	n.testCluster.t.Helper()
	select {
	case <-n.Exited:
		n.testCluster.t.Fatalf("%s: the node exited after using %d MiB: %v\n%s", phase, n.stopAndGetPeakBytes()>>20, n.ExitErr, n.stderr)
	default:
	}
}

func (n *lowMemoryNode) checkHasJobs(ids []job.ID) {
	n.testCluster.t.Helper()
	for _, id := range ids {
		if _, err := n.client.Get(timeoutContext(n.testCluster.t), id); err != nil {
			n.testCluster.t.Errorf("get acknowledged job %d: %v", id, err)
		}
	}
}

// checkRejectionCodes checks that every rejection either was caused by a capacity limit or has an
// error code listed in extraCodes.
func (n *lowMemoryNode) checkRejectionCodes(extraCodes ...string) {
	n.testCluster.t.Helper()
	for code := range n.rejectionCountByCode {
		if !slices.Contains(append(extraCodes, "memory_full", "too_many_streams", "overloaded", "too_many_connections"), code) {
			n.testCluster.t.Errorf("unexpected rejection code %q", code)
		}
	}
}

// postAndRecordOutcome sends a POST request and records the accepted jobs and the rejections.
func (n *lowMemoryNode) postAndRecordOutcome(ctx context.Context, path, body string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.httpAddr+path, strings.NewReader(body))
	if err != nil {
		n.testCluster.t.Error(err)
		return
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		wasReset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		if ctx.Err() == nil && (!wasReset || !n.mayResetConnections) {
			n.testCluster.t.Errorf("POST %s: %v", path, err)
		}
		return
	}
	defer res.Body.Close()
	var response struct {
		ID     job.ID
		Code   string
		Detail string
		Items  []struct {
			ID      job.ID
			Problem struct{ Code string }
		}
	}
	if err := json.NewDecoder(res.Body).Decode(&response); err != nil && ctx.Err() == nil {
		n.testCluster.t.Errorf("POST %s: %d, %v", path, res.StatusCode, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, x := range response.Items {
		if x.ID != 0 {
			n.ackedJobIDs = append(n.ackedJobIDs, x.ID)
		} else {
			n.rejectionCountByCode[x.Problem.Code]++
		}
	}
	switch {
	case res.StatusCode >= 400:
		if n.rejectionCountByCode[response.Code]++; n.rejectionCountByCode[response.Code] == 1 {
			n.testCluster.t.Logf("first %s response: %s", response.Code, response.Detail)
		}
		if res.Header.Get("Retry-After") == "" && res.StatusCode != http.StatusGatewayTimeout { // a 504 needs no Retry-After, because it reports an unknown outcome, not a rejection
			n.testCluster.t.Errorf("%d %s without Retry-After", res.StatusCode, response.Code)
		}
	case response.ID != 0:
		n.ackedJobIDs = append(n.ackedJobIDs, response.ID)
	}
}

// runConcurrently calls f(1) through f(times), using the given number of goroutines.
func runConcurrently(times, concurrency int, f func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range concurrency {
		all.Go(func() {
			for i := int(next.Add(1)); i <= times; i = int(next.Add(1)) {
				f(i)
			}
		})
	}
	all.Wait()
}

// randomPayload returns a JSON string of n bytes. The content is random so that the Raft log cannot
// compress it.
func randomPayload(n int) string {
	random := make([]byte, n)
	_, _ = rand.Read(random)
	return `"` + base64.RawURLEncoding.EncodeToString(random)[:n-2] + `"`
}

// submissionJSON returns a submission whose payload has n bytes.
func submissionJSON(typ string, n int) string {
	return `{"type":"` + typ + `","payload":` + randomPayload(n) + `}`
}

func TestLowMemoryLargeSubmissions(t *testing.T) {
	t.Parallel()
	n := newLowMemoryNode(t)
	one := submissionJSON("none", job.MaxPayloadBytes)
	runConcurrently(largeJobCount, 16, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	batch := "[" + strings.Repeat(one+",", 14) + one + "]"
	runConcurrently(largeJobCount/25, 8, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs/batch", batch) })
	if len(n.ackedJobIDs) < largeJobCount/4 {
		t.Errorf("only %d jobs were accepted", len(n.ackedJobIDs))
	}
	n.restartAndCheckSurvived()
}

func TestLowMemorySlowReaders(t *testing.T) {
	t.Parallel()
	n := newLowMemoryNode(t)
	one := submissionJSON("none", job.MaxPayloadBytes)
	runConcurrently(largeJobCount/8, 4, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	n.mayResetConnections = true
	ctx, cancel := context.WithCancel(t.Context())
	var slow sync.WaitGroup
	ids := slices.Clone(n.ackedJobIDs) // the submissions below append to the original
	// Start three kinds of clients: some never read the response, some never finish the request
	// body, and some send nothing.
	for i := range 2 * largeJobCount {
		slow.Go(func() {
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.httpAddr)
			if err != nil {
				return
			}
			defer c.Close()
			switch i % 5 {
			case 0:
				fmt.Fprintf(c, "GET /v1/jobs?limit=500 HTTP/1.1\r\nHost: localhost\r\n\r\n")
			case 1:
				fmt.Fprintf(c, "GET /v1/jobs/%d HTTP/1.1\r\nHost: localhost\r\n\r\n", ids[i%len(ids)])
			case 2:
				fmt.Fprintf(c, "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 1048576\r\n\r\n{")
			case 3:
				fmt.Fprintf(c, "GET /v1/events?after=oldest HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
			}
			<-ctx.Done()
		})
	}
	runConcurrently(largeJobCount/3, 8, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	cancel()
	slow.Wait()
	n.restartAndCheckSurvived()
}

func TestLowMemoryManyAgents(t *testing.T) {
	t.Parallel()
	n := newLowMemoryNode(t)
	one := submissionJSON("echo", job.MaxPayloadBytes)
	runConcurrently(largeJobCount/4, 8, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	for i := range 4 {
		a, err := agent.New(agent.Config{Addrs: []string{"http://" + n.httpAddr}, ID: fmt.Sprintf("a%d", i), Slots: 10_000})
		if err != nil {
			t.Fatal(err)
		}
		agent.Handle(a, "echo", func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
			for range 4 {
				j.Logf("%s", strings.Repeat("y", 60_000))
			}
			return j.Args, nil
		})
		all.Go(func() { _ = a.Run(ctx) })
	}
	runConcurrently(largeJobCount/8, 8, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	open := slices.Clone(n.ackedJobIDs)
	n.testCluster.eventually("all jobs have finished", func() (bool, string) {
		for len(open) > 0 {
			n.requireAlive("while agents run jobs")
			j, err := n.client.Get(timeoutContext(t), open[0])
			if err != nil || !j.State.Terminal() {
				break
			}
			if j.State != job.Completed || len(j.Result) != job.MaxPayloadBytes {
				t.Errorf("job %d is %s, with a result of %d bytes", j.ID, j.State, len(j.Result))
			}
			open = open[1:]
		}
		return len(open) == 0, fmt.Sprint(len(open), " jobs are unfinished")
	})
	cancel()
	all.Wait()
	n.restartAndCheckSurvived()
}

// TestLowMemoryResidentRows creates many rows that always stay in memory: schedules with large
// payloads, and agents with large labels that connect only once.
func TestLowMemoryResidentRows(t *testing.T) {
	t.Parallel()
	n := newLowMemoryNode(t)
	full := func(err error) bool {
		e, ok := errors.AsType[*client.Error](err)
		return ok && e.Code == "resident_memory_full"
	}
	accepted := 0
	payload := json.RawMessage(randomPayload(job.MaxPayloadBytes))
	for i := range 60 {
		_, err := n.client.PutSchedule(timeoutContext(t), fmt.Sprintf("s%d", i), api.ScheduleDefinition{
			Expressions: []string{"@daily"}, Template: api.ScheduleTemplate{Type: "none", Payload: payload},
		}, client.Precondition{})
		if err == nil {
			accepted++
		} else if !full(err) {
			t.Fatal(err)
		} else if !testenv.IsLongRun() {
			break
		}
	}
	if accepted < 10 || accepted == 60 {
		t.Errorf("%d schedules of 1 MiB were accepted, want 10 to 59", accepted)
	}
	for i := range 4 {
		if err := n.client.DeleteSchedule(timeoutContext(t), fmt.Sprintf("s%d", i), client.Precondition{}); err != nil {
			t.Fatal(err)
		}
	}

	labels := map[string]string{}
	for i := range 55 {
		labels[fmt.Sprint("label-", i)] = strings.Repeat("x", job.MaxLabelValueBytes)
	}
	var rejected atomic.Int64
	runConcurrently(260, 8, func(i int) {
		if rejected.Load() > 0 && !testenv.IsLongRun() {
			return
		}
		// A rejected agent keeps trying to connect, so stop the agent as soon as it logs the
		// rejection.
		ctx, cancel := context.WithCancel(timeoutContext(t))
		defer cancel()
		log := onAgentRejectedWriter(func() { rejected.Add(1); cancel() })
		a, err := agent.New(agent.Config{
			Addrs: []string{"http://" + n.httpAddr}, ID: fmt.Sprint("once-", i), Labels: labels,
			Hooks: agent.Hooks{Connected: func(string) { cancel() }}, Log: slog.New(slog.NewTextHandler(log, nil)),
		})
		if err != nil {
			t.Error(err)
			return
		}
		agent.Handle(a, "none", func(context.Context, *agent.Job[job.JSON]) (job.JSON, error) { return nil, nil })
		_ = a.Run(ctx)
	})
	if rejected.Load() == 0 {
		t.Error("260 agents with 55 KiB of labels each were accepted, although there is room for 12 MiB")
	}
	if _, err := n.client.Submit(timeoutContext(t), api.Submission{Type: "none"}); err != nil {
		t.Error("a small job was rejected: ", err)
	}
	n.stop()
	n.start()
	n.checkWithinMemory("after a restart")
}

// onAgentRejectedWriter adapts a callback to an io.Writer for an agent's log. The callback runs
// when the agent logs that the cluster rejected it for lack of memory.
type onAgentRejectedWriter func()

func (rejected onAgentRejectedWriter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("have filled the part")) {
		rejected()
	}
	return len(line), nil
}
