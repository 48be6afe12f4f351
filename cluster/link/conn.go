package link

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/coalesce"
	"github.com/orrery-io/orrery/internal/obs"
)

// conn is an inbound or outbound connection. It has one reader goroutine and one writer goroutine.
type conn struct {
	mesh *Mesh
	// peerID is the ID of the remote node.
	peerID string
	// outbound is true if this node dialed. The dialing node sends requests, and the accepting node
	// sends responses.
	outbound  bool
	ws        *websocket.Conn
	netConn   net.Conn            // underlies ws; used to set deadlines and to force a close
	coalescer *coalesce.Transport // batches WebSocket writes; nil on inbound connections
	// keepOpenWhenIdle reports whether the connection should stay open past idleTimeout.
	keepOpenWhenIdle func() bool

	writerWake chan struct{} // capacity 1; wakes writeLoop
	// Once the "closed" channel is closed, no more messages can be queued.
	//
	// readerDone is closed when the reader goroutine returns. No new handler starts after that.
	closed, readerDone chan struct{}

	mu                  sync.Mutex
	closeErr            error // reason for closing; nil while open
	sendQueue           []queuedMessage
	queuedBytes         int
	queuedUrgentBytes   int           // the part of queuedBytes that enqueueBypassingLimit added
	spaceAvailable      chan struct{} // closed when the queue has space again; nil if no sender is waiting
	lastRequestID       uint64
	pendingCalls        map[uint64]*pendingCall   // outbound only
	streamReaders       map[uint64]*streamReader  // outbound only
	inboundRequestsByID map[uint64]*activeRequest // inbound only
	activeRequestBytes  int                       // total size of the requests in inboundRequestsByID
	lastUsedAt          time.Time                 // outbound only; time of the last call, stream or one-way message
}

// queuedMessage is a message in the send queue. Its "call" field is set if the message is a
// request, and its "stream" field is set if the message opens a stream.
type queuedMessage struct {
	message

	call               *pendingCall
	stream             *streamReader
	bypassedQueueLimit bool
}

func newConn(m *Mesh, node string, ws *websocket.Conn, nc net.Conn, dialed bool) *conn {
	return &conn{
		mesh: m, peerID: node, outbound: dialed, ws: ws, netConn: nc,
		keepOpenWhenIdle: func() bool { return true },
		writerWake:       make(chan struct{}, 1), closed: make(chan struct{}), readerDone: make(chan struct{}),
		pendingCalls: make(map[uint64]*pendingCall), streamReaders: make(map[uint64]*streamReader), inboundRequestsByID: make(map[uint64]*activeRequest),
		lastUsedAt: time.Now(),
	}
}

// run reads and writes messages until the connection closes, and returns the reason for closing.
// When ctx is done, the send queue is flushed and the connection is closed. Handlers may still be
// running when this method returns.
func (c *conn) run(ctx context.Context) error {
	connCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { c.closeAfterFlush(errMeshStopped) })
	defer stop()
	var writing sync.WaitGroup
	writing.Go(c.writeLoop)
	c.closeImmediately(c.readLoop(connCtx))
	close(c.readerDone)
	cancel(c.closeErr)
	writing.Wait()
	_ = c.ws.CloseNow()
	_ = c.netConn.Close()
	return c.closeErr
}

// closeImmediately closes the connection without flushing the queue. Only the first cause is
// recorded.
func (c *conn) closeImmediately(cause error) {
	c.closeAfterFlush(cause)
	_ = c.netConn.SetDeadline(time.Unix(1, 0)) // an expired deadline keeps the Close of a TLS connection from blocking on a write
	_ = c.netConn.Close()
}

// closeFlushTimeout is how long the writer may spend flushing the queue during a graceful close.
const closeFlushTimeout = time.Second

