package main

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// mutant is an agent with a deliberate bug. It consists of the Go agent and a proxy that alters the
// messages in either direction.
type mutant struct {
	// detectingCase is the name of the case that must detect the bug.
	detectingCase string
	// If retriesAfterFatal is set, the mutant restarts the agent after a fatal error.
	retriesAfterFatal bool
	// mutateFromAgent changes the messages that the agent sends, and mutateToAgent changes the
	// messages that the agent receives. Each function returns two lists of messages. The proxy
	// forwards the first list to the recipient, and sends the second list back to the sender.
	mutateFromAgent, mutateToAgent func(p *proxyState, m wire.Message) (on, back []wire.Message)
	// extraSlots makes the agent run with this many more slots than it reports to the node.
	extraSlots int
}

// proxyState holds the state that a mutant keeps between messages.
type proxyState struct {
	process *simulatedProcess

	mu                     sync.Mutex
	messageCountsByAttempt map[wire.AssignedAttempt]int
	withheldAcks           map[wire.AssignedAttempt]wire.Message
	lastDispatchSeqOrFence uint64
}

func forwardUnchanged(m ...wire.Message) (on, back []wire.Message) { return m, nil }

var mutants = map[string]*mutant{
	"frees units before the handler stops": {detectingCase: "resources-revoked", mutateToAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Dispatch != nil && m.Dispatch.Type == blockingJobType {
			m.Dispatch.Resources = nil
		}
		return forwardUnchanged(m)
	}},
	"never resends results": {detectingCase: "results-are-kept", mutateFromAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		if r := m.Result; r != nil {
			if p.messageCountsByAttempt[wire.AssignedAttempt{Job: r.Job, Fence: r.Fence}]++; p.messageCountsByAttempt[wire.AssignedAttempt{Job: r.Job, Fence: r.Fence}] > 1 {
				return nil, nil
			}
		}
		return forwardUnchanged(m)
	}},
	"acknowledges after execution": {detectingCase: "ack-before-execution", mutateFromAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		switch {
		case m.Ack != nil:
			p.withheldAcks[wire.AssignedAttempt{Job: m.Ack.Job, Fence: m.Ack.Fence}] = m
			return nil, nil
		case m.Start != nil:
			return nil, nil
		case m.Result != nil:
			return forwardUnchanged(p.withheldAcks[wire.AssignedAttempt{Job: m.Result.Job, Fence: m.Result.Fence}], m)
		}
		return forwardUnchanged(m)
	}},
	"executes before it acknowledges": {detectingCase: "progress", mutateFromAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		switch {
		case m.Ack != nil:
			p.withheldAcks[wire.AssignedAttempt{Job: m.Ack.Job, Fence: m.Ack.Fence}] = m
			return nil, nil
		case m.Progress != nil:
			return forwardUnchanged(m, p.withheldAcks[wire.AssignedAttempt{Job: m.Progress.Job, Fence: m.Progress.Fence}])
		}
		return forwardUnchanged(m)
	}},
	"ignores lease expiry": {
		detectingCase: "lease-without-answers",
		mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
			if m.Heartbeat != nil { // fake an acknowledgment from the leader
				return []wire.Message{m}, []wire.Message{{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: m.Heartbeat.Seq}}}
			}
			return forwardUnchanged(m)
		},
	},
	"omits waiting attempts": {detectingCase: "slots", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Heartbeat != nil {
			m.Heartbeat.AssignedAttempts = slices.DeleteFunc(m.Heartbeat.AssignedAttempts, func(h wire.AssignedAttempt) bool { return h.NotStarted })
		}
		return forwardUnchanged(m)
	}},
	"omits a revoked attempt that still runs": {
		detectingCase: "blocking-revoked",
		mutateToAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
			if m.Cancel != nil {
				p.lastDispatchSeqOrFence = uint64(m.Cancel.Fence)
			}
			return forwardUnchanged(m)
		},
		mutateFromAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
			if m.Heartbeat != nil && p.lastDispatchSeqOrFence != 0 {
				m.Heartbeat.AssignedAttempts = nil
			}
			return forwardUnchanged(m)
		},
	},
	"repeats completed steps": {detectingCase: "steps-replay", mutateToAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Dispatch != nil {
			m.Dispatch.CompletedSteps = nil
		}
		return forwardUnchanged(m)
	}},
	"overlooks a changed input": {detectingCase: "children-digest", mutateToAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Dispatch != nil {
			m.Dispatch.Payload = bytes.ReplaceAll(m.Dispatch.Payload, []byte("2"), []byte("1"))
		}
		return forwardUnchanged(m)
	}},
	"sends too many children": {detectingCase: "children-pages", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Step != nil && m.Step.Children != nil && m.Step.Children.Offset == 500 {
			m.Step.Children.Jobs = []byte("[{}" + strings.Repeat(",{}", 500) + "]")
		}
		return forwardUnchanged(m)
	}},
	"never replaces its reported state": {detectingCase: "twin-reconnect", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Twin != nil {
			m.Twin.ReplaceReported = false
		}
		return forwardUnchanged(m)
	}},
	"omits its outbox": {detectingCase: "lists", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Heartbeat != nil {
			m.Heartbeat.UnackedResults = nil
		}
		return forwardUnchanged(m)
	}},
	"omits last_dispatch_seq": {detectingCase: "hello", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Heartbeat != nil {
			m.Heartbeat.HighestDispatchSeq = 0
		}
		return forwardUnchanged(m)
	}},
	"reports last_dispatch_seq too early": {detectingCase: "lists", mutateFromAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Heartbeat != nil {
			m.Heartbeat.HighestDispatchSeq = max(m.Heartbeat.HighestDispatchSeq, p.lastDispatchSeqOrFence)
			m.Heartbeat.AssignedAttempts, m.Heartbeat.UnackedResults = nil, nil
		}
		return forwardUnchanged(m)
	}, mutateToAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Dispatch != nil {
			p.lastDispatchSeqOrFence = m.Dispatch.DispatchSeq
		}
		return forwardUnchanged(m)
	}},
	"sends a heartbeat before the welcome": {detectingCase: "hello", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Hello != nil {
			return forwardUnchanged(m, wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1000, HighestDispatchSeq: 1}})
		}
		return forwardUnchanged(m)
	}},
	"runs more jobs than it has slots": {detectingCase: "slots", extraSlots: 1, mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Hello != nil {
			m.Hello.Slots--
		}
		return forwardUnchanged(m)
	}},
	"reports a revoked attempt": {detectingCase: "cancel-with-drop", mutateToAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if c := m.Cancel; c != nil && c.Revoked {
			return []wire.Message{m}, []wire.Message{{Result: &wire.Result{Job: c.Job, Fence: c.Fence, Outcome: "failed"}}}
		}
		return forwardUnchanged(m)
	}},
	"acknowledges an older attempt": {detectingCase: "older-fence", mutateToAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		if d := m.Dispatch; d != nil {
			if p.lastDispatchSeqOrFence > uint64(d.Fence) {
				return nil, []wire.Message{{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}}}
			}
			p.lastDispatchSeqOrFence = uint64(d.Fence)
		}
		return forwardUnchanged(m)
	}},
	"executes a duplicate dispatch": {detectingCase: "dispatch-twice", mutateToAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		if d := m.Dispatch; d != nil {
			id := wire.AssignedAttempt{Job: d.Job, Fence: d.Fence}
			if p.messageCountsByAttempt[id]++; p.messageCountsByAttempt[id] == 2 {
				return []wire.Message{m}, []wire.Message{
					{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: []wire.LogLine{{Seq: 1, Level: "info", Text: "once more"}}}},
					{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}},
				}
			}
		}
		return forwardUnchanged(m)
	}},
	"leaves a gap in the log": {detectingCase: "log", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Log != nil {
			for i := range m.Log.Lines {
				m.Log.Lines[i].Seq *= 2
			}
		}
		return forwardUnchanged(m)
	}},
	"never resends log lines": {detectingCase: "log", mutateFromAgent: func(p *proxyState, m wire.Message) (_, _ []wire.Message) {
		if l := m.Log; l != nil {
			id := wire.AssignedAttempt{Job: l.Job, Fence: l.Fence}
			if p.messageCountsByAttempt[id]++; p.messageCountsByAttempt[id] > 1 {
				return nil, nil
			}
		}
		return forwardUnchanged(m)
	}},
	"converts job IDs to floats": {detectingCase: "large-numbers", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Ack != nil {
			m.Ack.Job = job.ID(float64(m.Ack.Job))
		}
		return forwardUnchanged(m)
	}},
	"ignores credit": {detectingCase: "calls-credit", mutateToAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Call != nil {
			m.Call.InitialCreditBytes = 1 << 30
		}
		return forwardUnchanged(m)
	}},
	"exits without a bye": {detectingCase: "sigterm", mutateFromAgent: func(_ *proxyState, m wire.Message) (_, _ []wire.Message) {
		if m.Bye != nil {
			return nil, nil
		}
		return forwardUnchanged(m)
	}},
	"reconnects after a fatal error": {detectingCase: "fatal-error", retriesAfterFatal: true},
	"exits on an unknown message":    {detectingCase: "unknown-is-skipped"},
	"sends an unknown field":         {detectingCase: "job"},
}

