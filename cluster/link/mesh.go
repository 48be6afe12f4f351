package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
)

type (
	callHandler   func(ctx context.Context, from string, body []byte) ([]byte, error)
	oneWayHandler func(from string, body []byte)
	streamHandler func(ctx context.Context, from string, body []byte, send func([]byte) error) error
)

// Mesh is this node's side of the links to all others. Handlers and the functions of
// OnPeerConnected and OnPeerDisconnected are given before Run; all other methods may be called by any
// goroutine at any time, and reach other nodes while Run runs.
type Mesh struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics

	callHandlers                map[string]callHandler
	oneWayHandlers              map[string]oneWayHandler
	streamHandlers              map[string]streamHandler
	onConnected, onDisconnected []func(node string)

	// handlerWG are those of requests and streams under way.
	handlerWG sync.WaitGroup

	mu    sync.RWMutex
	peers map[string]*peer
	// startReconnectLoop runs the connections to a peer; nil while Run does not.
	startReconnectLoop func(*peer)
	// inboundConns are the connections that other nodes made, the newest of each.
	inboundConns map[string]*inboundConn
	runDoneCh    chan struct{} // closed when Run ends
	runCalled    bool

	// extraWindowBytes is how much the windows of all streams have beyond the first, in bytes.
	extraWindowBytes atomic.Int64
}

// New makes a Mesh. It starts nothing.
func New(cfg Config) *Mesh {
	cfg = cfg.withDefaults()
	m := &Mesh{
		cfg: cfg, log: cfg.Log,
		callHandlers: make(map[string]callHandler), oneWayHandlers: make(map[string]oneWayHandler), streamHandlers: make(map[string]streamHandler),
		peers: make(map[string]*peer), inboundConns: make(map[string]*inboundConn), runDoneCh: make(chan struct{}),
	}
	m.metrics = newMetrics(cfg.Registerer, m)
	return m
}

// Handle has requests of a method answered by h, each in a goroutine of its own. Its
// ctx ends when the caller's does, or the connection. body is h's to keep, and not to
// change. A *job.Error reaches the caller as it is.
func (m *Mesh) Handle(method string, h func(ctx context.Context, from string, body []byte) ([]byte, error)) {
	m.callHandlers[method] = h
}

// HandleSend has one-way messages of a method taken by h, one after the other in the
// order in which they were sent, as far as they come from one node. h must not block:
// everything else from that node waits for it.
func (m *Mesh) HandleSend(method string, h func(from string, body []byte)) {
	m.oneWayHandlers[method] = h
}

// HandleStream has streams of a method filled by h, each in a goroutine of its own.
// send waits while the reader has not taken what was sent; it fails when there is no
// reader any more, and h should return then. What h returns ends the stream.
func (m *Mesh) HandleStream(method string, h func(ctx context.Context, from string, body []byte, send func([]byte) error) error) {
	m.streamHandlers[method] = h
}

// OnPeerConnected has f called when this node has connected to another one, OnPeerDisconnected when that
// connection has ended: in turn, for each node. They must not block. What is sent in f
// goes over the new connection.
func (m *Mesh) OnPeerConnected(f func(node string)) { m.onConnected = append(m.onConnected, f) }

// OnPeerDisconnected is described at OnPeerConnected.
func (m *Mesh) OnPeerDisconnected(f func(node string)) {
	m.onDisconnected = append(m.onDisconnected, f)
}

// handlerDrainTimeout is how long Run waits, when it ends, for handlers to return.
const handlerDrainTimeout = 250 * time.Millisecond

// Run connects and accepts until ctx ends, then closes all connections and returns
// nil. It may be called once.
func (m *Mesh) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	m.mu.Lock()
	if m.runCalled {
		m.mu.Unlock()
		return errors.New("link: Run was called twice")
	}
	m.runCalled = true
	m.startReconnectLoop = func(p *peer) { wg.Go(func() { m.reconnectLoop(ctx, p) }) }
	for _, p := range m.peers {
		m.startReconnectLoop(p)
	}
	m.mu.Unlock()
	var err error
	if m.cfg.Listener != nil {
		wg.Go(func() {
			if e := m.acceptLoop(ctx); e != nil {
				err = e
				cancel(e)
			}
		})
	}
	<-ctx.Done()
	m.mu.Lock()
	m.startReconnectLoop = func(*peer) {}
	close(m.runDoneCh)
	m.mu.Unlock()
	wg.Wait()
	m.awaitHandlers(ctx)
	return err
}