// closeAfterFlush stops accepting messages and closes the connection once the queue is flushed. All pending
// calls and open streams fail.
func (c *conn) closeAfterFlush(cause error) {
	c.mu.Lock()
	if c.closeErr != nil {
		c.mu.Unlock()
		return
	}
	c.closeErr = cause
	pending, streams := c.pendingCalls, c.streamReaders
	c.pendingCalls, c.streamReaders = nil, nil
	_ = c.netConn.SetWriteDeadline(time.Now().Add(closeFlushTimeout))
	close(c.closed)
	for _, call := range pending {
		if call.handedToWriter {
			call.complete(nil, outcomeUnknownError(c.peerID, cause))
		} else {
			call.complete(nil, unreachableError(c.peerID, cause))
		}
	}
	c.mu.Unlock()
	for _, r := range streams {
		r.close(brokenStreamError(c.peerID, cause))
	}
	c.wakeWriter()
}

func (c *conn) wakeWriter() {
	chanutil.Notify(c.writerWake)
}

// enqueue queues a message. It blocks while the queue is full. If m starts a call or a stream,
// enqueue registers that call or stream and returns its ID.
func (c *conn) enqueue(ctx context.Context, m queuedMessage) (id uint64, err error) {
	for {
		spaceAvailable, id, err := c.enqueueOrWaitChan(m)
		if spaceAvailable == nil {
			return id, err
		}
		select {
		case <-spaceAvailable:
		case <-c.closed:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// enqueueOrWaitChan queues a message if the queue has space. Otherwise it returns a channel that is
// closed when the caller should try again.
func (c *conn) enqueueOrWaitChan(m queuedMessage) (spaceAvailable <-chan struct{}, id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr != nil {
		return nil, 0, c.closeErr
	}
	if c.queueFull(&m.message) {
		if c.spaceAvailable == nil {
			c.spaceAvailable = make(chan struct{})
		}
		return c.spaceAvailable, 0, nil
	}
	if m.call != nil || m.stream != nil {
		c.lastRequestID++
		m.ID = c.lastRequestID
		c.lastUsedAt = time.Now()
		if m.call != nil {
			c.pendingCalls[m.ID] = m.call
		} else {
			c.streamReaders[m.ID] = m.stream
		}
	}
	c.appendToQueue(m)
	return nil, m.ID, nil
}

// tryEnqueue queues a message unless the queue is full or closed, and reports whether it did.
func (c *conn) tryEnqueue(m message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr != nil || c.queueFull(&m) {
		return false
	}
	c.lastUsedAt = time.Now()
	c.appendToQueue(queuedMessage{message: m})
	return true
}

// enqueueBypassingLimit queues a message even if the queue is full. Use it for infrequent control
// messages, such as heartbeats, cancellations and stream credit. If too many of these messages
// accumulate, the method assumes that the peer has stopped reading, and closes the connection.
func (c *conn) enqueueBypassingLimit(m message) {
	c.mu.Lock()
	overflow := c.closeErr == nil && c.queuedUrgentBytes+m.size() > max(c.mesh.cfg.MaxSendQueueBytes, minUrgentQueueLimitBytes)
	if c.closeErr == nil && !overflow {
		c.queuedUrgentBytes += m.size()
		c.appendToQueue(queuedMessage{message: m, bypassedQueueLimit: true})
	}
	c.mu.Unlock()
	if overflow {
		c.closeImmediately(errPeerNotReading)
	}
}

// minUrgentQueueLimitBytes is a floor for the queue size limit in enqueueBypassingLimit, which
// otherwise uses Config.MaxSendQueueBytes. A connection that exceeds the limit is closed, so a very
// small limit would cause needless disconnects.
const minUrgentQueueLimitBytes = 1 << 20

// queueFull reports whether the queue has too little space for m. An empty queue accepts a message
// of any size. The caller must hold c.mu.
func (c *conn) queueFull(m *message) bool {
	return c.queuedBytes > 0 && c.queuedBytes+m.size() > c.mesh.cfg.MaxSendQueueBytes
}

// appendToQueue queues a message without checking the limit. The caller must hold c.mu.
func (c *conn) appendToQueue(m queuedMessage) {
	c.sendQueue = append(c.sendQueue, m)
	c.queuedBytes += m.size()
	if len(c.sendQueue) == 1 {
		c.wakeWriter()
	}
}

// dequeueBatch removes as many queued messages as fit into one frame, and appends them to batch.
// The second result is true if the connection is closed and no messages remain in the queue.
func (c *conn) dequeueBatch(batch []message) (_ []message, closing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, framed, taken := 0, 0, 0
	for n < len(c.sendQueue) {
		m := &c.sendQueue[n]
		size := m.size()
		if m.call == nil || !m.call.canceledBeforeSend {
			if framed > 0 && framed+size > targetFrameBytes {
				break
			}
			if m.call != nil {
				m.call.handedToWriter = true
			}
			framed += size
			batch = append(batch, m.message)
		}
		taken += size
		if m.bypassedQueueLimit {
			c.queuedUrgentBytes -= size
		}
		n++
	}
	clear(c.sendQueue[:n])
	if c.sendQueue = c.sendQueue[n:]; len(c.sendQueue) == 0 {
		c.sendQueue = nil
	}
	c.queuedBytes -= taken
	if c.spaceAvailable != nil && c.queuedBytes <= c.mesh.cfg.MaxSendQueueBytes/2 {
		close(c.spaceAvailable)
		c.spaceAvailable = nil
	}
	return batch, c.closeErr != nil && len(c.sendQueue) == 0
}

// writeLoop writes queued messages and heartbeats. It starts each frame as soon as the previous
// write returns.
func (c *conn) writeLoop() {
	defer c.dropQueued()
	tick := time.NewTicker(c.mesh.cfg.HeartbeatInterval)
	defer tick.Stop()
	w := frameWriter{conn: c}
	for {
		select {
		case <-c.writerWake:
		case <-tick.C:
			if c.outbound && c.idleTimedOut() && !c.keepOpenWhenIdle() {
				c.closeAfterFlush(errConnNotNeeded)
			}
			c.enqueueBypassingLimit(message{Kind: kindHeartbeat})
		}
		for {
			var closing bool
			if w.batch, closing = c.dequeueBatch(w.batch[:0]); len(w.batch) > 0 {
				if err := w.write(); err != nil {
					c.closeImmediately(err)
					return
				}
			}
			if closing {
				_ = c.netConn.SetDeadline(time.Unix(1, 0))
				return
			}
			if len(w.batch) == 0 {
				break
			}
		}
	}
}

// dropQueued discards the queue after the writer has stopped.
func (c *conn) dropQueued() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sendQueue = nil
	c.queuedBytes, c.queuedUrgentBytes = 0, 0
}

// idleTimedOut reports whether the connection has nothing in flight and has been unused for
// idleTimeout.
func (c *conn) idleTimedOut() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pendingCalls)+len(c.streamReaders)+len(c.sendQueue) == 0 && time.Since(c.lastUsedAt) >= idleTimeout
}