// installProxy starts a proxy for each node in cfg, and replaces the node's address with the
// proxy's.
func (m *mutant) installProxy(t *testing.T, process *simulatedProcess, cfg *agent.Config) {
	t.Helper()
	cfg.Slots += m.extraSlots
	p := &proxyState{process: process, messageCountsByAttempt: map[wire.AssignedAttempt]int{}, withheldAcks: map[wire.AssignedAttempt]wire.Message{}}
	for i, addr := range cfg.Addrs {
		cfg.Addrs[i] = process.host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { m.serveProxy(w, r, p, addr) })).URL
	}
}

func (m *mutant) serveProxy(w http.ResponseWriter, r *http.Request, p *proxyState, addr string) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	protocols := []string{wire.SubprotocolJSON}
	node, _, err := websocket.Dial(ctx, addr+wire.ConnectPath, &websocket.DialOptions{HTTPClient: p.process.host.HTTPClient(), Subprotocols: protocols})
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer node.CloseNow()
	ag, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: protocols})
	if err != nil {
		return
	}
	defer ag.CloseNow()
	node.SetReadLimit(wire.MaxFrameSize)
	ag.SetReadLimit(wire.MaxFrameSize)
	go func() {
		defer cancel()
		m.relayFrames(ctx, p, ag, node, m.mutateFromAgent)
	}()
	m.relayFrames(ctx, p, node, ag, m.mutateToAgent)
}

