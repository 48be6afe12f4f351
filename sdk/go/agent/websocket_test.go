package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// fakeWSNode accepts real WebSocket connections and hands them to the test, which acts as the node.
type fakeWSNode struct {
	*httptest.Server
	t             *testing.T
	acceptedConns chan *fakeWSNodeConn
	// interceptHandshake, if set, runs before each handshake. It returns true to let the handshake
	// proceed, or false if it has written the response itself.
	interceptHandshake func(http.ResponseWriter, *http.Request) bool
}

type fakeWSNodeConn struct {
	t              *testing.T
	ws             *websocket.Conn
	format         wire.Format
	unreadMessages []wire.Message
	closeRequested chan struct{}
}

// runWithWSNode runs a subtest in virtual time.
func runWithWSNode(t *testing.T, name string, test func(*testing.T, *fakeWSNode)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &fakeWSNode{t: t, acceptedConns: make(chan *fakeWSNodeConn, 10)}
			n.Server = nettest.StartServer(t, http.HandlerFunc(n.handle))
			test(t, n)
		})
	})
}

func (n *fakeWSNode) handle(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != wire.ConnectPath {
		n.t.Errorf("the agent requested the wrong path %s", r.URL.Path)
	}
	if n.interceptHandshake != nil && !n.interceptHandshake(w, r) {
		return
	}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: wire.Subprotocols()})
	if err != nil {
		n.t.Error(err)
		return
	}
	ws.SetReadLimit(wire.MaxFrameSize)
	format, _ := wire.FormatForSubprotocol(ws.Subprotocol())
	c := &fakeWSNodeConn{t: n.t, ws: ws, format: format, closeRequested: make(chan struct{})}
	n.acceptedConns <- c
	select {
	case <-c.closeRequested:
	case <-n.t.Context().Done():
	}
	_ = ws.CloseNow()
}

func (c *fakeWSNodeConn) nextNonHeartbeat() wire.Message {
	c.t.Helper()
	for {
		if m := c.nextMessage(); m.Heartbeat == nil {
			return m
		}
	}
}

func (c *fakeWSNodeConn) nextMessage() wire.Message {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second) //nolint:usetesting // used in cleanups
	defer cancel()
	for len(c.unreadMessages) == 0 {
		typ, b, err := c.ws.Read(ctx)
		if err != nil {
			c.t.Fatalf("read: %v", err)
		}
		if (typ == websocket.MessageBinary) != c.format.IsBinary() {
			c.t.Errorf("a %s frame was sent with the wrong message type %s", c.format, typ)
		}
		if c.unreadMessages, err = wire.DecodeFrame(c.format, b, wire.DecodeLimits{}); err != nil {
			c.t.Fatalf("decode: %v", err)
		}
	}
	m := c.unreadMessages[0]
	c.unreadMessages = c.unreadMessages[1:]
	return m
}

// nextResult skips messages until it reads a result.
func (c *fakeWSNodeConn) nextResult() *wire.Result {
	c.t.Helper()
	for {
		if m := c.nextMessage(); m.Result != nil {
			return m.Result
		}
	}
}

func (c *fakeWSNodeConn) send(msgs ...wire.Message) {
	c.t.Helper()
	b, err := wire.AppendFrame(nil, c.format, msgs)
	if err != nil {
		c.t.Fatal(err)
	}
	typ := websocket.MessageText
	if c.format.IsBinary() {
		typ = websocket.MessageBinary
	}
	if err := c.ws.Write(context.Background(), typ, b); err != nil { //nolint:usetesting // used in cleanups
		c.t.Fatalf("write: %v", err)
	}
}

// acceptAndWelcome waits for a connection and completes its handshake.
func (n *fakeWSNode) acceptAndWelcome() (*fakeWSNodeConn, *wire.Hello) {
	n.t.Helper()
	c := <-n.acceptedConns
	hello := c.nextMessage().Hello
	if hello == nil {
		n.t.Fatal("the first message is not a hello")
	}
	c.send(wire.Message{Welcome: newWelcome()})
	return c, hello
}

// closeNow closes the connection without a closing handshake.
func (c *fakeWSNodeConn) closeNow() { close(c.closeRequested) }

