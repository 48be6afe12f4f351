package conformance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/wire"
)

// node is one that is played: it accepts agents and passes on what they send.
type node struct {
	name   string
	addr   string
	server *http.Server
	// events is the stage's.
	events chan<- event
	// msgpack has the node take MessagePack when an agent offers both formats.
	msgpack atomic.Bool
	// absent refuses agents: answers is the status of the refusal, 0 breaks the connection.
	absent  atomic.Bool
	answers atomic.Int64
	// done is closed when the case is over; serving counts what has to end then.
	done    <-chan struct{}
	serving sync.WaitGroup
}

// event is something that a connection has seen.
type event struct {
	at   time.Time
	node *node
	conn *conn
	// frame is what came; nil when the connection was opened or has ended.
	frame []byte
	text  bool
	// refused is an agent that was refused.
	refused bool
	// ended is why the connection has ended.
	ended error
}

// conn is an agent's connection to a played node.
type conn struct {
	node    *node
	ws      *websocket.Conn
	format  wire.Format
	offered []string
	// What follows is the stage's.
	hello    *wire.Hello
	helloAt  time.Time
	welcomed bool
	closed   bool
	said     bool // bye
	seqs     map[uint64]bool
}

// startNode has a node listen on loopback until ctx ends; close waits for its end.
func startNode(ctx context.Context, name string, events chan<- event) (*node, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n := &node{name: name, addr: "http://" + listener.Addr().String(), events: events, done: ctx.Done()}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+wire.Path, n.serve)
	n.server = &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, BaseContext: func(net.Listener) context.Context { return ctx }}
	n.serving.Go(func() { _ = n.server.Serve(listener) })
	return n, nil
}

func (n *node) close() {
	_ = n.server.Close()
	n.serving.Wait()
}

// tell passes an event to the stage, which reads until the case is over.
func (n *node) tell(e event) {
	e.at, e.node = time.Now(), n
	select {
	case n.events <- e:
	case <-n.done:
	}
}

func (n *node) serve(w http.ResponseWriter, r *http.Request) {
	n.serving.Add(1)
	defer n.serving.Done()
	if n.absent.Load() {
		n.refuse(w)
		return
	}
	offered := subprotocols(r)
	take := wire.Subprotocols()
	if !n.msgpack.Load() {
		slices.Reverse(take)
	}
	chosen := slices.IndexFunc(take, func(p string) bool { return slices.Contains(offered, p) })
	if chosen < 0 {
		http.Error(w, "none of the subprotocols is offered", http.StatusBadRequest)
		n.tell(event{ended: fmt.Errorf("the agent offers the subprotocols %q; one of %q is needed", offered, take)})
		return
	}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{
		Subprotocols: take[chosen : chosen+1], InsecureSkipVerify: true, CompressionMode: websocket.CompressionDisabled,
	})
	if err != nil {
		n.tell(event{ended: fmt.Errorf("the handshake fails: %w", err)})
		return
	}
	defer ws.CloseNow() //nolint:errcheck // it is closed already, or of no use any more
	ws.SetReadLimit(wire.MaxFrame)
	format, _ := wire.FormatOf(take[chosen])
	c := &conn{node: n, ws: ws, format: format, offered: offered, seqs: map[uint64]bool{}}
	n.tell(event{conn: c})
	for {
		typ, frame, err := ws.Read(r.Context())
		if err != nil {
			n.tell(event{conn: c, ended: err})
			return
		}
		n.tell(event{conn: c, frame: frame, text: typ == websocket.MessageText})
	}
}

func (n *node) refuse(w http.ResponseWriter) {
	n.tell(event{refused: true})
	if status := int(n.answers.Load()); status != 0 {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"title":"The node is being drained","status":%d,"code":"draining","detail":"try another node"}`, status)
		return
	}
	if raw, _, err := http.NewResponseController(w).Hijack(); err == nil {
		_ = raw.Close()
	}
}

func subprotocols(r *http.Request) (all []string) {
	for _, line := range r.Header.Values("Sec-WebSocket-Protocol") {
		for p := range strings.SplitSeq(line, ",") {
			all = append(all, strings.TrimSpace(p))
		}
	}
	return all
}

// write sends one frame.
func (c *conn) write(ctx context.Context, frame []byte) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 10*time.Second, errors.New("the agent does not read"))
	defer cancel()
	typ := websocket.MessageText
	if c.format.Binary() {
		typ = websocket.MessageBinary
	}
	return c.ws.Write(ctx, typ, frame)
}
