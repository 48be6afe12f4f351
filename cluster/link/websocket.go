package link

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/shared/coalesce"
)

// The WebSocket handshake negotiates nothing. The cluster port has already authenticated the peer and
// checked its protocol version.

// dial connects to a node and performs the WebSocket handshake.
func (m *Mesh) dial(ctx context.Context, node string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	netConn, err := m.cfg.Dial(ctx, node)
	if err != nil {
		return nil, err
	}

	const outbound = true
	c := newConn(m, node, netConn, outbound)
	c.coalescer = coalesce.NewTransport(&http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return netConn, nil },
	})
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: c.coalescer}}
	c.ws, _, err = websocket.Dial(ctx, "http://node/link", options)
	if err != nil {
		_ = netConn.Close()
		return nil, err
	}
	return c, nil
}

// acceptLoop accepts connections from other nodes until ctx is done.
func (m *Mesh) acceptLoop(ctx context.Context) error {
	type connKey struct{}
	srv := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			netConn, _ := r.Context().Value(connKey{}).(net.Conn)
			const outbound = false
			m.serve(ctx, w, r, newConn(m, m.cfg.PeerID(netConn), netConn, outbound))
		}),
		ReadHeaderTimeout: dialTimeout,
		ErrorLog:          slog.NewLogLogger(m.log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
	}

	context.AfterFunc(ctx, func() { _ = srv.Close() })
	err := srv.Serve(m.cfg.Listener)
	if ctx.Err() == nil {
		return fmt.Errorf("accept links: %w", err)
	}
	return nil
}

// serve upgrades an inbound connection and runs it. To keep a node's messages in order, it first ends
// that node's previous connection. A node dials one connection at a time and sends nothing before the
// handshake's response, so c is registered before any connection with later messages.
func (m *Mesh) serve(ctx context.Context, w http.ResponseWriter, r *http.Request, c *conn) {
	m.mu.Lock()
	if ctx.Err() != nil {
		m.mu.Unlock()
		return
	}
	previous := m.inboundConns[c.peerID]
	m.inboundConns[c.peerID] = c
	m.connWG.Add(1)
	m.mu.Unlock()
	defer m.connWG.Done()
	defer close(c.finished)

	var err error
	c.ws, err = websocket.Accept(w, r, nil)
	if previous != nil {
		previous.closeImmediately(errConnSuperseded)
		<-previous.finished
	}
	if err != nil {
		return // Accept has sent the error to the peer
	}

	if p := m.findPeer(c.peerID); p != nil {
		p.skipBackoff() // the node is evidently up
	}
	c.run(ctx)
}
