package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/go-json-experiment/json/v1"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/chanutil"
)

// CallConn multiplexes calls to agents over a single connection. This is much cheaper for the node
// than one HTTP request per call. The first call opens the connection. If the connection is lost,
// the next call opens a new one. Payloads and results are limited to 32 KiB.
//
// A CallConn is safe for concurrent use.
type CallConn struct {
	client *Client

	mu  sync.Mutex
	mux *callMux // nil before the first call and after Close
}

// NewCallConn returns a new [CallConn]. It does not connect until the first call. The caller must
// close it when done.
func (c *Client) NewCallConn() *CallConn { return &CallConn{client: c} }

// callMux holds the state of one underlying connection of a CallConn.
type callMux struct {
	cancel     context.CancelCauseFunc
	writerWake chan struct{} // capacity 1; signaled when sendBuffer has data or the connection closes

	mu                 sync.Mutex
	lastCallID         uint64
	replyChansByCallID map[uint64]chan callReply
	sendBuffer         []byte
	closeCause         error // non-nil once the connection is closed
}

// callReply is the result of one call. If connErr is set, the connection failed and the call's
// outcome is unknown.
type callReply struct {
	api.MultiplexedReply

	connErr error
}

// Invoke runs the handler for job type typ on the agent with the given ID and returns the agent's
// reply. args is encoded in the same way as in [Client.Call]. A zero timeout means 30 seconds.
//
// The error is nil even if the handler fails, so check the reply's Outcome.
func (c *CallConn) Invoke(ctx context.Context, agent, typ string, args any, timeout time.Duration) (*api.CallReply, error) {
	call := api.MultiplexedCall{Agent: agent, Type: typ, Timeout: job.DurationOf(timeout), Traceparent: c.client.traceparent(ctx)}
	if raw, ok := args.([]byte); ok {
		call.PayloadBytes = raw
	} else if args != nil {
		payload, err := encodeJSON(args)
		if err != nil {
			return nil, err
		}
		call.Payload = job.JSON(payload)
	}
	conn := c.getOrOpenMux()
	replyCh := make(chan callReply, 1)
	if err := conn.startCall(&call, replyCh); err != nil {
		return nil, err
	}
	select {
	case r := <-replyCh:
		if r.connErr != nil {
			return nil, r.connErr
		}
		return &r.CallReply, nil
	case <-ctx.Done():
		conn.cancelCall(call.ID)
		return nil, context.Cause(ctx)
	}
}

// Close closes the connection and cancels all calls in flight.
func (c *CallConn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mux != nil {
		c.mux.fail(errors.New("the call connection is closed"))
		c.mux = nil
	}
}

// getOrOpenMux returns the current connection if it is still open. Otherwise, it opens a new one.
func (c *CallConn) getOrOpenMux() *callMux {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mux != nil && c.mux.alive() {
		return c.mux
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	conn := &callMux{cancel: cancel, writerWake: make(chan struct{}, 1), replyChansByCallID: make(map[uint64]chan callReply)}
	c.mux = conn
	go func() { conn.fail(conn.run(ctx, c.client)) }()
	return conn
}

func (s *callMux) alive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeCause == nil
}

// run opens the connection and delivers each reply to its caller until the connection fails.
func (s *callMux) run(ctx context.Context, c *Client) error {
	body := &callMuxRequestBody{mux: s}
	r := request{method: http.MethodPost, path: "/v1/calls", streamsResponse: true, header: http.Header{}, openBody: func() io.Reader { return body }, bodySize: -1, bodyConsumed: body.hasStarted}
	r.header.Set("Content-Type", "application/x-ndjson")
	r.header.Set("Accept", "application/x-ndjson")
	resp, err := c.doWithRetry(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewReaderSize(resp.Body, 64<<10)
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return &Error{Code: CodeNoResponse, Detail: "the call connection was interrupted", cause: err}
		}
		if len(line) <= 1 {
			continue // an empty line is a keepalive
		}
		var r callReply
		if err := json.Unmarshal(line, &r); err != nil {
			return unreadableStreamError(err)
		}
		if r.ID == 0 && r.Error != nil {
			return &Error{Code: r.Error.Kind, Detail: r.Error.Message}
		}
		s.mu.Lock()
		replyCh := s.replyChansByCallID[r.ID]
		delete(s.replyChansByCallID, r.ID)
		s.mu.Unlock()
		if replyCh != nil {
			replyCh <- r
		}
	}
}

// startCall assigns c.ID and queues the call for sending. The reply is delivered to replyCh.
func (s *callMux) startCall(c *api.MultiplexedCall, replyCh chan callReply) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closeCause != nil {
		return s.closeCause
	}
	s.lastCallID++
	c.ID = s.lastCallID
	if err := s.queueCall(c); err != nil {
		return err
	}
	s.replyChansByCallID[c.ID] = replyCh
	return nil
}

// queueCall appends a call to sendBuffer. The caller holds s.mu.
func (s *callMux) queueCall(c *api.MultiplexedCall) error {
	line, err := encodeJSON(c)
	if err != nil {
		return err
	}
	s.sendBuffer = append(append(s.sendBuffer, line...), '\n')
	s.wakeWriter()
	return nil
}

// cancelCall notifies the node that the caller has abandoned a call.
func (s *callMux) cancelCall(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replyChansByCallID[id] != nil {
		delete(s.replyChansByCallID, id)
		_ = s.queueCall(&api.MultiplexedCall{ID: id, Cancel: true})
	}
}

// fail closes the connection and fails all pending calls with err.
func (s *callMux) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closeCause != nil {
		return
	}
	s.closeCause = err
	s.cancel(err)
	for _, replyCh := range s.replyChansByCallID {
		replyCh <- callReply{connErr: err}
	}
	s.replyChansByCallID = nil
	s.wakeWriter()
}

func (s *callMux) wakeWriter() {
	chanutil.Notify(s.writerWake)
}

// callMuxRequestBody is the streaming request body of a connection. Read drains the connection's
// sendBuffer, and blocks while the buffer is empty.
type callMuxRequestBody struct {
	mux    *callMux
	unread []byte

	mu          sync.Mutex
	readStarted bool
}

func (b *callMuxRequestBody) hasStarted() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.readStarted
}

// Read implements io.Reader.
func (b *callMuxRequestBody) Read(p []byte) (int, error) {
	for len(b.unread) == 0 {
		b.mux.mu.Lock()
		b.unread, b.mux.sendBuffer = b.mux.sendBuffer, nil
		err := b.mux.closeCause
		b.mux.mu.Unlock()
		if len(b.unread) > 0 {
			break
		}
		if err != nil {
			return 0, io.EOF
		}
		<-b.mux.writerWake
		runtime.Gosched() // let other callers add their calls to the same write
	}
	b.mu.Lock()
	b.readStarted = true
	b.mu.Unlock()
	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	return n, nil
}
