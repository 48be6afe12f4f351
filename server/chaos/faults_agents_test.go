//go:build linux

package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxPauseDuration is the longest time for which a node is paused. The kernel kills a node that
// makes no progress for 30 seconds; see docs/operations/cluster.md.
const maxPauseDuration = 20 * time.Second

// leaseFaults returns the faults that target leases, heartbeats, the agent protocol and repeated
// requests.
func leaseFaults() []fault {
	return []fault{
		{name: "delay-heartbeats", baseDuration: 3 * time.Second, scalesWithLease: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// Delay the messages from agents for less than the lease duration, but deliver the
			// messages to agents on time. The heartbeats that reach the leader are then outdated:
			// they do not list the most recently dispatched jobs.
			var links []directedLink
			for _, p := range h.agents {
				for _, n := range h.nodes {
					links = append(links, directedLink{p.config.ID, n.name})
				}
			}
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
				h.net.block(links...)
				ctxutil.Sleep(ctx, h.lease*time.Duration(47+r.IntN(30))/100)
				h.net.heal()
				ctxutil.Sleep(ctx, time.Duration(300+r.IntN(400))*time.Millisecond)
			}
			return nil
		}},
		{name: "grown-lease", baseDuration: 6 * time.Second, minNodes: 3, needsRoot: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// Isolate an agent that relies on a grown lease, and replace the leader that granted the lease.
			c := h.jobWorkload.newShuffledClient(r, credentials.submitter)
			j := h.startLongCommand(ctx, c)
			if j == nil {
				return nil
			}
			n, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			h.net.block(linksBetween([]string{j.Attempts[len(j.Attempts)-1].Agent}, h.nodeNames())...)
			h.recordLeaderKill()
			h.killNode(n)
			ctxutil.Sleep(ctx, duration)
			_, _ = c.Jobs.Cancel(ctx, j.ID, "") // if this fails, the command finishes by itself
			return nil
		}},
		{name: "pause-leader-lease", baseDuration: 2500 * time.Millisecond, minNodes: 3, scalesWithLease: true, inject: func(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
			// Pause the leader for about one lease. When it resumes, it has unread heartbeats from
			// agents whose leases are about to expire.
			n, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			n.process().pause()
			defer n.process().resume()
			ctxutil.Sleep(ctx, min(duration, maxPauseDuration))
			return nil
		}},
		{name: "bad-agents", baseDuration: 4 * time.Second, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			ctx, cancel := context.WithTimeout(ctx, duration)
			defer cancel()
			var wg sync.WaitGroup
			for i, fault := range []string{"silent", "rejects", "invents"} {
				a := &misbehavingAgent{id: fmt.Sprintf("bad-agent-%d", i+1), misbehavior: fault, nodeAddr: h.nodes[r.IntN(len(h.nodes))].proxyHTTPAddr}
				wg.Go(func() { a.run(ctx) })
			}
			wg.Wait()
			return nil
		}},
		{name: "repeat-requests", baseDuration: 1500 * time.Millisecond, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; ctxutil.Sleep(ctx, 50*time.Millisecond) {
				h.jobWorkload.submitWithSameRequestID(ctx, h.shuffledAddrs(r), fmt.Sprintf("repeated-%x", r.Uint64()))
			}
			return nil
		}},
	}
}

// submitWithSameRequestID submits one job repeatedly to all nodes with the same request ID.
func (jw *jobWorkload) submitWithSameRequestID(ctx context.Context, addrs []string, name string) {
	body, err := json.Marshal(map[string]any{
		"type": "work", "payload": workPayload{SubmissionToken: name, Behavior: "quick"}, "metadata": map[string]string{"token": name},
		"max_attempts": 20, "retry": map[string]any{"backoff": "fixed", "initial": "50ms"},
	})
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	start := time.Now()
	var first *job.Job
	last := fmt.Errorf("no node accepted the request")
	for i := range 6 {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, addrs[i%len(addrs)]+"/v1/jobs", bytes.NewReader(body))
		if err != nil {
			panic(err)
		}
		req.Header.Set("Authorization", "Bearer "+credentials.submitter)
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Orrery-Request-Id", name)
		resp, err := pooledHTTPClient.Do(req)
		if err != nil {
			last = err
			continue
		}
		j := new(job.Job)
		err = json.NewDecoder(resp.Body).Decode(j)
		_ = resp.Body.Close()
		if resp.StatusCode/100 == 2 && err == nil && first == nil {
			first = j
		}
	}
	if first != nil {
		last = nil
	}
	jw.recordSubmission(ctx, name, first, last, time.Since(start), false)
}

