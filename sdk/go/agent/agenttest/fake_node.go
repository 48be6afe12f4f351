package agenttest

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// fakeNode implements the cluster's side of the agent protocol for a job and its children. It is the
// transport of the agent's HTTP client.
type fakeNode struct {
	jobDispatch   *wire.Dispatch
	leaseDuration time.Duration
	// isCall is true if the node sends jobDispatch as a call (an RPC) instead of as a job.
	// resultReady is closed when the result has arrived or can no longer arrive.
	isCall      bool
	resultReady chan struct{}
	// ctx is cancelled by the close method. connWG tracks the goroutines that serve connections.
	ctx       context.Context //nolint:containedctx // spans the node's lifetime
	cancelCtx context.CancelFunc
	connWG    sync.WaitGroup
	// jobRejectedCh is closed when the agent rejects the job.
	jobRejectedCh chan struct{}
	// haltedCh is closed by the halt method.
	haltedCh chan struct{}

	mu sync.Mutex
	// currentConn is nil while the agent is disconnected.
	currentConn *websocket.Conn
	// While partitioned is true, the node rejects connections.
	//
	// sessionReadyCh is closed when the agent completes a handshake. When the agent disconnects,
	// sessionReadyCh is replaced with a new, open channel.
	partitioned    bool
	sessionReadyCh chan struct{}
	// jobDispatched is set once the job has been sent, and hasResult once its result has arrived.
	jobDispatched, hasResult bool
	rejectReason             string
	// lastLogSeq is the number of the last log line of each attempt.
	lastLogSeq      map[job.Fence]int64
	recordedOutcome Outcome
	// keptParts is the number of recorded parts that a later attempt does not replace.
	keptParts int
	cluster   *cluster
}

func newFakeNode(d *wire.Dispatch, c *cluster, isCall bool, lease time.Duration) *fakeNode {
	n := &fakeNode{
		jobDispatch:    d,
		isCall:         isCall,
		resultReady:    make(chan struct{}),
		leaseDuration:  lease,
		jobRejectedCh:  make(chan struct{}),
		sessionReadyCh: make(chan struct{}),
		haltedCh:       make(chan struct{}),
		lastLogSeq:     make(map[job.Fence]int64),
		cluster:        c,
	}
	n.ctx, n.cancelCtx = context.WithCancel(context.Background())
	return n
}

var errPartitioned = errors.New("agenttest: simulated network partition")

// RoundTrip accepts a WebSocket handshake and serves the connection over an in-memory pipe.
func (n *fakeNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.partitioned || n.ctx.Err() != nil {
		return nil, errPartitioned
	}

	serverConn, clientConn := net.Pipe()
	recorder := &upgradeRecorder{httptest.NewRecorder(), serverConn}
	ws, err := websocket.Accept(recorder, r, &websocket.AcceptOptions{Subprotocols: wire.Subprotocols()})
	if err != nil {
		return nil, err
	}
	ws.SetReadLimit(wire.MaxFrameSize)

	n.currentConn = ws
	n.connWG.Go(func() { n.serve(ws) })
	response := recorder.Result()
	response.Body = clientConn
	return response, nil
}

// upgradeRecorder is an http.ResponseWriter that records the WebSocket handshake response.
type upgradeRecorder struct {
	*httptest.ResponseRecorder
	conn net.Conn
}

func (u *upgradeRecorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return u.conn, bufio.NewReadWriter(bufio.NewReader(u.conn), bufio.NewWriter(u.conn)), nil
}

// serve handles the agent's messages until the connection closes.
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

		var replies []wire.Message
		for i := range msgs {
			replies = n.handleMessage(replies, &msgs[i])
		}
		for _, reply := range replies {
			n.send(ws, reply)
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
		panic(err) // the node's own messages are always valid
	}

	kind := websocket.MessageBinary
	if format == wire.JSON {
		kind = websocket.MessageText
	}
	_ = ws.Write(n.ctx, kind, frame) // the serve method detects a broken connection
}

