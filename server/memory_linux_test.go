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
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// small is the memory of the nodes under test.
const small = 256 << 20

// largeJobs is how many jobs of the maximum size a node with little memory receives. Even the
// smaller number would kill a node that kept them all in memory.
var largeJobs = testenv.Size(96, 800)

// smallNode is a node with little memory, and what it has acknowledged.
type smallNode struct {
	*testNode
	env  []string // beyond that of a node alone
	peak func() int64

	mu      sync.Mutex
	ids     []job.ID
	refused map[string]int
}

func newSmallNode(t *testing.T) *smallNode {
	t.Helper()
	if raceEnabled {
		t.Skip("the race detector multiplies what a node needs")
	}
	v := newTestCluster(t).add(1)[0]
	v.client = newClient(t, "http://"+v.http)
	n := &smallNode{testNode: v, refused: map[string]int{}}
	n.start()
	return n
}

// launch starts the node with its limit, and does not wait for it.
func (n *smallNode) launch() {
	n.child = spawn(n.f.t, "node", append([]string{
		dataEnv + "=" + n.data, httpEnv + "=" + n.http, memoryEnv + "=" + strconv.Itoa(small), leaseEnv + "=15s", levelEnv + "=error",
	}, n.env...)...)
	n.limitMemory(small)
	n.peak = n.watch()
}

func (n *smallNode) start() {
	n.launch()
	mustBeReady(n.f.t, n.testNode)
}

// lives reports that the node is there, within its memory, and has what it has
// acknowledged, also after a start.
func (n *smallNode) lives() {
	n.f.t.Helper()
	n.fits("at the end")
	n.stop()
	n.start()
	n.shows(n.ids)
	n.fits("after a start")
	n.refusedWell()
}

// fits reports that the node is there, and within its memory.
func (n *smallNode) fits(when string) {
	t := n.f.t
	t.Helper()
	n.mustLive(when)
	if peak := n.peak(); peak > small {
		t.Errorf("%s: the node has used %d MiB", when, peak>>20)
	} else {
		t.Logf("%s: the node has used %d MiB; %d jobs taken, refusals %v", when, peak>>20, len(n.ids), n.refused)
	}
}

// mustLive ends the test when the node has died.
func (n *smallNode) mustLive(when string) {
	n.f.t.Helper()
	select {
	case <-n.exited:
		n.f.t.Fatalf("%s: the node has died, having used %d MiB: %v\n%s", when, n.peak()>>20, n.err, n.stderr)
	default:
	}
}

// shows reports that the node has these jobs.
func (n *smallNode) shows(ids []job.ID) {
	n.f.t.Helper()
	for _, id := range ids {
		if _, err := n.client.Get(bounded(n.f.t), id); err != nil {
			n.f.t.Errorf("job %d was acknowledged: %v", id, err)
		}
	}
}

// refusedWell reports that all that was refused was refused for want of room, or one of
// these.
func (n *smallNode) refusedWell(also ...string) {
	n.f.t.Helper()
	for code := range n.refused {
		if !slices.Contains(append(also, "memory_full", "too_many_streams", "overloaded", "too_many_connections"), code) {
			n.f.t.Errorf("refused with %q", code)
		}
	}
}