// awaitHandlers waits for what was asked by connections that have ended: their
// contexts have, too. A handler that does not return must not keep the node alive.
func (m *Mesh) awaitHandlers(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		m.handlerWG.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(handlerDrainTimeout):
		m.log.WarnContext(ctx, "handlers of other nodes' requests don't return and are left behind")
	}
}

// recoverPanic calls f, and makes an error of its panic.
func (m *Mesh) recoverPanic(method string, f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			m.metrics.handlerPanics.Inc()
			m.log.Error("handler panicked", slog.String("method", method), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = job.Errorf(job.Internal, "panic", "the request %s failed at node %s because of a fault of the program; its log has the details", method, m.cfg.NodeID)
		}
	}()
	return f()
}

// inboundConn is a place for a connection of another node.
type inboundConn struct {
	*conn

	epoch connEpoch
}

// registerInbound makes c the connection of its node, and waits until the one before has ended,
// so that their messages don't mix. An error means that there is a newer one already,
// or that the node stops.
func (m *Mesh) registerInbound(ctx context.Context, c *inboundConn) error {
	m.mu.Lock()
	old := m.inboundConns[c.peerID]
	switch {
	case ctx.Err() != nil:
		m.mu.Unlock()
		return errMeshStopped
	case old != nil && c.epoch.before(old.epoch):
		m.mu.Unlock()
		return errConnSuperseded
	}
	m.inboundConns[c.peerID] = c
	// It is there: no need to wait any longer before connecting to it.
	p := m.peers[c.peerID]
	m.mu.Unlock()
	if p != nil {
		p.skipBackoff()
	}
	if old != nil {
		old.closeImmediately(errConnSuperseded)
		<-old.readerDone
	}
	return nil
}

// unregisterInbound forgets a connection that has ended.
func (m *Mesh) unregisterInbound(c *inboundConn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inboundConns[c.peerID] == c {
		delete(m.inboundConns, c.peerID)
	}
}

// serve runs an accepted connection.
func (m *Mesh) serve(ctx context.Context, c *inboundConn) {
	if err := m.registerInbound(ctx, c); err != nil {
		close(c.readerDone)
		c.closeImmediately(err)
		m.metrics.rejectedInbound.WithLabelValues(closeReasonLabel(err)).Inc()
		return
	}
	defer m.unregisterInbound(c)
	m.metrics.connsIn.Inc()
	defer m.metrics.connsIn.Dec()
	m.log.InfoContext(ctx, "link accepted", obs.Node(c.peerID), obs.Addr(remoteAddrString(c.netConn)))
	m.logDisconnect(ctx, c.conn, c.run(ctx))
}

func remoteAddrString(c net.Conn) string {
	if a := c.RemoteAddr(); a != nil {
		return a.String()
	}
	return ""
}

// checkMessageSize refuses a body that the other side would not take.
func (m *Mesh) checkMessageSize(body []byte) error {
	if len(body) > m.cfg.MaxMessageBytes {
		return fmt.Errorf("link: %w", tooLargeError(len(body), m.cfg.MaxMessageBytes))
	}
	return nil
}

// sumOverConns adds up a number of all connections.
func (m *Mesh) sumOverConns(of func(*conn) int) int {
	m.mu.RLock()
	var all []*conn
	for _, p := range m.peers {
		if c := p.connIfOpen(); c != nil {
			all = append(all, c)
		}
	}
	for _, c := range m.inboundConns {
		all = append(all, c.conn)
	}
	m.mu.RUnlock()
	n := 0
	for _, c := range all {
		c.mu.Lock()
		n += of(c)
		c.mu.Unlock()
	}
	return n
}