// handleMessage records msg and appends the node's responses to replies.
func (n *fakeNode) handleMessage(replies []wire.Message, msg *wire.Message) []wire.Message {
	n.mu.Lock()
	defer n.mu.Unlock()

	root := n.jobDispatch.Job
	switch {
	case msg.Hello != nil:
		replies = append(replies, n.welcomeMessage())
		if !n.jobDispatched {
			n.jobDispatched = true
			replies = append(replies, n.dispatchOrCallMessage())
		}
	case msg.Heartbeat != nil:
		replies = append(replies, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: msg.Heartbeat.Seq}})
	case msg.Log != nil:
		if msg.Log.Job == root {
			n.recordLogLines(msg.Log.Fence, msg.Log.Lines)
		}
		replies = append(replies, wire.Message{LogAck: &wire.LogAck{
			Job:             msg.Log.Job,
			Fence:           msg.Log.Fence,
			AckedThroughSeq: msg.Log.Lines[len(msg.Log.Lines)-1].Seq,
		}})
	case msg.Step != nil:
		isSuccess := msg.Step.Attempt > 0 && msg.Step.Error == nil
		if isSuccess && msg.Step.Job == root {
			n.keepOutput()
		}
		n.cluster.handleStep(msg.Step)
	case msg.Checkpoint != nil:
		n.cluster.jobs[msg.Checkpoint.Job].dispatch.Checkpoint = msg.Checkpoint.Data
		if msg.Checkpoint.Job == root {
			n.recordedOutcome.Checkpoint = msg.Checkpoint.Data
			n.keepOutput()
		}
		replies = append(replies, wire.Message{CheckpointAck: &wire.CheckpointAck{
			Job:   msg.Checkpoint.Job,
			Fence: msg.Checkpoint.Fence,
			Seq:   msg.Checkpoint.Seq,
		}})
	case msg.Progress != nil && msg.Progress.Job == root:
		n.recordProgress(msg.Progress)
	case msg.Result != nil:
		if msg.Result.Job == root && n.cluster.root.continuation != nil {
			n.keepOutput()
		}
		n.cluster.handleResult(msg.Result)
		replies = append(replies, wire.Message{ResultAck: &wire.ResultAck{
			Job:      msg.Result.Job,
			Fence:    msg.Result.Fence,
			Accepted: true,
		}})
	case msg.Chunk != nil:
		if n.isCall || msg.Chunk.Job == root {
			n.recordChunk(msg.Chunk)
		}
		replies = append(replies, wire.Message{Credit: &wire.Credit{
			CallID: msg.Chunk.CallID,
			Job:    msg.Chunk.Job,
			Fence:  msg.Chunk.Fence,
			Bytes:  msg.Chunk.CreditCost(),
		}})
	case msg.Reply != nil:
		reply := msg.Reply
		n.recordResult(&wire.Result{
			Outcome:       reply.Outcome,
			HandlerResult: job.HandlerResult{Result: reply.Result, ResultBytes: reply.ResultBytes},
			Error:         reply.Error,
		})
	case msg.Reject != nil && !n.isFirstAttempt(msg.Reject.Job, msg.Reject.Fence):
		n.cluster.handleReject(msg.Reject)
	case msg.Reject != nil:
		if n.rejectReason == "" {
			n.rejectReason = msg.Reject.Reason
			close(n.jobRejectedCh)
		}
	}
	return append(replies, n.flushCluster()...)
}

// isFirstAttempt reports whether an attempt is the first one of the job under test, rather than a replay or a descendant.
func (n *fakeNode) isFirstAttempt(id job.ID, fence job.Fence) bool {
	return id == n.jobDispatch.Job && fence == n.jobDispatch.Fence
}

