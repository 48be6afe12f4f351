package link

import (
	"context"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

type (
	callHandler   func(ctx context.Context, from string, body []byte) ([]byte, error)
	streamHandler func(ctx context.Context, from string, body []byte, send func([]byte) error) error
)

// Mesh manages this node's connections to all other nodes. Before you call Run, register the
// handlers and the OnPeerConnected callbacks. All other methods are safe for
// concurrent use. They can reach other nodes only while Run is running.
type Mesh struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics

	handlers       map[string]callHandler
	streamHandlers map[string]streamHandler
	onConnected    []func(node string)

	// handlerWG tracks the running request and stream handlers, and connWG the connections.
	handlerWG, connWG sync.WaitGroup

	mu    sync.RWMutex
	peers map[string]*peer
	// startReconnectLoop starts the goroutine that connects to a peer. The field is nil until Run
	// starts. After Run stops, calling the function has no effect.
	startReconnectLoop func(*peer)
	// inboundConns holds the newest inbound connection from each node.
	inboundConns map[string]*conn
	runDoneCh    chan struct{} // closed when Run ends
}

// New returns a Mesh. It opens no connections until Run is called.
func New(cfg Config) *Mesh {
	cfg = cfg.withDefaults()
	m := &Mesh{
		cfg:            cfg,
		log:            cfg.Log,
		handlers:       make(map[string]callHandler),
		streamHandlers: make(map[string]streamHandler),
		peers:          make(map[string]*peer),
		inboundConns:   make(map[string]*conn),
		runDoneCh:      make(chan struct{}),
	}
	m.metrics = newMetrics(cfg.Registerer)
	return m
}

// Handle registers h to serve requests for method. Each request is served in its own goroutine. The
// handler's ctx is cancelled when the caller cancels or the connection closes. The handler may
// retain body but must not modify the bytes. If the handler returns a *job.Error, the caller
// receives that error unchanged. If the method is also used with Send, the rules of HandleSend apply.
func (m *Mesh) Handle(method string, h func(ctx context.Context, from string, body []byte) ([]byte, error)) {
	m.handlers[method] = h
}

// HandleSend registers h to receive one-way messages for method. Messages from one node are handled
// sequentially, in the order in which they were sent. The handler must not block, because blocking
// would delay all other messages from that node.
func (m *Mesh) HandleSend(method string, h func(from string, body []byte)) {
	m.Handle(method, func(_ context.Context, from string, body []byte) ([]byte, error) {
		h(from, body)
		return nil, nil
	})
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

// handlerDrainTimeout is how long Run waits for handlers to return during shutdown.
const handlerDrainTimeout = 250 * time.Millisecond

// Run dials and accepts connections until ctx is done, and then closes them all and returns nil. It
// returns an error if the listener fails. It may be called only once.
func (m *Mesh) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	m.mu.Lock()
	m.startReconnectLoop = func(p *peer) { m.connWG.Go(func() { m.reconnectLoop(ctx, p) }) }
	for _, p := range m.peers {
		m.startReconnectLoop(p)
	}
	m.mu.Unlock()

	err := m.acceptLoop(ctx)
	cancel()

	// From here on, a new peer must not add a goroutine to connWG, because Run is about to wait for it.
	m.mu.Lock()
	m.startReconnectLoop = func(*peer) {}
	close(m.runDoneCh)
	m.mu.Unlock()

	m.connWG.Wait()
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

	if !chanutil.WaitTimeout(done, handlerDrainTimeout) {
		m.log.WarnContext(ctx, "handlers for requests from other nodes did not return; shutting down without them")
	}
}

// recoverPanic calls f and converts a panic into an error.
func (m *Mesh) recoverPanic(method string, f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			m.log.Error("handler panicked",
				slog.String("method", method), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = job.Errorf(job.Internal, "panic",
				"request %s failed on node %s because of an internal error; see that node's log for details",
				method, m.cfg.NodeID)
		}
	}()
	return f()
}

// checkMessageSize returns an error if body exceeds maxMessageBytes.
func checkMessageSize(body []byte) error {
	if len(body) > maxMessageBytes {
		return job.Errorf(job.TooLarge, "message_too_large",
			"a message of %d bytes is too large to send between nodes; the limit is %d", len(body), maxMessageBytes)
	}
	return nil
}
