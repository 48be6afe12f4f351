package link

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/coalesce"
	"github.com/orrery-io/orrery/internal/obs"
)

// Constants of the WebSocket handshake.
const (
	upgradePath = "/link"
	subprotocol = "orrery.link.v1"
	// epochHeader carries the connection's connEpoch.
	epochHeader = "Orrery-Link"
)

// connEpoch determines which of two connections from the same node is newer. If both connections
// have the same processID, the connection with the higher seq is newer.
type connEpoch struct {
	processID string
	seq       uint64
}

// epochCounter assigns increasing epochs to the connections to one peer.
type epochCounter struct {
	processID string
	count     atomic.Uint64
}

func newEpochCounter() *epochCounter { return &epochCounter{processID: rand.Text()} }

func (e *epochCounter) next() connEpoch { return connEpoch{e.processID, e.count.Add(1)} }

func (e connEpoch) String() string { return e.processID + "-" + strconv.FormatUint(e.seq, 10) }

func parseEpoch(s string) (connEpoch, error) {
	process, count, ok := strings.Cut(s, "-")
	n, err := strconv.ParseUint(count, 10, 64)
	if !ok || err != nil || process == "" || len(process) > 64 {
		return connEpoch{}, errors.New("the header " + epochHeader + " is missing or malformed")
	}
	return connEpoch{process, n}, nil
}

// before reports whether e is older than the given epoch. It returns false if the epochs come from
// different processes, because they cannot be compared. So if two processes connect with the same
// node ID, the later connection replaces the earlier one.
func (e connEpoch) before(epoch connEpoch) bool {
	return e.processID == epoch.processID && e.seq < epoch.seq
}

// dial connects to a node and performs the WebSocket handshake.
func (m *Mesh) dial(ctx context.Context, node string, e connEpoch) (*conn, error) {
	if m.cfg.Dial == nil {
		return nil, errors.New("this node is not configured to connect to other nodes")
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	nc, err := m.cfg.Dial(ctx, node)
	if err != nil {
		return nil, err
	}
	coalescer := coalesce.NewTransport(singleConnTransport{nc})
	ws, resp, err := websocket.Dial(ctx, "http://node"+upgradePath, &websocket.DialOptions{
		HTTPClient:      &http.Client{Transport: coalescer},
		HTTPHeader:      http.Header{epochHeader: {e.String()}},
		Subprotocols:    []string{subprotocol},
		CompressionMode: websocket.CompressionDisabled,
	})
	if err != nil {
		_ = nc.Close()
		return nil, handshakeError(resp, err)
	}
	if ws.Subprotocol() != subprotocol {
		_ = ws.CloseNow()
		_ = nc.Close()
		return nil, fmt.Errorf("the node does not support the subprotocol %s", subprotocol)
	}
	ws.SetReadLimit(-1) // readFrame limits the frame size instead
	c := newConn(m, node, ws, nc, true)
	c.coalescer = coalescer
	return c, nil
}

// handshakeError returns the error for a failed handshake. If the remote node rejected the
// handshake, the error includes the response's status and body. Otherwise, handshakeError returns
// err unchanged.
func handshakeError(resp *http.Response, err error) error {
	if resp == nil || resp.Body == nil || resp.StatusCode == http.StatusSwitchingProtocols {
		return err
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	return fmt.Errorf("the node rejected the connection: %s: %s", resp.Status, strings.TrimSpace(string(body)))
}

// singleConnTransport is an http.RoundTripper that sends one request over an existing connection.
// If the response is 101 Switching Protocols, its Body reads from and writes to that connection.
type singleConnTransport struct{ conn net.Conn }

// RoundTrip implements http.RoundTripper.
func (t singleConnTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	stop := context.AfterFunc(ctx, func() { _ = t.conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := req.Write(t.conn); err != nil {
		return nil, err
	}
	br := bufio.NewReader(t.conn)
	resp, err := http.ReadResponse(br, req)
	if err != nil {
		return nil, err
	}
	if !stop() {
		_ = resp.Body.Close()
		return nil, context.Cause(ctx)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		resp.Body = &upgradedConn{Conn: t.conn, buffered: br}
	}
	return resp, nil
}

// upgradedConn is a connection that has completed the HTTP upgrade. The buffered reader for the
// handshake may have read past the end of the response. Read returns those extra bytes first.
type upgradedConn struct {
	net.Conn

	buffered *bufio.Reader
}

// Read implements io.Reader.
func (u *upgradedConn) Read(p []byte) (int, error) {
	if u.buffered != nil {
		if n := u.buffered.Buffered(); n > 0 {
			return u.buffered.Read(p[:min(n, len(p))])
		}
		u.buffered = nil
	}
	return u.Conn.Read(p)
}

// acceptLoop accepts connections from other nodes until ctx is done.
func (m *Mesh) acceptLoop(ctx context.Context) error {
	var open closableWaitGroup
	defer open.closeAndWait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type netConn struct{}
	srv := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			nc, _ := r.Context().Value(netConn{}).(net.Conn)
			if c := m.upgrade(w, r, nc); c != nil && !open.tryGo(func() { m.serve(ctx, c) }) {
				_ = nc.Close()
			}
		}),
		ReadHeaderTimeout: 5 * time.Second,
		MaxHeaderBytes:    4 << 10,
		ErrorLog:          slog.NewLogLogger(m.log.Handler(), slog.LevelDebug),
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, netConn{}, c) },
	}
	failed := make(chan error, 1)
	go func() { failed <- srv.Serve(m.cfg.Listener) }()
	select {
	case <-ctx.Done():
		_ = srv.Close()
		<-failed //nolint:errcheck // always http.ErrServerClosed
		return nil
	case err := <-failed:
		_ = srv.Close()
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("accept links: %w", err)
	}
}

