package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// memNetwork connects meshes in memory.
type memNetwork struct {
	mu             sync.Mutex
	listenerByNode map[string]*pipeListener
	// wrapConns, if set, wraps both ends of each new connection.
	wrapConns func(from, to string, dialing, accepting net.Conn) (net.Conn, net.Conn)
	// unreachableNodes lists the nodes that cannot be dialed.
	unreachableNodes map[string]bool
	dialCount        int
}

// connWithPeerID is a connection labeled with the ID of the remote node.
type connWithPeerID struct {
	net.Conn

	peer string
}

func peerIDOfConn(c net.Conn) string {
	if i, ok := c.(*connWithPeerID); ok {
		return i.peer
	}
	return ""
}

// pipeListener is an in-memory net.Listener.
type pipeListener struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), done: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.done) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

func (n *memNetwork) listen(node string) *pipeListener {
	l := newPipeListener()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listenerByNode == nil {
		n.listenerByNode = make(map[string]*pipeListener)
	}
	n.listenerByNode[node] = l
	return l
}

func (n *memNetwork) dialerFrom(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		n.mu.Lock()
		n.dialCount++
		l, cut, wrap := n.listenerByNode[to], n.unreachableNodes[to], n.wrapConns
		n.mu.Unlock()
		if l == nil || cut {
			return nil, errors.New("connection refused")
		}
		a, b := net.Pipe()
		if wrap != nil {
			a, b = wrap(from, to, a, b)
		}
		select {
		case l.conns <- &connWithPeerID{b, from}:
			return &connWithPeerID{a, to}, nil
		case <-l.done:
			return nil, errors.New("connection refused")
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// newMesh creates a mesh on the network. The setup functions can modify its configuration.
func (n *memNetwork) newMesh(node string, setup ...func(*Config)) *Mesh {
	cfg := Config{NodeID: node, Dial: n.dialerFrom(node), Listener: n.listen(node), PeerID: peerIDOfConn}
	for _, f := range setup {
		f(&cfg)
	}
	return New(cfg)
}

// runMesh runs a mesh until the test ends or stop is called.
func runMesh(t *testing.T, m *Mesh) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run of %s: %v", m.cfg.NodeID, err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// newMeshPair returns two meshes. Mesh b has an "echo" handler.
func newMeshPair(t *testing.T, setup ...func(*Config)) (n *memNetwork, a, b *Mesh) {
	t.Helper()
	n = new(memNetwork)
	a, b = n.newMesh("a", setup...), n.newMesh("b", setup...)
	b.Handle("echo", func(_ context.Context, from string, body []byte) ([]byte, error) {
		return fmt.Appendf(nil, "%s:%s", from, body), nil
	})
	return n, a, b
}

func assertErrorCode(t *testing.T, err error, kind job.ErrorKind, code string) {
	t.Helper()
	e, ok := errors.AsType[*job.Error](err)
	if !ok || e.Kind != kind || e.Code != code {
		t.Fatalf("got error %v, want kind %d and code %s", err, kind, code)
	}
}

func TestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t)
		handlerErr := &job.Error{Kind: job.Conflict, Code: "wrong_state", Message: "no", Hint: "try something else"}
		b.Handle("refuse", func(context.Context, string, []byte) ([]byte, error) {
			return nil, fmt.Errorf("wrapped: %w", handlerErr)
		})
		b.Handle("fail", func(context.Context, string, []byte) ([]byte, error) { return nil, errors.New("disk failure") })
		b.Handle("panic", func(context.Context, string, []byte) ([]byte, error) { panic("oh") })
		b.Handle("large", func(context.Context, string, []byte) ([]byte, error) { return make([]byte, 9<<20), nil })
		a.Handle("self", func(_ context.Context, from string, body []byte) ([]byte, error) { return append(body, from...), nil })
		runMesh(t, a)
		runMesh(t, b)
		ctx := t.Context()

		for range 3 {
			if got, err := a.Call(ctx, "b", "echo", []byte("hello")); err != nil || string(got) != "a:hello" {
				t.Fatalf("Call = %q, %v; want a:hello", got, err)
			}
		}
		if got, err := a.Call(ctx, "b", "echo", nil); err != nil || string(got) != "a:" {
			t.Fatalf("Call with an empty body = %q, %v; want only the sender's ID", got, err)
		}
		_, err := a.Call(ctx, "b", "refuse", nil)
		if e, ok := errors.AsType[*job.Error](err); !ok || !reflect.DeepEqual(e, handlerErr) {
			t.Fatalf("got %#v, want the handler's own error", err)
		}
		_, err = a.Call(ctx, "b", "fail", nil)
		assertErrorCode(t, err, job.Internal, "internal")
		_, err = a.Call(ctx, "b", "panic", nil)
		assertErrorCode(t, err, job.Internal, "panic")
		_, err = a.Call(ctx, "b", "large", nil)
		assertErrorCode(t, err, job.TooLarge, "message_too_large")
		_, err = a.Call(ctx, "b", "what", nil)
		assertErrorCode(t, err, job.Invalid, "unknown_method")
		_, err = a.Call(ctx, "b", "echo", make([]byte, 9<<20))
		assertErrorCode(t, err, job.TooLarge, "message_too_large")
		if got, err := a.Call(ctx, "b", "echo", make([]byte, 8<<20-2)); err != nil || len(got) != 8<<20 {
			t.Fatalf("Call with the largest body returned %d bytes, %v; want 8 MiB", len(got), err)
		}
		_, err = a.Call(ctx, "nobody", "echo", nil)
		assertErrorCode(t, err, job.Unavailable, "node_unreachable")

		if got, err := a.Call(ctx, "a", "self", []byte("by ")); err != nil || string(got) != "by a" {
			t.Fatalf("Call to the local node = %q, %v; want \"by a\"", got, err)
		}
		_, err = a.Call(ctx, "a", "what", nil)
		assertErrorCode(t, err, job.Invalid, "unknown_method")
	})
}

func TestConcurrentCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t)
		b.Handle("copy", func(_ context.Context, _ string, body []byte) ([]byte, error) { return body, nil })
		runMesh(t, a)
		runMesh(t, b)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var wg sync.WaitGroup
		for i := range testenv.NormalOrLong(1000, 5000) {
			wg.Go(func() {
				for k := range 4 {
					want := fmt.Sprintf("%d.%d", i, k)
					if got, err := a.Call(ctx, "b", "copy", []byte(want)); err != nil || string(got) != want {
						t.Errorf("got %q, %v, want %q", got, err, want)
						return
					}
				}
			})
		}
		wg.Wait()
	})
}

func TestSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t)
		var got []string
		b.HandleSend("note", func(from string, body []byte) {
			if string(body) == "panic" {
				panic("oh")
			}
			got = append(got, from+":"+string(body))
		})
		if a.Send("b", "note", []byte("early")) {
			t.Error("a message was queued before there was a connection")
		}
		runMesh(t, a)
		runMesh(t, b)
		synctest.Wait()
		if a.Connected("b") {
			t.Error("Send without Connect kept a connection open")
		}
		a.KeepConnected("b")
		synctest.Wait()
		var want []string
		for i := range 5000 {
			if !a.Send("b", "note", fmt.Append(nil, i)) {
				t.Fatal("a message was dropped")
			}
			want = append(want, fmt.Sprintf("a:%d", i))
			if i == 1000 && !a.Send("b", "note", []byte("panic")) {
				t.Fatal("a message was dropped")
			}
		}
		// Wait until node b has handled the messages above. This RPC follows them on the same
		// connection, so it cannot return before they are handled.
		if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
			t.Fatal(err)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("got %d messages, want the %d that were sent, in order", len(got), len(want))
		}
		if !a.Send("b", "unheard-of", nil) {
			t.Error("a message was dropped")
		}
		if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
			t.Errorf("after a message with an unknown method: Call error %v", err)
		}
		if a.Send("b", "note", make([]byte, 9<<20)) {
			t.Error("an oversized message was queued")
		}
	})
}

// TestQueuedMessagesAreBatched blocks writes while messages are queued, and checks that they are
// then sent in a few frames.
func TestQueuedMessagesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := newMeshPair(t)
		held := &writeBlocker{}
		n.wrapConns = func(_, _ string, x, y net.Conn) (net.Conn, net.Conn) { return held.wrap(x), y }
		count := 0
		b.HandleSend("note", func(string, []byte) { count++ })
		runMesh(t, a)
		runMesh(t, b)
		a.KeepConnected("b")
		synctest.Wait()
		held.block()
		before := metricValue(t, a.metrics.framesOut)
		for range 10000 {
			if !a.Send("b", "note", make([]byte, 100)) {
				t.Fatal("a message was dropped")
			}
		}
		held.unblock()
		synctest.Wait()
		if count != 10000 {
			t.Fatalf("%d of 10000 messages arrived", count)
		}
		// Each message takes 164 bytes, and a frame holds 128 KiB, so the messages fill 13 frames.
		// One more frame is allowed, because the first message is sent on its own.
		if frames := metricValue(t, a.metrics.framesOut) - before; frames > 14 {
			t.Errorf("sent %v frames, want at most 14", frames)
		}
	})
}

// TestQueueFull fills the send queue for a peer that is not reading from its connection.
func TestQueueFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := newMeshPair(t, func(c *Config) { c.MaxSendQueueBytes = 10_000; c.HeartbeatInterval = time.Hour })
		held := &writeBlocker{}
		n.wrapConns = func(_, _ string, x, y net.Conn) (net.Conn, net.Conn) { return held.wrap(x), y }
		count := 0
		b.HandleSend("note", func(string, []byte) { count++ })
		runMesh(t, a)
		runMesh(t, b)
		a.KeepConnected("b")
		synctest.Wait()
		held.block()
		sent := 0
		for a.Send("b", "note", make([]byte, 100)) {
			if sent++; sent > 1000 {
				t.Fatal("the queue is unbounded")
			}
			synctest.Wait() // let the writer dequeue the first message and block, so that the others stay queued
		}
		// A call waits for queue space and times out without being sent.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := a.Call(ctx, "b", "echo", nil)
		assertErrorCode(t, err, job.Unavailable, "node_unreachable")
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v does not wrap DeadlineExceeded", err)
		}
		// A call without a deadline succeeds once the queue drains.
		answered := make(chan error)
		go func() { _, err := a.Call(t.Context(), "b", "echo", nil); answered <- err }()
		synctest.Wait()
		held.unblock()
		if err := <-answered; err != nil {
			t.Fatal(err)
		}
		if count != sent {
			t.Errorf("%d messages arrived, %d were queued", count, sent)
		}
	})
}

// writeBlocker blocks writes on the connections that it wraps.
type writeBlocker struct {
	mu   sync.Mutex
	gate chan struct{}
}

func (b *writeBlocker) block() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gate = make(chan struct{})
}

func (b *writeBlocker) unblock() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.gate)
	b.gate = nil
}

func (b *writeBlocker) wrap(c net.Conn) net.Conn {
	return &blockableConn{Conn: c, blocker: b, closed: make(chan struct{})}
}

type blockableConn struct {
	net.Conn

	blocker *writeBlocker
	once    sync.Once
	closed  chan struct{}
}

func (c *blockableConn) Write(p []byte) (int, error) {
	c.blocker.mu.Lock()
	gate := c.blocker.gate
	c.blocker.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	return c.Conn.Write(p)
}

func (c *blockableConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
