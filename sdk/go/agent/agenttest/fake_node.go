package agenttest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// fakeNode is the cluster's side of the protocol, for one job. It is the transport of the
// agent's HTTP client.
type fakeNode struct {
	job   *wire.Dispatch
	lease time.Duration
	// isCall means that the job is given as a call; answered is closed when
	// there is a result, or none will come.
	isCall      bool
	resultReady chan struct{}
	// ctx ends with close; serving are the connections.
	ctx       context.Context //nolint:containedctx // it is the node's own
	cancelCtx context.CancelFunc
	connWG    sync.WaitGroup
	// rejected is closed when the agent hands the job back.
	rejected chan struct{}

	mu sync.Mutex
	// ws is the connection; nil when there is none. Who writes holds writing.
	ws      *websocket.Conn
	writeMu sync.Mutex
	// partitioned refuses connections. linked is closed while there is one that was welcomed.
	partitioned bool
	connected   chan struct{}
	// dispatched means that the job was dispatched; ended that its result came.
	dispatched, hasResult bool
	rejectReason          string
	lastLogSeq            int64
	recorded              Outcome
}

func newFakeNode(d *wire.Dispatch, called bool, lease time.Duration) *fakeNode {
	n := &fakeNode{job: d, isCall: called, resultReady: make(chan struct{}), lease: lease, rejected: make(chan struct{}), connected: make(chan struct{})}
	n.ctx, n.cancelCtx = context.WithCancel(context.Background())
	return n
}

var errPartitioned = errors.New("agenttest: the agent is cut off")

// RoundTrip answers the handshake of a WebSocket whose other end the node serves.
func (n *fakeNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.partitioned || n.ctx.Err() != nil {
		return nil, errPartitioned
	}
	near, far := net.Pipe()
	w := &upgradeRecorder{conn: near, header: http.Header{}}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: wire.Subprotocols()})
	if err != nil {
		return nil, err
	}
	ws.SetReadLimit(wire.MaxFrameSize)
	n.ws = ws
	n.connWG.Go(func() { n.serve(ws) })
	return &http.Response{
		StatusCode: w.status, Status: http.StatusText(w.status), Header: w.header,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: far, Request: r,
	}, nil
}

// upgradeRecorder is the ResponseWriter of a handshake.
type upgradeRecorder struct {
	conn   net.Conn
	header http.Header
	status int
	body   bytes.Buffer
}

func (u *upgradeRecorder) Header() http.Header         { return u.header }
func (u *upgradeRecorder) WriteHeader(status int)      { u.status = status }
func (u *upgradeRecorder) Write(p []byte) (int, error) { return u.body.Write(p) }

func (u *upgradeRecorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return u.conn, bufio.NewReadWriter(bufio.NewReader(u.conn), bufio.NewWriter(u.conn)), nil
}

// serve reads from one connection until it ends.
func (n *fakeNode) serve(ws *websocket.Conn) {
	defer n.handleDisconnect(ws)
	format, _ := wire.FormatForSubprotocol(ws.Subprotocol())
	for {
		_, frame, err := ws.Read(n.ctx)
		if err != nil {
			return
		}
		msgs, err := wire.DecodeFrame(format, frame, wire.DecodeLimits{})
		if err != nil {
			return
		}
		var answers []wire.Message
		for i := range msgs {
			answers = n.handleMessage(answers, &msgs[i])
		}
		if len(answers) > 0 {
			n.send(ws, answers...)
		}
		for i := range msgs {
			if msgs[i].Hello != nil {
				n.markConnected()
			}
		}
	}
}

func (n *fakeNode) send(ws *websocket.Conn, msgs ...wire.Message) {
	format, _ := wire.FormatForSubprotocol(ws.Subprotocol())
	frame, err := wire.AppendFrame(nil, format, msgs)
	if err != nil {
		panic(err) // of our own making
	}
	kind := websocket.MessageBinary
	if format == wire.JSON {
		kind = websocket.MessageText
	}
	n.writeMu.Lock()
	defer n.writeMu.Unlock()
	_ = ws.Write(n.ctx, kind, frame) // who reads sees that it is gone
}

// handleMessage records a message and adds what a node answers.
func (n *fakeNode) handleMessage(answers []wire.Message, m *wire.Message) []wire.Message {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case m.Hello != nil:
		ms := n.lease.Milliseconds()
		answers = append(answers, wire.Message{Welcome: &wire.Welcome{
			Session: "agenttest", Node: "agenttest", Cluster: "agenttest",
			Lease: ms, Margin: ms / 5, Heartbeat: max(ms/3, 1),
		}})
		if !n.dispatched {
			n.dispatched = true
			answers = append(answers, n.startMessage())
		}
	case m.Heartbeat != nil:
		answers = append(answers, wire.Message{Beat: &wire.Beat{Seq: m.Heartbeat.Seq}})
	case m.Log != nil:
		n.recordLogLines(m.Log.Lines)
		answers = append(answers, wire.Message{LogAck: &wire.LogAck{Job: m.Log.Job, Fence: m.Log.Fence, Seq: n.lastLogSeq}})
	case m.Checkpoint != nil:
		n.recorded.Checkpoint = m.Checkpoint.Data
		answers = append(answers, wire.Message{CheckpointAck: &wire.CheckpointAck{Job: m.Checkpoint.Job, Fence: m.Checkpoint.Fence, Seq: m.Checkpoint.Seq}})
	case m.Step != nil:
		n.recorded.Steps = append(n.recorded.Steps, m.Step.Name)
		answers = append(answers, wire.Message{StepAck: &wire.StepAck{Job: m.Step.Job, Fence: m.Step.Fence, Name: m.Step.Name}})
	case m.Progress != nil:
		n.recordProgress(m.Progress)
	case m.Result != nil:
		n.recordResult(m.Result)
		answers = append(answers, wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: m.Result.Fence, Accepted: true}})
	case m.Chunk != nil:
		n.recordChunk(m.Chunk)
		answers = append(answers, wire.Message{Credit: &wire.Credit{Call: m.Chunk.Call, Bytes: m.Chunk.CreditCost()}})
	case m.Reply != nil:
		r := m.Reply
		n.recordResult(&wire.Result{Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, Error: r.Error})
	case m.Reject != nil:
		if n.rejectReason == "" {
			n.rejectReason = m.Reject.Reason
			close(n.rejected)
		}
	}
	return answers
}