// relayFrames forwards frames until either connection closes. If the change function is not nil, it
// is applied to each message.
func (m *mutant) relayFrames(ctx context.Context, p *proxyState, from, to *websocket.Conn, change func(*proxyState, wire.Message) (_, _ []wire.Message)) {
	for {
		_, frame, err := from.Read(ctx)
		if err != nil {
			_ = to.Close(max(websocket.CloseStatus(err), websocket.StatusNormalClosure), "")
			return
		}
		if m == mutants["exits on an unknown message"] && bytes.Contains(frame, []byte("novelty")) {
			_ = p.process.killGroup()
		}
		msgs, err := wire.DecodeFrame(wire.JSON, frame, wire.DecodeLimits{})
		if err != nil {
			return
		}
		var on, back []wire.Message
		p.mu.Lock()
		for _, msg := range msgs {
			if msg.Welcome != nil {
				msg.Welcome.NodeURLs = nil // otherwise the agent could bypass the proxy
			}
			if change == nil {
				on = append(on, msg)
				continue
			}
			x, y := change(p, msg)
			on, back = append(on, x...), append(back, y...)
		}
		p.mu.Unlock()
		if m.write(ctx, to, on) != nil || m.write(ctx, from, back) != nil {
			return
		}
	}
}

func (m *mutant) write(ctx context.Context, to *websocket.Conn, msgs []wire.Message) error {
	if len(msgs) == 0 {
		return nil
	}
	frame, err := wire.AppendFrame(nil, wire.JSON, msgs)
	if err != nil {
		return err
	}
	if m == mutants["sends an unknown field"] {
		frame = bytes.ReplaceAll(frame, []byte(`"outcome":"completed"`), []byte(`"outcome":"completed","log_sequence":0`))
	}
	return to.Write(ctx, websocket.MessageText, frame)
}

// TestMutants tests the conformance cases themselves. Each mutant must fail the case that is meant
// to detect it.
func TestMutants(t *testing.T) {
	t.Parallel()
	cases := allCases(t)
	for name, m := range mutants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &cases[slices.IndexFunc(cases, func(c Case) bool { return c.Name == m.detectingCase })]
			if r := runSimulated(t, c, wire.JSON, m); r.Violation == nil {
				t.Errorf("case %s did not detect the mutant", c.Name)
			}
			// The case must pass if the proxy changes nothing.
			requirePass(t, runSimulated(t, c, wire.JSON, new(mutant)))
		})
	}
}
