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

// node is the cluster's side of the protocol, for one job. It is the transport of the
// agent's HTTP client.
type node struct {
	job   *wire.Dispatch
	lease time.Duration
	// called means that the job is given as a call; answered is closed when
	// there is a result, or none will come.
	called   bool
	answered chan struct{}
	// life ends with close; serving are the connections.
	life    context.Context //nolint:containedctx // it is the node's own
	end     context.CancelFunc
	serving sync.WaitGroup
	// refused is closed when the agent hands the job back.
	refused chan struct{}

	mu sync.Mutex
	// ws is the connection; nil when there is none. Who writes holds writing.
	ws      *websocket.Conn
	writing sync.Mutex
	// apart refuses connections. linked is closed while there is one that was welcomed.
	apart  bool
	linked chan struct{}
	// given means that the job was dispatched; ended that its result came.
	given, ended bool
	why          string
	seq          int64
	out          Outcome
}

func newNode(d *wire.Dispatch, called bool, lease time.Duration) *node {
	n := &node{job: d, called: called, answered: make(chan struct{}), lease: lease, refused: make(chan struct{}), linked: make(chan struct{})}
	n.life, n.end = context.WithCancel(context.Background())
	return n
}

var errApart = errors.New("agenttest: the agent is cut off")

// RoundTrip answers the handshake of a WebSocket whose other end the node serves.
func (n *node) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.apart || n.life.Err() != nil {
		return nil, errApart
	}
	near, far := net.Pipe()
	w := &upgrade{conn: near, header: http.Header{}}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: wire.Subprotocols()})
	if err != nil {
		return nil, err
	}
	ws.SetReadLimit(wire.MaxFrame)
	n.ws = ws
	n.serving.Go(func() { n.serve(ws) })
	return &http.Response{
		StatusCode: w.status, Status: http.StatusText(w.status), Header: w.header,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: far, Request: r,
	}, nil
}

// upgrade is the ResponseWriter of a handshake.
type upgrade struct {
	conn   net.Conn
	header http.Header
	status int
	body   bytes.Buffer
}

func (u *upgrade) Header() http.Header         { return u.header }
func (u *upgrade) WriteHeader(status int)      { u.status = status }
func (u *upgrade) Write(p []byte) (int, error) { return u.body.Write(p) }

func (u *upgrade) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return u.conn, bufio.NewReadWriter(bufio.NewReader(u.conn), bufio.NewWriter(u.conn)), nil
}

// serve reads from one connection until it ends.
func (n *node) serve(ws *websocket.Conn) {
	defer n.lost(ws)
	format, _ := wire.FormatOf(ws.Subprotocol())
	for {
		_, frame, err := ws.Read(n.life)
		if err != nil {
			return
		}
		msgs, err := wire.DecodeFrame(format, frame, wire.Limits{})
		if err != nil {
			return
		}
		var answers []wire.Message
		for i := range msgs {
			answers = n.take(answers, &msgs[i])
		}
		if len(answers) > 0 {
			n.send(ws, answers...)
		}
		for i := range msgs {
			if msgs[i].Hello != nil {
				n.welcomed()
			}
		}
	}
}

func (n *node) send(ws *websocket.Conn, msgs ...wire.Message) {
	format, _ := wire.FormatOf(ws.Subprotocol())
	frame, err := wire.AppendFrame(nil, format, msgs)
	if err != nil {
		panic(err) // of our own making
	}
	kind := websocket.MessageBinary
	if format == wire.JSON {
		kind = websocket.MessageText
	}
	n.writing.Lock()
	defer n.writing.Unlock()
	_ = ws.Write(n.life, kind, frame) // who reads sees that it is gone
}

// take records a message and adds what a node answers.
func (n *node) take(answers []wire.Message, m *wire.Message) []wire.Message {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case m.Hello != nil:
		ms := n.lease.Milliseconds()
		answers = append(answers, wire.Message{Welcome: &wire.Welcome{
			Session: "agenttest", Node: "agenttest", Cluster: "agenttest",
			Lease: ms, Margin: ms / 5, Heartbeat: max(ms/3, 1),
		}})
		if !n.given {
			n.given = true
			answers = append(answers, n.begin())
		}
	case m.Heartbeat != nil:
		answers = append(answers, wire.Message{Beat: &wire.Beat{Seq: m.Heartbeat.Seq}})
	case m.Log != nil:
		n.record(m.Log.Lines)
		answers = append(answers, wire.Message{LogAck: &wire.LogAck{Job: m.Log.Job, Fence: m.Log.Fence, Seq: n.seq}})
	case m.Checkpoint != nil:
		n.out.Checkpoint = m.Checkpoint.Data
		answers = append(answers, wire.Message{CheckpointAck: &wire.CheckpointAck{Job: m.Checkpoint.Job, Fence: m.Checkpoint.Fence, Seq: m.Checkpoint.Seq}})
	case m.Step != nil:
		n.out.Steps = append(n.out.Steps, m.Step.Name)
		answers = append(answers, wire.Message{StepAck: &wire.StepAck{Job: m.Step.Job, Fence: m.Step.Fence, Name: m.Step.Name}})
	case m.Progress != nil:
		n.progress(m.Progress)
	case m.Result != nil:
		n.conclude(m.Result)
		answers = append(answers, wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: m.Result.Fence, Accepted: true}})
	case m.Chunk != nil:
		n.part(m.Chunk)
		answers = append(answers, wire.Message{Credit: &wire.Credit{Call: m.Chunk.Call, Bytes: m.Chunk.Cost()}})
	case m.Reply != nil:
		r := m.Reply
		n.conclude(&wire.Result{Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, Error: r.Error})
	case m.Reject != nil:
		if n.why == "" {
			n.why = m.Reject.Reason
			close(n.refused)
		}
	}
	return answers
}