// misbehavingAgent is an agent that sends heartbeats but never runs the jobs dispatched to it.
type misbehavingAgent struct {
	id, nodeAddr string
	// misbehavior is "silent" (never acknowledges a dispatch), "rejects" (rejects every dispatch)
	// or "invents" (its heartbeats list attempts that it does not hold).
	misbehavior string

	conn                  *websocket.Conn
	mu                    sync.Mutex
	highestNodeMessageSeq uint64
	heartbeatSeq          uint64
}

// run connects and reconnects until ctx is done.
func (a *misbehavingAgent) run(ctx context.Context) {
	for ctx.Err() == nil {
		a.connect(ctx)
		ctxutil.Sleep(ctx, 100*time.Millisecond)
	}
}

func (a *misbehavingAgent) connect(ctx context.Context) {
	// Reads and writes do not use ctx, because cancelling it would close the connection before the
	// bye message is sent.
	var err error
	a.conn, _, err = websocket.Dial(ctx, "https://"+a.nodeAddr+wire.ConnectPath, &websocket.DialOptions{
		Subprotocols: []string{wire.SubprotocolMsgpack}, HTTPHeader: http.Header{"Authorization": {"Bearer " + credentials.misbehavingAgent}},
		HTTPClient: newHTTPClient(&http.Transport{IdleConnTimeout: time.Second}),
	})
	if err != nil {
		return
	}
	defer a.conn.CloseNow()
	a.conn.SetReadLimit(wire.MaxFrameSize)
	a.mu.Lock()
	hello := &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: a.id, Slots: 200, Capabilities: []job.Capability{{Type: "work"}}, HighestDispatchSeq: a.highestNodeMessageSeq}
	a.mu.Unlock()
	a.send(wire.Message{Hello: hello})
	reading := make(chan struct{})
	welcomed := make(chan struct{})
	go func() {
		defer close(reading)
		a.read(welcomed)
	}()
	select {
	case <-welcomed:
	case <-reading:
		return
	case <-ctx.Done():
		return
	}
	for {
		a.sendHeartbeat()
		select {
		case <-ctx.Done():
			a.sendHeartbeat()
			a.send(wire.Message{Bye: &wire.Bye{Reason: "enough"}})
			select {
			case <-reading:
			case <-time.After(2 * time.Second):
			}
			return
		case <-reading:
			return
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// read handles incoming messages until the connection closes.
func (a *misbehavingAgent) read(welcomed chan struct{}) {
	first := sync.OnceFunc(func() { close(welcomed) })
	for {
		_, b, err := a.conn.Read(context.Background())
		if err != nil {
			return
		}
		msgs, err := wire.DecodeFrame(wire.Msgpack, b, wire.DecodeLimits{})
		if err != nil {
			return
		}
		var out []wire.Message
		a.mu.Lock()
		for _, m := range msgs {
			switch {
			case m.Welcome != nil:
				a.highestNodeMessageSeq = max(a.highestNodeMessageSeq, m.Welcome.DispatchSeq)
				first()
			case m.HeartbeatAck != nil:
				a.highestNodeMessageSeq = max(a.highestNodeMessageSeq, m.HeartbeatAck.DispatchSeq)
			case m.Dispatch != nil:
				a.highestNodeMessageSeq = max(a.highestNodeMessageSeq, m.Dispatch.DispatchSeq)
				if a.misbehavior == "rejects" {
					out = append(out, wire.Message{Reject: &wire.Reject{Job: m.Dispatch.Job, Fence: m.Dispatch.Fence, Reason: "this agent rejects every job"}})
				}
			}
		}
		a.mu.Unlock()
		a.send(out...)
	}
}

func (a *misbehavingAgent) sendHeartbeat() {
	a.mu.Lock()
	a.heartbeatSeq++
	hb := &wire.Heartbeat{Seq: a.heartbeatSeq, HighestDispatchSeq: a.highestNodeMessageSeq}
	a.mu.Unlock()
	if a.misbehavior == "invents" {
		for i := range 20 {
			hb.AssignedAttempts = append(hb.AssignedAttempts, wire.AssignedAttempt{Job: job.ID(1 + i), Fence: job.Fence(1 + i)})
		}
	}
	a.send(wire.Message{Heartbeat: hb})
}

func (a *misbehavingAgent) send(msgs ...wire.Message) {
	if len(msgs) == 0 {
		return
	}
	b, err := wire.AppendFrame(nil, wire.Msgpack, msgs)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = a.conn.Write(ctx, websocket.MessageBinary, b)
}
