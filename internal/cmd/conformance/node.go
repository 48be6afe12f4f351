package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// fakeNode is a simulated node. It accepts agent connections and forwards their frames to the
// caseRun as events.
type fakeNode struct {
	name    string
	baseURL string
	server  *http.Server
	// The node sends its connection events to this channel, and the caseRun receives them.
	events chan<- connEvent
	// preferMsgpack makes the node choose MessagePack if the agent offers both formats.
	preferMsgpack atomic.Bool
	// While rejectingAgents is set, the node rejects new connections with the HTTP status in
	// rejectStatus. If rejectStatus is 0, the node closes each new connection without responding.
	rejectingAgents atomic.Bool
	rejectStatus    atomic.Int64
	// caseDone is closed when the case is over. serveWG tracks the node's goroutines, which must
	// return once caseDone is closed.
	caseDone <-chan struct{}
	serveWG  sync.WaitGroup
}

type connEventKind int

const (
	connOpened connEventKind = iota
	frameReceived
	connClosed
	connRejected
	handshakeFailed
)

// connEvent reports what has happened to a connection from the agent.
type connEvent struct {
	kind connEventKind
	at   time.Time
	node *fakeNode
	// conn is nil if the node rejected the connection or the handshake failed.
	conn *agentConn
	// frame and isText describe a received frame.
	frame  []byte
	isText bool
	// closeErr is the reason that the connection closed or the handshake failed.
	closeErr error
}

// agentConn is a connection from the agent to a fakeNode.
type agentConn struct {
	node   *fakeNode
	ws     *websocket.Conn
	format wire.Format
	// Only the caseRun's goroutine uses the remaining fields.
	hello             *wire.Hello
	helloReceivedAt   time.Time
	welcomed          bool
	closed            bool
	byeReceived       bool
	seenHeartbeatSeqs map[uint64]bool
}

// startFakeNode starts a fake node on a loopback port. To stop the node, cancel ctx and then call
// close.
func (cfg *Config) startFakeNode(ctx context.Context, name string, events chan<- connEvent) (*fakeNode, error) {
	listener, err := cfg.listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n := &fakeNode{name: name, baseURL: "http://" + listener.Addr().String(), events: events, caseDone: ctx.Done()}

	mux := http.NewServeMux()
	mux.HandleFunc("GET "+wire.ConnectPath, n.serve)
	mux.HandleFunc("GET /readyz", n.serveReadiness)
	n.server = &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: 10 * time.Second,
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	n.serveWG.Go(func() { _ = n.server.Serve(listener) })
	return n, nil
}

func (n *fakeNode) close() {
	_ = n.server.Close()
	n.serveWG.Wait()
}

// emitConnEvent passes an event to the caseRun, or drops it if the case is over.
func (n *fakeNode) emitConnEvent(e connEvent) {
	e.at = time.Now()
	e.node = n
	select {
	case n.events <- e:
	case <-n.caseDone:
	}
}

func (n *fakeNode) serve(w http.ResponseWriter, r *http.Request) {
	n.serveWG.Add(1)
	defer n.serveWG.Done()
	if n.rejectingAgents.Load() {
		n.emitConnEvent(connEvent{kind: connRejected})
		n.reject(w)
		return
	}

	// Subprotocols lists MessagePack first, and Accept chooses the first one that the agent offers.
	supported := wire.Subprotocols()
	if !n.preferMsgpack.Load() {
		slices.Reverse(supported)
	}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{
		Subprotocols:       supported,
		InsecureSkipVerify: true,
		CompressionMode:    websocket.CompressionDisabled,
	})
	if err != nil {
		n.emitConnEvent(connEvent{kind: handshakeFailed, closeErr: fmt.Errorf("a failed handshake: %w", err)})
		return
	}
	defer ws.CloseNow() //nolint:errcheck // the connection is already closed or no longer needed
	ws.SetReadLimit(wire.MaxFrameSize)

	format, ok := wire.FormatForSubprotocol(ws.Subprotocol())
	if !ok {
		offered := r.Header.Values("Sec-WebSocket-Protocol")
		err := fmt.Errorf("the subprotocols %q, which include none of %q", offered, supported)
		n.emitConnEvent(connEvent{kind: handshakeFailed, closeErr: err})
		return
	}

	conn := &agentConn{node: n, ws: ws, format: format, seenHeartbeatSeqs: map[uint64]bool{}}
	n.emitConnEvent(connEvent{kind: connOpened, conn: conn})
	for {
		typ, frame, err := ws.Read(r.Context())
		if err != nil {
			n.emitConnEvent(connEvent{kind: connClosed, conn: conn, closeErr: err})
			return
		}
		n.emitConnEvent(connEvent{kind: frameReceived, conn: conn, frame: frame, isText: typ == websocket.MessageText})
	}
}

// serveReadiness reports that the node is ready unless it rejects agents.
func (n *fakeNode) serveReadiness(w http.ResponseWriter, _ *http.Request) {
	if n.rejectingAgents.Load() {
		n.reject(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"status":"ok"}`)
}

// reject responds with rejectStatus. If that is 0, it closes the connection without a response.
func (n *fakeNode) reject(w http.ResponseWriter) {
	if status := int(n.rejectStatus.Load()); status != 0 {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"title":"The node is being drained","status":%d,"code":"draining","detail":"try another node"}`, status)
		return
	}

	if raw, _, err := http.NewResponseController(w).Hijack(); err == nil {
		_ = raw.Close()
	}
}

// write sends one frame.
func (c *agentConn) write(ctx context.Context, frame []byte) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 10*time.Second, errors.New("the agent is not reading from the connection"))
	defer cancel()
	typ := websocket.MessageText
	if c.format.IsBinary() {
		typ = websocket.MessageBinary
	}
	return c.ws.Write(ctx, typ, frame)
}