// frameWriter encodes and writes frames, reusing its buffers.
type frameWriter struct {
	*conn

	batch []message
	buf   []byte
}

func (w *frameWriter) write() error {
	b := beginFrame(w.buf)
	for i := range w.batch {
		var err error
		if b, err = w.batch[i].MarshalMsg(b); err != nil {
			return err
		}
	}
	clear(w.batch)
	b = endFrame(b, len(w.batch))
	// Use context.Background, because a cancelable context would make the WebSocket library set up
	// a timer for each write.
	write := func() error { return w.ws.Write(context.Background(), websocket.MessageBinary, b) }
	if err := w.coalescer.BatchWrites(len(b), write); err != nil {
		return err
	}
	m := w.mesh.metrics
	m.framesOut.Inc()
	m.messagesOut.Add(float64(len(w.batch)))
	m.bytesOut.Add(float64(len(b)))
	w.buf = b
	if cap(b) > 4*targetFrameBytes {
		w.buf = nil // do not retain the buffer of an unusually large message
	}
	return nil
}

// readLoop reads frames and dispatches their messages until an error occurs. It passes ctx to
// handlers.
func (c *conn) readLoop(ctx context.Context) error {
	m := c.mesh.metrics
	var scratch []byte
	for {
		b, err := c.readFrame(scratch[:0])
		if err != nil {
			return err
		}
		if scratch = b; cap(b) > 4*targetFrameBytes {
			scratch = nil
		}
		m.framesIn.Inc()
		m.bytesIn.Add(float64(len(b)))
		count := 0
		// Decode a copy of the frame, because the next read overwrites b. Decoded message bodies
		// share memory with the frame, and handlers and callers keep using them after the next
		// read.
		err = decodeFrame(append([]byte(nil), b...), func(msg *message) error {
			count++
			if c.outbound {
				return c.handleResponse(msg)
			}
			return c.handleRequest(ctx, msg)
		})
		m.messagesIn.Add(float64(count))
		if err != nil {
			return errors.Join(errProtocolViolation, err)
		}
	}
}