// begin is the message that gives the job to the agent.
func (n *node) begin() wire.Message {
	if !n.called {
		return wire.Message{Dispatch: n.job}
	}
	return wire.Message{Call: &wire.Call{
		Call: 1, Type: n.job.Type, Payload: n.job.Payload, PayloadBytes: n.job.PayloadBytes,
		Timeout: n.job.Timeout, Traceparent: n.job.Traceparent, Credit: 256 << 10,
	}}
}

// part records what comes before the answer to a call.
func (n *node) part(c *wire.Chunk) {
	switch {
	case c.Line != nil:
		line := *c.Line
		line.Seq = n.seq + 1
		n.record([]wire.LogLine{line})
	case c.Progress != nil:
		n.progress(c.Progress)
	default:
		n.out.Parts = append(n.out.Parts, Part{Data: c.Data, Bytes: c.Bytes})
	}
}

func (n *node) progress(p *wire.Progress) {
	n.out.Progress = append(n.out.Progress, job.Progress{Percent: p.Percent, Step: p.Step, Steps: p.Steps, Message: p.Message})
}

// record keeps lines that are new.
func (n *node) record(lines []wire.LogLine) {
	for _, l := range lines {
		if l.Seq <= n.seq {
			continue
		}
		n.seq = l.Seq
		n.out.Logs = append(n.out.Logs, job.LogLine{
			Seq: l.Seq, Time: job.Time(l.Time), Level: l.Level, Text: l.Text, Continued: l.More, DroppedLines: l.Cut, DroppedBytes: l.CutBytes,
		})
	}
}

// conclude keeps the first result.
func (n *node) conclude(r *wire.Result) {
	if n.ended {
		return
	}
	n.ended = true
	close(n.answered)
	n.out.State, n.out.Result, n.out.ResultBytes = r.Outcome, r.Result, r.ResultBytes
	n.out.Snooze = time.Duration(r.Snooze) * time.Millisecond
	if f := r.Error; f != nil {
		n.out.Failure = &Failure{
			Kind: f.Kind, Message: f.Message, Stack: f.Stack, ExitCode: f.ExitCode,
			Permanent: f.Permanent, RetryAfter: time.Duration(f.RetryAfter) * time.Millisecond,
		}
	}
}

// welcomed marks the connection as usable.
func (n *node) welcomed() {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.linked:
	default:
		close(n.linked)
	}
}

// lost forgets a connection.
func (n *node) lost(ws *websocket.Conn) {
	_ = ws.CloseNow()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ws == ws {
		n.ws = nil
		n.unlink()
	}
	if n.called && !n.ended { // a call ends with its connection
		n.ended = true
		close(n.answered)
	}
}

// unlink makes linked one that is not closed.
func (n *node) unlink() {
	select {
	case <-n.linked:
		n.linked = make(chan struct{})
	default:
	}
}

// cancel sends one, once there is a connection.
func (n *node) cancel(reason string, drop bool) {
	select {
	case <-n.reconnect():
	case <-n.life.Done():
		return
	}
	n.mu.Lock()
	ws := n.ws
	n.mu.Unlock()
	switch {
	case ws == nil:
	case n.called:
		n.send(ws, wire.Message{Hangup: &wire.Hangup{Call: 1, Reason: reason}})
	default:
		n.send(ws, wire.Message{Cancel: &wire.Cancel{Job: n.job.Job, Fence: n.job.Fence, Reason: reason, Drop: drop}})
	}
}

// cutOff ends the connection and refuses others.
func (n *node) cutOff() {
	n.mu.Lock()
	ws := n.ws
	n.apart, n.ws = true, nil
	n.unlink()
	n.mu.Unlock()
	if ws != nil {
		_ = ws.CloseNow()
	}
}

// reconnect takes connections, and returns a channel that is closed when there is one.
func (n *node) reconnect() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.apart = false
	return n.linked
}

func (n *node) refusal() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.why
}

func (n *node) outcome() Outcome {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.out
}

// close ends what is served and waits for it.
func (n *node) close() {
	n.end()
	n.serving.Wait()
}