// flushCluster returns the cluster's messages, and records the job's result once the test is over.
func (n *fakeNode) flushCluster() []wire.Message {
	messages := n.cluster.flush()
	for _, m := range messages {
		if m.Dispatch != nil && m.Dispatch.Job == n.jobDispatch.Job {
			n.recordedOutcome.Parts = n.recordedOutcome.Parts[:n.keptParts]
		}
	}
	if n.cluster.isDone() {
		n.recordResult(n.cluster.root.result)
	}
	return messages
}

func (n *fakeNode) welcomeMessage() wire.Message {
	leaseMillis := n.leaseDuration.Milliseconds()
	return wire.Message{Welcome: &wire.Welcome{
		SessionID:               "agenttest",
		NodeID:                  "agenttest",
		ClusterID:               "agenttest",
		LeaseMillis:             leaseMillis,
		LeaseMarginMillis:       leaseMillis / 5,
		HeartbeatIntervalMillis: max(leaseMillis/3, 1),
	}}
}

// dispatchOrCallMessage returns the message that sends the job or call to the agent.
func (n *fakeNode) dispatchOrCallMessage() wire.Message {
	if !n.isCall {
		return wire.Message{Dispatch: n.jobDispatch}
	}
	return wire.Message{Call: &wire.Call{
		CallID:             1,
		Type:               n.jobDispatch.Type,
		Payload:            n.jobDispatch.Payload,
		PayloadBytes:       n.jobDispatch.PayloadBytes,
		TimeoutMillis:      n.jobDispatch.TimeoutMillis,
		Traceparent:        n.jobDispatch.Traceparent,
		InitialCreditBytes: 256 << 10,
	}}
}

// keepOutput protects the job's output so far from being replaced by a later attempt.
func (n *fakeNode) keepOutput() { n.keptParts = len(n.recordedOutcome.Parts) }

// recordChunk records a part of the output, or a call's log line or progress report.
func (n *fakeNode) recordChunk(chunk *wire.Chunk) {
	switch {
	case chunk.LogLine != nil:
		// A call has no fencing token, so its lines are numbered here and recorded under token 0.
		line := *chunk.LogLine
		line.Seq = n.lastLogSeq[0] + 1
		n.recordLogLines(0, []wire.LogLine{line})
	case chunk.Progress != nil:
		n.recordProgress(chunk.Progress)
	default:
		n.recordedOutcome.Parts = append(n.recordedOutcome.Parts, Part{Data: chunk.Data, Bytes: chunk.Bytes})
	}
}

func (n *fakeNode) recordProgress(p *wire.Progress) {
	n.recordedOutcome.Progress = append(n.recordedOutcome.Progress, job.Progress{
		Percent: p.Percent,
		Step:    p.CurrentStep,
		Steps:   p.TotalSteps,
		Message: p.Message,
	})
}

// recordLogLines records log lines, skipping those that were already received.
func (n *fakeNode) recordLogLines(fence job.Fence, lines []wire.LogLine) {
	for _, line := range lines {
		if line.Seq <= n.lastLogSeq[fence] {
			continue
		}
		n.lastLogSeq[fence] = line.Seq
		n.recordedOutcome.Logs = append(n.recordedOutcome.Logs, job.LogLine{
			Seq:          line.Seq,
			Time:         job.Time(line.UnixMillis),
			Level:        line.Level,
			Text:         line.Text,
			Continued:    line.Continued,
			DroppedLines: line.DroppedLinesBefore,
			DroppedBytes: line.DroppedBytesBefore,
		})
	}
}

// recordResult records the first result and ignores later ones.
func (n *fakeNode) recordResult(result *wire.Result) {
	if n.hasResult {
		return
	}
	n.hasResult = true
	close(n.resultReady)

	n.recordedOutcome.State = result.Outcome
	n.recordedOutcome.Result = result.Result
	n.recordedOutcome.ResultBytes = result.ResultBytes
	n.recordedOutcome.ResultDiscarded = result.ResultDiscarded
	n.recordedOutcome.Warning = result.Warning
	n.recordedOutcome.Snooze = millis(result.SnoozeMillis)
	if failure := result.Error; failure != nil {
		n.recordedOutcome.Failure = &Failure{
			Kind:       failure.Kind,
			Message:    failure.Message,
			Stack:      failure.Stack,
			ExitCode:   failure.ExitCode,
			HTTPStatus: failure.HTTPStatus,
			Step:       failure.Step,
			Permanent:  failure.Permanent,
			RetryAfter: millis(failure.RetryAfterMillis),
		}
	}
}

