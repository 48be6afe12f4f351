package builtin

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// fakeNode dispatches jobs to an agent over a real connection and forwards the agent's messages to
// fromAgent.
type fakeNode struct {
	t         testing.TB
	toAgent   chan wire.Message
	fromAgent chan wire.Message
	lastJobID job.ID
	welcome   wire.Welcome

	mu sync.Mutex
	// While ignoreHeartbeats is set, the node does not acknowledge heartbeats. leaseRenewedAt is
	// when the last acknowledged heartbeat arrived.
	ignoreHeartbeats bool
	leaseRenewedAt   time.Time
	// longestRenewalGap is the longest time between two renewals.
	longestRenewalGap time.Duration
}

// newFakeNode starts a fake node and returns it with its URL.
func newFakeNode(t testing.TB) (n *fakeNode, url string) {
	t.Helper()
	n = newUnservedFakeNode(t)
	server := httptest.NewServer(n)
	t.Cleanup(server.Close)
	return n, server.URL
}

// newUnservedFakeNode returns a fake node that the caller must serve.
func newUnservedFakeNode(t testing.TB) *fakeNode {
	return &fakeNode{
		t: t, toAgent: make(chan wire.Message, 100), fromAgent: make(chan wire.Message, 10_000),
		welcome: wire.Welcome{SessionID: "s", LeaseMillis: 3_600_000, LeaseMarginMillis: 1000, HeartbeatIntervalMillis: 600_000},
	}
}

// handleHeartbeat acknowledges a heartbeat unless ignoreHeartbeats is set.
func (n *fakeNode) handleHeartbeat(hb *wire.Heartbeat) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ignoreHeartbeats {
		return
	}
	n.renewLeaseLocked()
	n.toAgent <- wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: hb.Seq}}
}

func (n *fakeNode) renewLeaseLocked() {
	now := time.Now()
	n.longestRenewalGap = max(n.longestRenewalGap, now.Sub(cmp.Or(n.leaseRenewedAt, now)))
	n.leaseRenewedAt = now
}

// leaseMayHaveLapsed reports whether a stall may have cost the agent its lease, and so its jobs.
func (n *fakeNode) leaseMayHaveLapsed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.longestRenewalGap.Milliseconds() > n.welcome.LeaseMillis/6
}

func (n *fakeNode) stopHeartbeatAcks() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ignoreHeartbeats = true
}

// leaseExpiry returns the time at which a cluster would reassign the agent's jobs.
func (n *fakeNode) leaseExpiry() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leaseRenewedAt.Add(time.Duration(n.welcome.LeaseMillis) * time.Millisecond)
}

// startDefaultAgent starts an agent with the demo handlers and exec.
func startDefaultAgent(t testing.TB) *fakeNode {
	t.Helper()
	return startAgentWithHandlers(t, func(a *agent.Agent) {
		Register(a)
		RegisterExec(a, ExecConfig{Grace: 300 * time.Millisecond, Env: []string{"PASSED_*"}})
	})
}

// startAgentWithHandlers starts an agent with the handlers that the register function adds, and
// waits for the agent to connect.
func startAgentWithHandlers(t testing.TB, register func(*agent.Agent), resources ...agent.Resource) *fakeNode {
	t.Helper()
	n, url := newFakeNode(t)
	a, err := agent.New(agent.Config{Addrs: []string{url}, Slots: 4, Resources: resources, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	register(a)
	ended := make(chan error, 1)
	go func() { ended <- a.Run(t.Context()) }()
	t.Cleanup(func() {
		_ = a.Close()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	if m := <-n.fromAgent; m.Hello == nil {
		t.Fatalf("got first message %+v, want a hello", m)
	}
	return n
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	ignore := n.ignoreHeartbeats
	n.mu.Unlock()
	if ignore {
		http.Error(w, "node unavailable", http.StatusBadGateway)
		return
	}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: wire.Subprotocols()})
	if err != nil {
		return
	}
	defer ws.CloseNow()
	ws.SetReadLimit(wire.MaxFrameSize)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case m := <-n.toAgent:
				b, _ := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{m})
				_ = ws.Write(context.Background(), websocket.MessageBinary, b) //nolint:usetesting // must not end with the test
			}
		}
	}()
	for {
		_, b, err := ws.Read(ctx)
		if err != nil {
			return
		}
		msgs, err := wire.DecodeFrame(wire.Msgpack, b, wire.DecodeLimits{})
		if err != nil {
			n.t.Error(err)
		}
		for _, m := range msgs {
			switch {
			case m.Hello != nil:
				n.mu.Lock()
				n.renewLeaseLocked()
				welcome := n.welcome
				n.mu.Unlock()
				n.toAgent <- wire.Message{Welcome: &welcome}
			case m.Checkpoint != nil:
				n.toAgent <- wire.Message{CheckpointAck: &wire.CheckpointAck{Job: m.Checkpoint.Job, Fence: m.Checkpoint.Fence, Seq: m.Checkpoint.Seq}}
			case m.Heartbeat != nil:
				n.handleHeartbeat(m.Heartbeat)
			case m.Result != nil:
				n.toAgent <- wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: m.Result.Fence, Accepted: true}}
			}
			n.fromAgent <- m
		}
	}
}