// post sends a body and notes what became of it.
func (n *smallNode) post(ctx context.Context, path, body string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.http+path, strings.NewReader(body))
	if err != nil {
		n.f.t.Error(err)
		return
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		if ctx.Err() == nil {
			n.f.t.Errorf("POST %s: %v", path, err)
		}
		return
	}
	defer res.Body.Close()
	var answer struct {
		ID    job.ID
		Code  string
		Items []struct {
			ID      job.ID
			Problem struct{ Code string }
		}
	}
	if err := json.NewDecoder(res.Body).Decode(&answer); err != nil && ctx.Err() == nil {
		n.f.t.Errorf("POST %s: %d, %v", path, res.StatusCode, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, x := range answer.Items {
		if x.ID != 0 {
			n.ids = append(n.ids, x.ID)
		} else {
			n.refused[x.Problem.Code]++
		}
	}
	switch {
	case res.StatusCode >= 400:
		n.refused[answer.Code]++
		if res.Header.Get("Retry-After") == "" && res.StatusCode != http.StatusGatewayTimeout { // an unknown outcome is no refusal
			n.f.t.Errorf("%d %s without Retry-After", res.StatusCode, answer.Code)
		}
	case answer.ID != 0:
		n.ids = append(n.ids, answer.ID)
	}
}

// many calls f so many times, a number of them at once.
func many(times, atOnce int, f func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range atOnce {
		all.Go(func() {
			for i := int(next.Add(1)); i <= times; i = int(next.Add(1)) {
				f(i)
			}
		})
	}
	all.Wait()
}

// payload returns a JSON string of n bytes. It is random, because the Raft log is compressed.
func payload(n int) string {
	random := make([]byte, n)
	_, _ = rand.Read(random)
	return `"` + base64.RawURLEncoding.EncodeToString(random)[:n-2] + `"`
}

// submission of a job with a payload of so many bytes.
func submissionOf(typ string, n int) string {
	return `{"type":"` + typ + `","payload":` + payload(n) + `}`
}

func TestLittleMemory_large_submissions(t *testing.T) {
	t.Parallel()
	n := newSmallNode(t)
	one := submissionOf("none", job.MaxPayload)
	many(largeJobs, 16, func(int) { n.post(t.Context(), "/v1/jobs", one) })
	batch := "[" + strings.Repeat(one+",", 14) + one + "]"
	many(largeJobs/25, 8, func(int) { n.post(t.Context(), "/v1/jobs/batch", batch) })
	if len(n.ids) < largeJobs/4 {
		t.Errorf("only %d were taken", len(n.ids))
	}
	n.lives()
}

func TestLittleMemory_readers(t *testing.T) {
	t.Parallel()
	n := newSmallNode(t)
	one := submissionOf("none", job.MaxPayload)
	many(largeJobs/8, 4, func(int) { n.post(t.Context(), "/v1/jobs", one) })
	ctx, cancel := context.WithCancel(t.Context())
	var slow sync.WaitGroup
	// Those who ask and do not read, who announce and do not send, and who do nothing.
	for i := range 2 * largeJobs {
		slow.Go(func() {
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.http)
			if err != nil {
				return
			}
			defer c.Close()
			switch i % 5 {
			case 0:
				fmt.Fprintf(c, "GET /v1/jobs?limit=500 HTTP/1.1\r\nHost: localhost\r\n\r\n")
			case 1:
				fmt.Fprintf(c, "GET /v1/jobs/%d HTTP/1.1\r\nHost: localhost\r\n\r\n", n.ids[i%len(n.ids)])
			case 2:
				fmt.Fprintf(c, "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 1048576\r\n\r\n{")
			case 3:
				fmt.Fprintf(c, "GET /v1/events?after=oldest HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
			}
			<-ctx.Done()
		})
	}
	many(largeJobs/3, 8, func(int) { n.post(t.Context(), "/v1/jobs", one) })
	cancel()
	slow.Wait()
	n.lives()
}

func TestLittleMemory_agents(t *testing.T) {
	t.Parallel()
	n := newSmallNode(t)
	one := submissionOf("echo", job.MaxPayload)
	many(largeJobs/4, 8, func(int) { n.post(t.Context(), "/v1/jobs", one) })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	for i := range 4 {
		a, err := agent.New(agent.Config{Addrs: []string{"http://" + n.http}, ID: fmt.Sprintf("a%d", i), Slots: 10_000})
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
	many(largeJobs/8, 8, func(int) { n.post(t.Context(), "/v1/jobs", one) })
	open := slices.Clone(n.ids)
	n.f.eventually("all jobs have ended", func() (bool, string) {
		for len(open) > 0 {
			n.mustLive("as agents work")
			j, err := n.client.Get(bounded(t), open[0])
			if err != nil || !j.State.Terminal() {
				break
			}
			if j.State != job.Completed || len(j.Result) != job.MaxPayload {
				t.Errorf("job %d is %s, with a result of %d bytes", j.ID, j.State, len(j.Result))
			}
			open = open[1:]
		}
		return len(open) == 0, fmt.Sprint(len(open), " jobs are open")
	})
	cancel()
	all.Wait()
	n.lives()
}

// TestLittleMemory_what_stays makes rows that are always in memory: schedules with large
// payloads, and agents that come once and say much of themselves.
func TestLittleMemory_what_stays(t *testing.T) {
	t.Parallel()
	n := newSmallNode(t)
	full := func(err error) bool {
		e, ok := errors.AsType[*client.Error](err)
		return ok && e.Code == "resident_memory_full"
	}
	taken := 0
	for i := range 60 {
		_, err := n.client.PutSchedule(bounded(t), fmt.Sprintf("s%d", i), client.ScheduleDefinition{
			Expressions: []string{"@daily"}, Template: client.Submission{Type: "none", Payload: json.RawMessage(payload(job.MaxPayload))},
		}, client.Precondition{})
		switch {
		case err == nil:
			taken++
		case !full(err):
			t.Fatal(err)
		}
	}
	if taken < 10 || taken == 60 {
		t.Errorf("%d schedules of a MiB were taken", taken)
	}
	for i := range 4 {
		if err := n.client.DeleteSchedule(bounded(t), fmt.Sprintf("s%d", i), client.Precondition{}); err != nil {
			t.Fatal(err)
		}
	}

	labels := map[string]string{}
	for i := range 55 {
		labels[fmt.Sprint("label-", i)] = strings.Repeat("x", job.MaxLabelValue)
	}
	var rejected atomic.Int64
	many(260, 8, func(i int) {
		// A rejected agent keeps trying, so stop it when it logs the rejection.
		ctx, cancel := context.WithCancel(bounded(t))
		defer cancel()
		log := rejectionLog(func() { rejected.Add(1); cancel() })
		a, err := agent.New(agent.Config{
			Addrs: []string{"http://" + n.http}, ID: fmt.Sprint("once-", i), Labels: labels,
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
	if _, err := n.client.Submit(bounded(t), client.Submission{Type: "none"}); err != nil {
		t.Error("a small job is refused: ", err)
	}
	n.stop()
	n.start()
	n.fits("after a start")
}

// rejectionLog is an agent's log. It is called when the agent reports that the cluster has no
// memory for another agent.
type rejectionLog func()

func (rejected rejectionLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("used their share")) {
		rejected()
	}
	return len(line), nil
}
