package replaytest

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// A proxy is the agent's only server. It passes effects to their trials, and relays the agent protocol
// to the node, replacing acknowledgments with requests for a replay.
type proxy struct {
	nodeURL    string
	httpClient *http.Client

	trials     sync.Map // the ID of a root program → *trial
	attempts   sync.Map // attemptID → *attempt
	milestones sync.Map // a set of milestone

	replays, suspensions atomic.Int64
}

type attemptID struct {
	job   job.ID
	fence job.Fence
}

type attempt struct {
	*trial
	programID string
	// historyLength counts the outcomes that preceded the attempt.
	historyLength int
	sagaRequests  sync.Map // a sequence number → *wire.StepSaga
}

// A milestone is a point that a step can pass in several attempts.
type milestone struct {
	stepID
	name string
}

func (p *proxy) isFirst(m milestone) bool {
	_, passed := p.milestones.LoadOrStore(m, nil)
	return !passed
}

func (p *proxy) trial(programID string) *trial {
	root, _, _ := strings.Cut(programID, "/")
	tr, _ := p.trials.Load(root)
	return tr.(*trial)
}

func (p *proxy) attempt(id job.ID, fence job.Fence) *attempt {
	a, _ := p.attempts.Load(attemptID{id, fence})
	return a.(*attempt)
}

func (p *proxy) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /effects", p.serveEffect)
	mux.HandleFunc(wire.ConnectPath, p.serveAgent)
	return mux
}

func (p *proxy) serveEffect(w http.ResponseWriter, req *http.Request) {
	var r report
	if err := json.NewDecoder(req.Body).Decode(&r); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	_ = json.NewEncoder(w).Encode(p.trial(r.Program).perform(req.Context(), r))
}

func (p *proxy) serveAgent(w http.ResponseWriter, req *http.Request) {
	ctx := req.Context()
	format, protocols := wire.JSON, []string{wire.SubprotocolJSON}
	if strings.Contains(req.Header.Get("Sec-WebSocket-Protocol"), wire.SubprotocolMsgpack) {
		format, protocols = wire.Msgpack, []string{wire.SubprotocolMsgpack}
	}
	node, _, err := websocket.Dial(ctx, p.nodeURL+wire.ConnectPath, &websocket.DialOptions{HTTPClient: p.httpClient, Subprotocols: protocols})
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer node.CloseNow()
	agent, err := websocket.Accept(w, req, &websocket.AcceptOptions{Subprotocols: protocols})
	if err != nil {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { relay(ctx, format, agent, node, p.fromAgent) })
	relay(ctx, format, node, agent, p.fromNode)
	wg.Wait()
}

// relay forwards frames until either connection closes. inspect may change each message.
func relay(ctx context.Context, format wire.Format, from, to *websocket.Conn, inspect func(context.Context, *wire.Message)) {
	defer to.CloseNow()
	from.SetReadLimit(wire.MaxFrameSize)
	for {
		frameType, frame, err := from.Read(ctx)
		if err != nil {
			return
		}
		messages, err := wire.DecodeFrame(format, frame, wire.DecodeLimits{})
		if err != nil {
			return
		}
		for i := range messages {
			inspect(ctx, &messages[i])
		}
		frame, err = wire.AppendFrame(nil, format, messages)
		if err != nil || to.Write(ctx, frameType, frame) != nil {
			return
		}
	}
}

func (p *proxy) fromAgent(ctx context.Context, m *wire.Message) {
	switch {
	case m.Step != nil:
		a := p.attempt(m.Step.Job, m.Step.Fence)
		a.log(">", m)
		if m.Step.Saga != nil {
			a.sagaRequests.Store(m.Step.Seq, m.Step.Saga)
		}
	case m.Result != nil:
		a := p.attempt(m.Result.Job, m.Result.Fence)
		a.log(">", m)
		if m.Result.Outcome == "replay" {
			p.replays.Add(1)
		} else if len(m.Result.Waits) > 0 {
			p.suspensions.Add(1)
		}
		for _, name := range m.Result.Waits {
			if id := (stepID{a.programID, name}); p.isFirst(milestone{id, "suspended"}) {
				go a.sendWhenSuspended(context.WithoutCancel(ctx), m.Result.Job, a.statement(id).WhenSuspended, name)
			}
		}
	}
}

func (p *proxy) fromNode(ctx context.Context, m *wire.Message) {
	switch {
	case m.Welcome != nil:
		m.Welcome.NodeURLs = nil // the agent must not bypass the proxy
	case m.Dispatch != nil:
		p.recordDispatch(*m.Dispatch)
	case m.StepAck != nil:
		m.StepAck = p.interceptAck(ctx, m.StepAck)
	}
}

func (p *proxy) recordDispatch(d wire.Dispatch) {
	var payload struct{ ID string }
	_ = json.Unmarshal(d.Payload, &payload) // every job is a program
	a := &attempt{trial: p.trial(payload.ID), programID: payload.ID, historyLength: len(d.CompletedSteps) + d.MoreSteps}
	p.attempts.Store(attemptID{d.Job, d.Fence}, a)
	a.addJob(d.Job)
	d.Payload = nil // keep the transcript short
	d.CompletedSteps = nil
	a.log("< dispatch", d)
}

// interceptAck may request a replay at a boundary: an acknowledgment of something new in the job's state.
// Other replays could prevent progress.
func (p *proxy) interceptAck(ctx context.Context, ack *wire.StepAck) *wire.StepAck {
	a := p.attempt(ack.Job, ack.Fence)
	id := stepID{a.programID, ack.Name}
	s := a.statement(id)
	if ack.Outcome != nil {
		a.recorded.open(s.Name)
		if ack.Outcome.Error == nil && p.isFirst(milestone{id, "succeeded"}) {
			a.send(context.WithoutCancel(ctx), ack.Job, s.AfterOutcome, ack.Name)
		}
	}

	// An overloaded node acknowledges a race with children without storing it, so its timers have not started.
	hasChildren := slices.ContainsFunc(s.Body, func(branch statement) bool { return branch.Op == opInvoke })
	isPostponed := hasChildren && ack.Pending && ack.Created == 0
	started := !isPostponed && p.isFirst(milestone{id, "started"})
	if started && s.AfterDeadline != (event{}) {
		time.Sleep(5 * time.Millisecond)
		a.send(context.WithoutCancel(ctx), ack.Job, s.AfterDeadline, ack.Name)
	}
	isBoundary := started || s.Op == opStep || lastNumber(ack) > a.historyLength
	if request, ok := a.sagaRequests.Load(ack.Seq); ok {
		// A step whose start is recorded counts as interrupted unless its function runs.
		saga := request.(*wire.StepSaga)
		isBoundary = saga.Action == wire.SagaFinish && p.isFirst(milestone{stepID{a.programID, saga.Name}, "finished"})
	}
	if !isBoundary || ack.RejectionReason != "" || !a.shouldReplay() {
		a.log("< step_ack", ack)
		return ack
	}
	a.log("< replay instead of", ack)
	return &wire.StepAck{Job: ack.Job, Fence: ack.Fence, Name: ack.Name, Seq: ack.Seq, Replay: true}
}

// lastNumber returns the number of the last outcome in ack, or zero.
func lastNumber(ack *wire.StepAck) int {
	switch {
	case ack.Outcome != nil:
		return ack.Outcome.Number
	case ack.Page != nil && len(ack.Page.Outcomes) > 0:
		return ack.Page.Outcomes[len(ack.Page.Outcomes)-1].Number
	}
	return 0
}