// upgrade upgrades a request to a WebSocket connection. It returns nil if it rejects the request.
func (m *Mesh) upgrade(w http.ResponseWriter, r *http.Request, nc net.Conn) *inboundConn {
	reject := func(status int, label, msg string) *inboundConn {
		m.metrics.rejectedInbound.WithLabelValues(label).Inc()
		http.Error(w, msg, status)
		return nil
	}
	if r.URL.Path != upgradePath {
		return reject(http.StatusNotFound, "path", "not found; the only valid path is "+upgradePath)
	}
	e, err := parseEpoch(r.Header.Get(epochHeader))
	if err != nil {
		return reject(http.StatusBadRequest, "handshake", err.Error())
	}
	node := m.cfg.PeerID(nc)
	if node == "" {
		return reject(http.StatusForbidden, "unknown_peer", "cannot identify the connecting node")
	}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{
		Subprotocols:    []string{subprotocol},
		CompressionMode: websocket.CompressionDisabled,
	})
	if err != nil {
		m.metrics.rejectedInbound.WithLabelValues("handshake").Inc()
		m.log.DebugContext(r.Context(), "link rejected", obs.Node(node), obs.Err(err))
		return nil
	}
	if ws.Subprotocol() != subprotocol {
		m.metrics.rejectedInbound.WithLabelValues("handshake").Inc()
		_ = ws.Close(websocket.StatusPolicyViolation, "this node requires the subprotocol "+subprotocol)
		return nil
	}
	ws.SetReadLimit(-1) // readFrame limits the frame size instead
	return &inboundConn{newConn(m, node, ws, nc, false), e}
}

// closableWaitGroup is a WaitGroup that starts no more goroutines after closeAndWait is called.
type closableWaitGroup struct {
	mu     sync.Mutex
	closed bool
	wg     sync.WaitGroup
}

func (g *closableWaitGroup) tryGo(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.wg.Go(f)
	}
	return !g.closed
}

func (g *closableWaitGroup) closeAndWait() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.wg.Wait()
}
