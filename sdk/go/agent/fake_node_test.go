package agent

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Lease timing of the fake node.
const (
	testLease             = 15 * time.Second
	testLeaseMargin       = 3 * time.Second
	testHeartbeatInterval = 5 * time.Second
)

// fakeNode lets a test act as the node's side of the protocol. It runs in a synctest bubble and
// uses no network.
type fakeNode struct {
	t     *testing.T
	agent *Agent
	// dialedConns receives each connection that the agent opens.
	dialedConns chan *fakeConn
	mu          sync.Mutex
	// dialErr, if set, is returned for every connection attempt. dialTimes holds the time of each
	// connection attempt.
	dialErr   error
	dialTimes []time.Time
	// agentRunErrCh receives the return value of Run.
	agentRunErrCh chan error
	requestDrain  context.CancelFunc
}

// fakeConn is the node's end of one connection. It implements frameConn for the agent.
type fakeConn struct {
	t                  *testing.T
	addr               string
	toAgent            chan []byte
	closed             chan struct{}
	closeOnce          sync.Once
	mu                 sync.Mutex
	receivedMessages   []wire.Message
	ignoreHeartbeats   bool // don't acknowledge heartbeats
	receivedHeartbeats []wire.Heartbeat
	receivedFrameCount int
	closedGracefully   bool
	// thawed, if set, blocks writes until it is closed.
	thawed atomic.Pointer[chan struct{}]
}

func (c *fakeConn) read() ([]byte, error) {
	select {
	case f := <-c.toAgent:
		return f, nil
	case <-c.closed:
		return nil, io.EOF
	}
}

func (c *fakeConn) write(frame []byte) error {
	if thawed := c.thawed.Load(); thawed != nil {
		select {
		case <-*thawed:
		case <-c.closed:
		}
	}
	select {
	case <-c.closed:
		return io.ErrClosedPipe
	default:
	}
	msgs, err := wire.DecodeFrame(wire.Msgpack, frame, wire.DecodeLimits{})
	if err != nil {
		c.t.Errorf("the agent sent a bad frame: %v", err)
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.receivedFrameCount++
	for _, m := range msgs {
		if m.Heartbeat != nil {
			c.receivedHeartbeats = append(c.receivedHeartbeats, *m.Heartbeat)
			if !c.ignoreHeartbeats {
				c.sendLocked(wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: m.Heartbeat.Seq}})
			}
			continue
		}
		c.receivedMessages = append(c.receivedMessages, m)
	}
	return nil
}

func (c *fakeConn) format() wire.Format { return wire.Msgpack }
func (c *fakeConn) closeGracefully()    { c.closedGracefully = true; c.closeNow() }
func (c *fakeConn) closeNow()           { c.closeOnce.Do(func() { close(c.closed) }) }

// send delivers messages to the agent in one frame.
func (c *fakeConn) send(msgs ...wire.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sendLocked(msgs...)
}

func (c *fakeConn) sendLocked(msgs ...wire.Message) {
	f, err := wire.AppendFrame(nil, wire.Msgpack, msgs)
	if err != nil {
		c.t.Errorf("encode: %v", err)
	}
	select {
	case c.toAgent <- f:
	default:
		c.t.Error("the agent is not reading its messages")
	}
}

// takeMessages waits until all goroutines are blocked and returns the messages received since the
// last call, excluding heartbeats.
func (c *fakeConn) takeMessages() []wire.Message {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	msgs := c.receivedMessages
	c.receivedMessages = nil
	return msgs
}

// takeMessageKinds is like takeMessages, but returns only the kinds.
func (c *fakeConn) takeMessageKinds() []string {
	var kinds []string
	for _, m := range c.takeMessages() {
		kinds = append(kinds, m.Kind().String())
	}
	return kinds
}

// lastHeartbeat returns the newest heartbeat.
func (c *fakeConn) lastHeartbeat() wire.Heartbeat {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.receivedHeartbeats) == 0 {
		c.t.Fatal("the agent sent no heartbeat")
	}
	return c.receivedHeartbeats[len(c.receivedHeartbeats)-1]
}

func (c *fakeConn) setIgnoreHeartbeats(ignore bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ignoreHeartbeats = ignore
}

// takeOnlyResult is like takeMessages, but returns the single result among the messages. It fails
// the test unless there is exactly one.
func (c *fakeConn) takeOnlyResult() *wire.Result {
	c.t.Helper()
	var found *wire.Result
	for _, m := range c.takeMessages() {
		if m.Result != nil {
			if found != nil {
				c.t.Fatalf("got two results, want one: %+v and %+v", found, m.Result)
			}
			found = m.Result
		}
	}
	if found == nil {
		c.t.Fatal("the agent sent no result")
	}
	return found
}

// newWelcome returns the fake node's response to a hello.
func newWelcome() *wire.Welcome {
	return &wire.Welcome{
		SessionID: "s", NodeID: "n1", ClusterID: "c",
		LeaseMillis: testLease.Milliseconds(), LeaseMarginMillis: testLeaseMargin.Milliseconds(), HeartbeatIntervalMillis: testHeartbeatInterval.Milliseconds(),
	}
}

