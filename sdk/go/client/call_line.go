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

	"github.com/orrery-io/orrery/api/job"
)

// CallLine has agents answer over one connection, which is made with the first call, and again when it
// is lost. Many goroutines may share it: a call costs a node much less than a request of its own.
// Payloads and results have at most 32 KiB.
type CallLine struct {
	c *Client

	mu   sync.Mutex
	conn *lineConn // nil when there is none
}

// CallLine returns a line for calls. The caller closes it.
func (c *Client) CallLine() *CallLine { return &CallLine{c: c} }

// lineConn is one connection of a CallLine.
type lineConn struct {
	cancel context.CancelCauseFunc
	wake   chan struct{} // capacity 1; there is something to send, or the end

	mu     sync.Mutex
	newest uint64
	open   map[uint64]chan lineReply
	out    []byte
	err    error // why the connection is no more
}

// lineReply is what comes back; an error means that whether the agent has answered nobody knows.
type lineReply struct {
	ID uint64 `json:"id"`
	CallAnswer

	err error
}

// lineCall is a line of the request.
type lineCall struct {
	ID           uint64       `json:"id"`
	Agent        string       `json:"agent,omitempty"`
	Type         string       `json:"type,omitempty"`
	Payload      encoded      `json:"payload,omitempty"`
	PayloadBytes []byte       `json:"payload_bytes,omitempty"`
	Timeout      job.Duration `json:"timeout,omitempty"`
	Hangup       bool         `json:"hangup,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (e encoded) MarshalJSON() ([]byte, error) { return e, nil }

// Ask has an agent answer with its handler for jobs of a type. args is as for Client.Call; a timeout of zero
// is 30 s. An answer that is not a good one is no error: its Outcome says so.
func (l *CallLine) Ask(ctx context.Context, agent, typ string, args any, timeout time.Duration) (*CallAnswer, error) {
	call := lineCall{Agent: agent, Type: typ, Timeout: job.For(timeout)}
	if raw, ok := args.([]byte); ok {
		call.PayloadBytes = raw
	} else if args != nil {
		var err error
		if call.Payload, err = encode(args); err != nil {
			return nil, err
		}
	}
	conn := l.connected()
	answer := make(chan lineReply, 1)
	if err := conn.call(&call, answer); err != nil {
		return nil, err
	}
	select {
	case r := <-answer:
		if r.err != nil {
			return nil, r.err
		}
		return &r.CallAnswer, nil
	case <-ctx.Done():
		conn.hangUp(call.ID)
		return nil, context.Cause(ctx)
	}
}

// Close ends the line, and the handlers that have not answered.
func (l *CallLine) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		l.conn.end(errors.New("the line is closed"))
		l.conn = nil
	}
}

// connected returns the connection, a new one when there is none.
func (l *CallLine) connected() *lineConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil && l.conn.alive() {
		return l.conn
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	conn := &lineConn{cancel: cancel, wake: make(chan struct{}, 1), open: make(map[uint64]chan lineReply)}
	l.conn = conn
	go func() { conn.end(conn.run(ctx, l.c)) }()
	return conn
}

func (x *lineConn) alive() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.err == nil
}

// run sends what is there, and passes on what comes, until the connection ends.
func (x *lineConn) run(ctx context.Context, c *Client) error {
	body := &lineBody{conn: x}
	r := request{method: http.MethodPost, path: "/v1/calls", stream: true, header: http.Header{}, open: func() io.Reader { return body }, size: -1, spent: body.begun}
	r.header.Set("Content-Type", "application/x-ndjson")
	r.header.Set("Accept", "application/x-ndjson")
	resp, err := c.do(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewReaderSize(resp.Body, 64<<10)
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return &Error{Code: CodeNoAnswer, Detail: "the connection for calls broke off", cause: err}
		}
		if len(line) <= 1 {
			continue // it says that it is alive
		}
		var r lineReply
		if err := json.Unmarshal(line, &r); err != nil {
			return badStream(err)
		}
		if r.ID == 0 && r.Error != nil {
			return &Error{Code: r.Error.Kind, Detail: r.Error.Message}
		}
		x.mu.Lock()
		answer := x.open[r.ID]
		delete(x.open, r.ID)
		x.mu.Unlock()
		if answer != nil {
			answer <- r
		}
	}
}

// call sends a call, whose number it fills in.
func (x *lineConn) call(c *lineCall, answer chan lineReply) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return x.err
	}
	x.newest++
	c.ID = x.newest
	if err := x.send(c); err != nil {
		return err
	}
	x.open[c.ID] = answer
	return nil
}

// send adds a line to what is sent next; x.mu is held.
func (x *lineConn) send(c *lineCall) error {
	line, err := encode(c)
	if err != nil {
		return err
	}
	x.out = append(append(x.out, line...), '\n')
	x.signal()
	return nil
}

// hangUp says that nobody waits for a call any more.
func (x *lineConn) hangUp(id uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.open[id] != nil {
		delete(x.open, id)
		_ = x.send(&lineCall{ID: id, Hangup: true})
	}
}

// end ends the connection, and all calls that have no answer.
func (x *lineConn) end(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return
	}
	x.err = err
	x.cancel(err)
	for _, answer := range x.open {
		answer <- lineReply{err: err}
	}
	x.open = nil
	x.signal()
}

func (x *lineConn) signal() {
	select {
	case x.wake <- struct{}{}:
	default:
	}
}

// lineBody is what a connection sends: all that is there at the moment at which it is read.
type lineBody struct {
	conn *lineConn
	rest []byte

	mu   sync.Mutex
	read bool
}

func (b *lineBody) begun() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.read
}

// Read implements io.Reader.
func (b *lineBody) Read(p []byte) (int, error) {
	for len(b.rest) == 0 {
		b.conn.mu.Lock()
		b.rest, b.conn.out = b.conn.out, nil
		err := b.conn.err
		b.conn.mu.Unlock()
		if len(b.rest) > 0 {
			break
		}
		if err != nil {
			return 0, io.EOF
		}
		<-b.conn.wake
		runtime.Gosched() // calls that are about to be made go into the same write
	}
	b.mu.Lock()
	b.read = true
	b.mu.Unlock()
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}