// runAgent runs an agent until the test ends. The returned channel receives the error from Run.
func (n *fakeWSNode) runAgent(t *testing.T, cfg Config, begin func(*Agent)) <-chan error {
	t.Helper()
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.HTTP = n.Client()
	a, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	begin(a)
	ended := make(chan error, 1)
	go func() { ended <- a.Run(context.Background()) }() //nolint:usetesting // stopped by Close
	t.Cleanup(func() { _ = a.Close() })
	return ended
}

func registerEchoHandler(a *Agent) {
	Handle(a, "echo", func(_ context.Context, j *Job[[]byte]) (any, error) {
		if j.PayloadBytes != nil {
			return j.PayloadBytes, nil
		}
		return j.Payload, nil
	})
}

func TestWebSocket(t *testing.T) {
	t.Parallel()
	for _, format := range []wire.Format{wire.Msgpack, wire.JSON} {
		runWithWSNode(t, "a job in "+format.String(), func(t *testing.T, n *fakeWSNode) {
			n.interceptHandshake = func(_ http.ResponseWriter, r *http.Request) bool {
				if got := r.Header.Get("Authorization"); got != "Bearer tok" {
					t.Errorf("got Authorization %q, want the bearer token", got)
				}
				return true
			}
			n.runAgent(t, Config{
				Addrs: []string{n.URL}, Token: "tok", ID: "a1", Name: "box", Group: "g", Slots: 3, Format: format,
				Labels: map[string]string{"gpu": "a100"}, Queues: []string{"q1", "q2"}, Version: "1.2", Process: "p",
			}, registerEchoHandler)
			c, hello := n.acceptAndWelcome()
			defer c.closeNow()
			got, _ := json.Marshal(hello)
			want := `{"protocol":1,"id":"a1","name":"box","group":"g","labels":{"gpu":"a100"},"capabilities":[{"type":"echo"}],"process":"p","system":"` + runtime.GOOS + "/" + runtime.GOARCH + `","queues":["q1","q2"],"slots":3,"version":"1.2","sdk":"orrery-go"}`
			expectEqual(t, "hello", string(got), want)
			c.send(dispatchMessage(1, 7, "echo", withPayload(`{"a":"<é>"}`)))
			expectEqual(t, "ack", c.nextNonHeartbeat().Ack.Job, 1)
			expectEqual(t, "result", string(c.nextResult().Result), `{"a":"<é>"}`)
			c.send(dispatchMessage(2, 8, "echo", func(d *wire.Dispatch) { d.PayloadBytes = []byte{0, 255} }))
			expectEqual(t, "bytes", string(c.nextResult().ResultBytes), "\x00\xff")
		})
		runWithWSNode(t, "payloads and results of the largest size in "+format.String(), func(t *testing.T, n *fakeWSNode) {
			n.runAgent(t, Config{Addrs: []string{n.URL}, Format: format}, registerEchoHandler)
			c, _ := n.acceptAndWelcome()
			defer c.closeNow()
			raw := bytes.Repeat([]byte{0xff}, job.MaxPayloadBytes)
			c.send(dispatchMessage(1, 7, "echo", func(d *wire.Dispatch) { d.PayloadBytes = raw }))
			if r := c.nextResult(); !bytes.Equal(r.ResultBytes, raw) {
				t.Errorf("got a result of %d bytes that differs from the payload", len(r.ResultBytes))
			}
			text := `"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`
			c.send(dispatchMessage(2, 8, "echo", withPayload(text)))
			if r := c.nextResult(); string(r.Result) != text {
				t.Errorf("got a result of %d bytes that differs from the payload", len(r.Result))
			}
		})
	}
	runWithWSNode(t, "an unacknowledged result is resent after a reconnect", func(t *testing.T, n *fakeWSNode) {
		n.runAgent(t, Config{Addrs: []string{n.URL}}, registerEchoHandler)
		c, _ := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 7, "echo", withPayload(`1`)))
		c.nextResult()
		c.closeNow()
		l2, hello := n.acceptAndWelcome()
		defer l2.closeNow()
		expectSliceEqual(t, "outbox", hello.UnackedResults, wire.AssignedAttempt{Job: 1, Fence: 7})
		expectEqual(t, "again", string(l2.nextResult().Result), "1")
	})
	runWithWSNode(t, "a node that is down is skipped", func(t *testing.T, n *fakeWSNode) {
		n.runAgent(t, Config{Addrs: []string{"127.0.0.1:1", n.URL}}, registerEchoHandler)
		c, _ := n.acceptAndWelcome()
		c.closeNow()
		l2, _ := n.acceptAndWelcome()
		l2.closeNow()
	})
	runWithWSNode(t, "a malformed frame closes the connection", func(t *testing.T, n *fakeWSNode) {
		n.runAgent(t, Config{Addrs: []string{n.URL}}, registerEchoHandler)
		c, _ := n.acceptAndWelcome()
		_ = c.ws.Write(t.Context(), websocket.MessageBinary, []byte("\xc1nonsense"))
		l2, _ := n.acceptAndWelcome()
		c.closeNow()
		l2.closeNow()
	})
}