// startAgent creates an agent and runs it against a fake node. Before the agent runs, it is passed
// to the begin callback, which can register handlers. startAgent must be called in a synctest
// bubble.
func startAgent(t *testing.T, cfg Config, begin func(*Agent)) *fakeNode {
	t.Helper()
	cfg.Addrs = append(cfg.Addrs, "http://one")
	if cfg.ID == "" {
		cfg.ID = "a1"
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	a, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	begin(a)
	n := &fakeNode{t: t, agent: a, dialedConns: make(chan *fakeConn, 100), agentRunErrCh: make(chan error, 1)}
	a.dial, a.isLeaderless = n.dial, func(context.Context) bool { return false }
	ctx, cancel := context.WithCancel(t.Context())
	n.requestDrain = cancel
	go func() { n.agentRunErrCh <- a.Run(ctx) }()
	t.Cleanup(func() {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *fakeNode) dial(_ context.Context, addr string) (frameConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialTimes = append(n.dialTimes, time.Now())
	if n.dialErr != nil {
		return nil, n.dialErr
	}
	c := &fakeConn{t: n.t, addr: addr, toAgent: make(chan []byte, 10_000), closed: make(chan struct{})}
	n.dialedConns <- c
	return c, nil
}

// failDialsWith makes connection attempts fail with err, or succeed again if err is nil.
func (n *fakeNode) failDialsWith(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialErr = err
}

// recordedDialTimes returns the time of each connection attempt that the agent has made.
func (n *fakeNode) recordedDialTimes() []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.dialTimes)
}

// nextConn waits for a connection and returns it with its hello.
func (n *fakeNode) nextConn() (*fakeConn, *wire.Hello) {
	n.t.Helper()
	c := <-n.dialedConns
	msgs := c.takeMessages()
	if len(msgs) != 1 || msgs[0].Hello == nil {
		n.t.Fatalf("got first frame %+v, want a single hello", msgs)
	}
	return c, msgs[0].Hello
}

// acceptAndWelcome waits for a connection and completes its handshake.
func (n *fakeNode) acceptAndWelcome() *fakeConn {
	n.t.Helper()
	c, _ := n.nextConn()
	c.send(wire.Message{Welcome: newWelcome()})
	synctest.Wait()
	return c
}

// waitForAgentExit waits for Run to return and returns its error.
func (n *fakeNode) waitForAgentExit() error {
	n.t.Helper()
	select {
	case err := <-n.agentRunErrCh:
		return err
	case <-time.After(time.Hour):
		n.t.Fatal("Run did not return")
		return nil
	}
}

// dispatchMessage returns a dispatch message with mods applied.
func dispatchMessage(id job.ID, fence job.Fence, typ string, mods ...func(*wire.Dispatch)) wire.Message {
	d := &wire.Dispatch{Job: id, Fence: fence, Type: typ, Queue: "default", Attempt: 1, MaxAttempts: 5, CreatedUnixMillis: 1}
	for _, m := range mods {
		m(d)
	}
	return wire.Message{Dispatch: d}
}

func withPayload(json string) func(*wire.Dispatch) {
	return func(d *wire.Dispatch) { d.Payload = job.JSON(json) }
}

// blockingHandler is a handler that runs until the test releases it or its context is cancelled.
type blockingHandler struct {
	startedJobCh chan *Job[job.JSON]
	releaseErrCh chan error
	// stopCauseCh receives the cancellation cause of the handler's context.
	stopCauseCh chan error
	// ignoreCancel makes the handler ignore its context.
	ignoreCancel bool
}

func newBlockingHandler() *blockingHandler {
	return &blockingHandler{startedJobCh: make(chan *Job[job.JSON], 100), releaseErrCh: make(chan error), stopCauseCh: make(chan error, 100)}
}

func (h *blockingHandler) run(ctx context.Context, j *Job[job.JSON]) (string, error) {
	h.startedJobCh <- j
	done := ctx.Done()
	if h.ignoreCancel {
		done = nil
	}
	select {
	case err := <-h.releaseErrCh:
		return "done", err
	case <-done:
		h.stopCauseCh <- context.Cause(ctx)
		return "", ctx.Err()
	}
}

// takeStartedJobIDs returns the IDs of the jobs that have started since the last call.
func (h *blockingHandler) takeStartedJobIDs() []job.ID {
	synctest.Wait()
	var ids []job.ID
	for {
		select {
		case j := <-h.startedJobCh:
			ids = append(ids, j.ID)
		default:
			return ids
		}
	}
}

func expectEqual[T comparable](t *testing.T, description string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", description, got, want)
	}
}

func expectSliceEqual[T comparable](t *testing.T, description string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %v, want %v", description, got, want)
	}
}

func expectStopCause(t *testing.T, h *blockingHandler, want error) {
	t.Helper()
	synctest.Wait()
	select {
	case got := <-h.stopCauseCh:
		if !errors.Is(got, want) {
			t.Fatalf("got cancellation cause %v, want %v", got, want)
		}
	default:
		t.Fatalf("the handler's context was not cancelled; want cause %v", want)
	}
}