// startMessage is the message that gives the job to the agent.
func (n *fakeNode) startMessage() wire.Message {
	if !n.isCall {
		return wire.Message{Dispatch: n.job}
	}
	return wire.Message{Call: &wire.Call{
		Call: 1, Type: n.job.Type, Payload: n.job.Payload, PayloadBytes: n.job.PayloadBytes,
		Timeout: n.job.Timeout, Traceparent: n.job.Traceparent, Credit: 256 << 10,
	}}
}

// recordChunk records what comes before the answer to a call.
func (n *fakeNode) recordChunk(c *wire.Chunk) {
	switch {
	case c.Line != nil:
		line := *c.Line
		line.Seq = n.lastLogSeq + 1
		n.recordLogLines([]wire.LogLine{line})
	case c.Progress != nil:
		n.recordProgress(c.Progress)
	default:
		n.recorded.Parts = append(n.recorded.Parts, Part{Data: c.Data, Bytes: c.Bytes})
	}
}

func (n *fakeNode) recordProgress(p *wire.Progress) {
	n.recorded.Progress = append(n.recorded.Progress, job.Progress{Percent: p.Percent, Step: p.Step, Steps: p.Steps, Message: p.Message})
}

// recordLogLines keeps lines that are new.
func (n *fakeNode) recordLogLines(lines []wire.LogLine) {
	for _, l := range lines {
		if l.Seq <= n.lastLogSeq {
			continue
		}
		n.lastLogSeq = l.Seq
		n.recorded.Logs = append(n.recorded.Logs, job.LogLine{
			Seq: l.Seq, Time: job.Time(l.Time), Level: l.Level, Text: l.Text, Continued: l.More, DroppedLines: l.Cut, DroppedBytes: l.CutBytes,
		})
	}
}

// recordResult keeps the first result.
func (n *fakeNode) recordResult(r *wire.Result) {
	if n.hasResult {
		return
	}
	n.hasResult = true
	close(n.resultReady)
	n.recorded.State, n.recorded.Result, n.recorded.ResultBytes = r.Outcome, r.Result, r.ResultBytes
	n.recorded.Snooze = time.Duration(r.Snooze) * time.Millisecond
	if f := r.Error; f != nil {
		n.recorded.Failure = &Failure{
			Kind: f.Kind, Message: f.Message, Stack: f.Stack, ExitCode: f.ExitCode,
			Permanent: f.Permanent, RetryAfter: time.Duration(f.RetryAfter) * time.Millisecond,
		}
	}
}

// markConnected marks the connection as usable.
func (n *fakeNode) markConnected() {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.connected:
	default:
		close(n.connected)
	}
}

// handleDisconnect forgets a connection.
func (n *fakeNode) handleDisconnect(ws *websocket.Conn) {
	_ = ws.CloseNow()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ws == ws {
		n.ws = nil
		n.markDisconnected()
	}
	if n.isCall && !n.hasResult { // a call ends with its connection
		n.hasResult = true
		close(n.resultReady)
	}
}

// markDisconnected makes linked one that is not closed.
func (n *fakeNode) markDisconnected() {
	select {
	case <-n.connected:
		n.connected = make(chan struct{})
	default:
	}
}

// sendCancel sends one, once there is a connection.
func (n *fakeNode) sendCancel(reason string, drop bool) {
	select {
	case <-n.reconnect():
	case <-n.ctx.Done():
		return
	}
	n.mu.Lock()
	ws := n.ws
	n.mu.Unlock()
	switch {
	case ws == nil:
	case n.isCall:
		n.send(ws, wire.Message{Hangup: &wire.Hangup{Call: 1, Reason: reason}})
	default:
		n.send(ws, wire.Message{Cancel: &wire.Cancel{Job: n.job.Job, Fence: n.job.Fence, Reason: reason, Drop: drop}})
	}
}

// partition ends the connection and refuses others.
func (n *fakeNode) partition() {
	n.mu.Lock()
	ws := n.ws
	n.partitioned, n.ws = true, nil
	n.markDisconnected()
	n.mu.Unlock()
	if ws != nil {
		_ = ws.CloseNow()
	}
}

// reconnect takes connections, and returns a channel that is closed when there is one.
func (n *fakeNode) reconnect() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.partitioned = false
	return n.connected
}

func (n *fakeNode) rejection() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rejectReason
}

func (n *fakeNode) outcome() Outcome {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.recorded
}

// close ends what is served and waits for it.
func (n *fakeNode) close() {
	n.cancelCtx()
	n.connWG.Wait()
}