// lineChanWriter sends each log line to a channel.
type lineChanWriter chan string

func (l lineChanWriter) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestHandshakeRefused(t *testing.T) {
	t.Parallel()
	problem := func(w http.ResponseWriter, status int) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		_, _ = w.Write([]byte(`{"title":"Unauthorized","code":"bad_token","detail":"the token is not known","hint":"look at --token-file"}`))
	}
	runWithWSNode(t, "an invalid token makes Run return the node's message", func(t *testing.T, n *fakeWSNode) {
		n.interceptHandshake = func(w http.ResponseWriter, _ *http.Request) bool { problem(w, http.StatusUnauthorized); return false }
		err := <-n.runAgent(t, Config{Addrs: []string{n.URL}}, registerEchoHandler)
		refused, ok := errors.AsType[*RejectedError](err)
		if !ok || refused.Code != "bad_token" || refused.Message != "Unauthorized: the token is not known; look at --token-file" {
			t.Errorf("Run returned %v, want a RejectedError with the node's message", err)
		}
	})
	runWithWSNode(t, "a rejection without a body makes Run return the status", func(t *testing.T, n *fakeWSNode) {
		n.interceptHandshake = func(w http.ResponseWriter, _ *http.Request) bool { w.WriteHeader(http.StatusForbidden); return false }
		err := <-n.runAgent(t, Config{Addrs: []string{n.URL}}, registerEchoHandler)
		if err == nil || err.Error() != "agent: "+n.URL+" rejected the agent: a proxy returned 403 Forbidden; check the proxy's configuration and log (forbidden)" {
			t.Errorf("Run returned %v, want a rejection with status 403", err)
		}
	})
	runWithWSNode(t, "a token that is rejected after a successful connection is retried", func(t *testing.T, n *fakeWSNode) {
		var tries atomic.Int32
		n.interceptHandshake = func(w http.ResponseWriter, _ *http.Request) bool {
			if tries.Add(1) == 2 {
				problem(w, http.StatusUnauthorized)
				return false
			}
			return true
		}
		n.runAgent(t, Config{Addrs: []string{n.URL}}, registerEchoHandler)
		c, _ := n.acceptAndWelcome()
		c.closeNow()
		l2, _ := n.acceptAndWelcome()
		l2.closeNow()
	})
	runWithWSNode(t, "a busy node is retried", func(t *testing.T, n *fakeWSNode) {
		var tries atomic.Int32
		n.interceptHandshake = func(w http.ResponseWriter, _ *http.Request) bool {
			if tries.Add(1) == 1 {
				problem(w, http.StatusServiceUnavailable)
				return false
			}
			return true
		}
		log := make(lineChanWriter, 100)
		n.runAgent(t, Config{Addrs: []string{n.URL}, Log: slog.New(slog.NewTextHandler(log, nil))}, registerEchoHandler)
		c, _ := n.acceptAndWelcome()
		defer c.closeNow()
		if line := <-log; !strings.Contains(line, "handshake failed with status 503: Unauthorized: the token is not known") {
			t.Errorf("unexpected log line: %s", line)
		}
	})
}