func (n *fakeNode) dispatchJob(typ, payload string, mods ...func(*wire.Dispatch)) job.ID {
	n.lastJobID++
	d := &wire.Dispatch{Job: n.lastJobID, Fence: 5, Type: typ, Queue: "default", Attempt: 1, MaxAttempts: 5, Payload: job.JSON(payload)}
	for _, m := range mods {
		m(d)
	}
	n.toAgent <- wire.Message{Dispatch: d}
	return n.lastJobID
}

// jobOutcome holds everything that the agent reported about a job.
type jobOutcome struct {
	*wire.Result
	logLines        []wire.LogLine
	progressReports []wire.Progress
	checkpoint      string
}

// waitForOutcome collects the agent's messages until a result arrives. If the seen callback is not
// nil, it is called for each message.
func (n *fakeNode) waitForOutcome(seen func(wire.Message)) jobOutcome {
	n.t.Helper()
	var o jobOutcome
	for {
		select {
		case m := <-n.fromAgent:
			switch {
			case m.Log != nil:
				o.logLines = append(o.logLines, m.Log.Lines...)
			case m.Checkpoint != nil:
				o.checkpoint = string(m.Checkpoint.Data)
			case m.Progress != nil:
				o.progressReports = append(o.progressReports, *m.Progress)
			case m.Result != nil:
				o.Result = m.Result
			}
			if seen != nil {
				seen(m)
			}
			if o.Result != nil {
				return o
			}
		case <-time.After(2 * time.Minute):
			n.t.Fatal("timed out waiting for a result")
		}
	}
}

// decodeResult decodes the result of a job. It fails the test if the job failed.
func decodeResult[R any](t *testing.T, o jobOutcome) (r R) {
	t.Helper()
	if o.Error != nil {
		t.Fatalf("%s: %+v", o.Outcome, o.Error)
	}
	if err := json.Unmarshal(o.Result.Result, &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// assertFailure checks that the job failed with the given error kind, and that the error message
// contains the given substring.
func assertFailure(t *testing.T, o jobOutcome, kind, substring string) {
	t.Helper()
	if o.Error == nil || o.Error.Kind != kind || !strings.Contains(o.Error.Message, substring) {
		t.Errorf("got %s %+v, want %s with %q", o.Outcome, o.Error, kind, substring)
	}
}

// runJob dispatches a job and waits for its outcome.
func (n *fakeNode) runJob(typ, payload string, mods ...func(*wire.Dispatch)) jobOutcome {
	n.t.Helper()
	n.dispatchJob(typ, payload, mods...)
	return n.waitForOutcome(nil)
}

func (n *fakeNode) sendCancel(id job.ID) {
	n.toAgent <- wire.Message{Cancel: &wire.Cancel{Job: id, Fence: 5, Reason: "enough"}}
}

func assertDiscarded(t *testing.T, o jobOutcome, reason string) {
	t.Helper()
	if o.Outcome != "completed" || !o.ResultDiscarded || !strings.Contains(o.Warning, reason) {
		t.Errorf("got the outcome %s, the error %+v and the warning %q, want a discarded result with %q", o.Outcome, o.Error, o.Warning, reason)
	}
}
