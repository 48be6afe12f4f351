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

// Mesh manages this node's connections to all other nodes. Before you call Run, register the
// handlers and the OnPeerConnected and OnPeerDisconnected callbacks. All other methods are safe for
// concurrent use. They can reach other nodes only while Run is running.
type Mesh struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics

	callHandlers                map[string]callHandler
	oneWayHandlers              map[string]oneWayHandler
	streamHandlers              map[string]streamHandler
	onConnected, onDisconnected []func(node string)

	// handlerWG tracks the running request and stream handlers.
	handlerWG sync.WaitGroup

	mu    sync.RWMutex
	peers map[string]*peer
	// startReconnectLoop starts the goroutine that connects to a peer. The field is nil until Run
	// starts. After Run stops, calling the function has no effect.
	startReconnectLoop func(*peer)
	// inboundConns holds the newest inbound connection from each node.
	inboundConns map[string]*inboundConn
	runDoneCh    chan struct{} // closed when Run ends
	runCalled    bool

	// extraWindowBytes is the total amount by which all stream windows have grown beyond their
	// initial size.
	extraWindowBytes atomic.Int64
}

// New returns a Mesh. It opens no connections until Run is called.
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

// Handle registers h to serve requests for method. Each request is served in its own goroutine. The
// handler's ctx is cancelled when the caller cancels or the connection closes. The handler may
// retain body but must not modify the bytes. If the handler returns a *job.Error, the caller
// receives that error unchanged.
func (m *Mesh) Handle(method string, h func(ctx context.Context, from string, body []byte) ([]byte, error)) {
	m.callHandlers[method] = h
}

// HandleSend registers h to receive one-way messages for method. Messages from one node are handled
// sequentially, in the order in which they were sent. The handler must not block, because blocking
// would delay all other messages from that node.
func (m *Mesh) HandleSend(method string, h func(from string, body []byte)) {
	m.oneWayHandlers[method] = h
}

// HandleStream registers h to serve streams for method. Each stream is served in its own goroutine.
// The send function blocks while the stream's flow-control window is full. If the reader has gone
// away, the send function returns an error, and h should return. The stream ends with the error
// that h returns.
func (m *Mesh) HandleStream(method string, h func(ctx context.Context, from string, body []byte, send func([]byte) error) error) {
	m.streamHandlers[method] = h
}

// OnPeerConnected registers f to be called when this node has connected to another node. Messages
// that f sends use the new connection. f must not block.
func (m *Mesh) OnPeerConnected(f func(node string)) { m.onConnected = append(m.onConnected, f) }

// OnPeerDisconnected registers f to be called when this node's connection to another node closes.
// For each node, these calls alternate with the OnPeerConnected calls. f must not block.
func (m *Mesh) OnPeerDisconnected(f func(node string)) {
	m.onDisconnected = append(m.onDisconnected, f)
}

// handlerDrainTimeout is how long Run waits for handlers to return during shutdown.
const handlerDrainTimeout = 250 * time.Millisecond

// Run dials and accepts connections until ctx is done, and then closes them all and returns nil. It
// returns an error if the listener fails. It may be called only once.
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

// awaitHandlers waits for the remaining handlers to return. Their connections are closed, so their
// contexts are already cancelled. It gives up after handlerDrainTimeout, so that a stuck handler
// cannot block shutdown.
func (m *Mesh) awaitHandlers(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		m.handlerWG.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(handlerDrainTimeout):
		m.log.WarnContext(ctx, "handlers for requests from other nodes did not return; shutting down without them")
	}
}

// recoverPanic calls f and converts a panic into an error.
func (m *Mesh) recoverPanic(method string, f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			m.metrics.handlerPanics.Inc()
			m.log.Error("handler panicked", slog.String("method", method), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = job.Errorf(job.Internal, "panic", "request %s failed on node %s because of an internal error; see that node's log for details", method, m.cfg.NodeID)
		}
	}()
	return f()
}

// inboundConn is a connection that another node dialed.
type inboundConn struct {
	*conn

	epoch connEpoch
}

// registerInbound makes c the current inbound connection from the remote node. It returns an error
// if that node already has a newer connection, or if the mesh is stopping.
//
// To keep messages from two connections from interleaving, it closes the node's previous connection
// and waits for that connection's reader goroutine to return.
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
	// The remote node has just connected, so it must be up. If this node is waiting to redial the
	// remote node, skip the rest of the backoff.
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

// checkMessageSize returns an error if body exceeds maxMessageBytes.
func (m *Mesh) checkMessageSize(body []byte) error {
	if len(body) > maxMessageBytes {
		return fmt.Errorf("link: %w", tooLargeError(len(body), maxMessageBytes))
	}
	return nil
}

// sumOverConns calls the given function for every connection and returns the sum of the results. It
// holds the connection's mutex during each call.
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