// readFrame reads one frame into b. It extends the read deadline while a large frame is still
// arriving.
func (c *conn) readFrame(b []byte) ([]byte, error) {
	c.extendReadDeadline()
	typ, r, err := c.ws.Reader(context.Background())
	if err != nil {
		return b, c.translateReadTimeout(err)
	}
	if typ != websocket.MessageBinary {
		return b, errors.Join(errProtocolViolation, errors.New("received a text message instead of a binary frame"))
	}
	limit := maxMessageBytes + targetFrameBytes
	for {
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		switch {
		case len(b) > limit:
			return b, errors.Join(errProtocolViolation, errors.New("received a frame that is too large"))
		case err == nil:
			if len(b) >= targetFrameBytes {
				c.extendReadDeadline()
			}
		case err == io.EOF: //nolint:errorlint // an io.Reader returns io.EOF itself
			return b, nil
		default:
			return b, c.translateReadTimeout(err)
		}
	}
}

func (c *conn) extendReadDeadline() {
	_ = c.netConn.SetReadDeadline(time.Now().Add(c.mesh.cfg.HeartbeatTimeout))
}

// translateReadTimeout converts an expired read deadline to errHeartbeatTimeout.
func (c *conn) translateReadTimeout(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errHeartbeatTimeout
	}
	return err
}

// closeReasonLabel returns the metric label for the reason why a connection closed.
func closeReasonLabel(cause error) string {
	switch {
	case errors.Is(cause, errMeshStopped):
		return "stopped"
	case errors.Is(cause, errConnSuperseded):
		return "superseded"
	case errors.Is(cause, errConnNotNeeded):
		return "not_needed"
	case errors.Is(cause, errHeartbeatTimeout):
		return "heartbeat_timeout"
	case errors.Is(cause, errPeerNotReading):
		return "peer_not_reading"
	case errors.Is(cause, errProtocolViolation):
		return "protocol_violation"
	default:
		return "lost"
	}
}

// logDisconnect records a closed connection in the metrics and the log. It logs at warning level if
// the peer misbehaved or timed out.
func (m *Mesh) logDisconnect(ctx context.Context, c *conn, cause error) {
	label := closeReasonLabel(cause)
	m.metrics.closedConns.WithLabelValues(label).Inc()
	level := slog.LevelInfo
	if label == "protocol_violation" || label == "heartbeat_timeout" || label == "peer_not_reading" {
		level = slog.LevelWarn
	}
	direction := "in"
	if c.outbound {
		direction = "out"
	}
	m.log.LogAttrs(ctx, level, "link closed", obs.Node(c.peerID), slog.String("direction", direction), obs.Err(cause))
}