func (n *fakeNode) markConnected() {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.sessionReadyCh:
	default:
		close(n.sessionReadyCh)
	}
}

func (n *fakeNode) handleDisconnect(ws *websocket.Conn) {
	_ = ws.CloseNow()
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.currentConn == ws {
		n.currentConn = nil
		n.markDisconnected()
	}
	if n.isCall && !n.hasResult { // a call's reply is lost with its connection, so stop waiting for the reply
		n.hasResult = true
		close(n.resultReady)
	}
}

// markDisconnected resets sessionReadyCh, so that waiting on it blocks until the agent's next
// handshake.
func (n *fakeNode) markDisconnected() {
	select {
	case <-n.sessionReadyCh:
		n.sessionReadyCh = make(chan struct{})
	default:
	}
}

// sendCancel cancels the job or call. With drop=true, it revokes the job instead of cancelling it.
// Before sending, it ends any simulated partition and waits for the agent to connect.
func (n *fakeNode) sendCancel(reason string, drop bool) {
	if !chanutil.Wait(n.ctx, n.allowConnections()) {
		return
	}

	n.mu.Lock()
	ws := n.currentConn
	messages := n.cancelMessages(reason, drop)
	n.mu.Unlock()
	if ws != nil && len(messages) > 0 {
		n.send(ws, messages...)
	}
}

func (n *fakeNode) cancelMessages(reason string, drop bool) []wire.Message {
	if n.isCall {
		return []wire.Message{{CancelCall: &wire.CancelCall{CallID: 1, Reason: reason}}}
	}
	if drop {
		dispatch := &n.cluster.root.dispatch
		return []wire.Message{{Cancel: &wire.Cancel{Job: dispatch.Job, Fence: dispatch.Fence, Revoked: true}}}
	}

	n.cluster.cancel(n.cluster.root, reason)
	return n.flushCluster()
}

// halt makes the current attempt the last one, because the agent may not report its result.
func (n *fakeNode) halt() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.cluster.isHalted {
		n.cluster.isHalted = true
		close(n.haltedCh)
	}
}

// partition simulates a network partition. It closes the current connection and makes the node
// reject new connections.
func (n *fakeNode) partition() {
	n.mu.Lock()
	ws := n.currentConn
	n.partitioned = true
	n.currentConn = nil
	n.markDisconnected()
	n.mu.Unlock()
	if ws != nil {
		_ = ws.CloseNow()
	}
}

// allowConnections ends a simulated network partition. It returns a channel that is closed when the
// agent is connected.
func (n *fakeNode) allowConnections() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.partitioned = false
	return n.sessionReadyCh
}

func (n *fakeNode) getRejectReason() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rejectReason
}

func (n *fakeNode) outcome() Outcome {
	n.mu.Lock()
	defer n.mu.Unlock()

	root := n.cluster.root
	outcome := n.recordedOutcome
	outcome.Steps = root.endedSteps
	outcome.Children = root.children
	outcome.Undone = root.undone
	outcome.Standing = root.sagaSteps((*step).stands)
	outcome.Unknown = root.sagaSteps((*step).isUnknown)
	outcome.Replays = root.replays
	outcome.Elapsed = n.cluster.now
	if root.result != nil {
		outcome.Elapsed = root.finishedAt
	}
	if root.continuation != nil {
		outcome.NextPayload = root.continuation.Payload
	}
	return outcome
}

// close closes all connections and waits for their goroutines to exit.
func (n *fakeNode) close() {
	n.cancelCtx()
	n.connWG.Wait()
}
