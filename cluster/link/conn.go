package link

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/coalesce"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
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

	writeBuf   []byte        // used only by writeLoop
	writerWake chan struct{} // capacity 1; wakes writeLoop
	// Once the "closed" channel is closed, no more messages can be queued.
	//
	// finished is closed when an inbound connection has ended. No new handler starts after that.
	closed, finished chan struct{}

	mu                  sync.Mutex
	closeErr            error // reason for closing; nil while open
	sendQueue           []queuedMessage
	queuedBytes         int
	spaceAvailable      chan struct{} // closed when the queue has space again; nil if no sender is waiting
	lastRequestID       uint64
	pendingCalls        map[uint64]*pendingCall   // outbound only
	streamReaders       map[uint64]*streamReader  // outbound only
	inboundRequestsByID map[uint64]*activeRequest // inbound only
	activeByMethod      map[string]int            // number of the requests in inboundRequestsByID
	activeRequestBytes  int                       // total size of the requests in inboundRequestsByID
}

// queuedMessage is a message in the send queue. Its "call" field is set if the message is a
// request, and its "stream" field is set if the message opens a stream.
type queuedMessage struct {
	message

	call   *pendingCall
	stream *streamReader
}

func newConn(mesh *Mesh, node string, netConn net.Conn, outbound bool) *conn {
	return &conn{
		mesh:                mesh,
		peerID:              node,
		outbound:            outbound,
		netConn:             netConn,
		writerWake:          make(chan struct{}, 1),
		closed:              make(chan struct{}),
		finished:            make(chan struct{}),
		pendingCalls:        make(map[uint64]*pendingCall),
		streamReaders:       make(map[uint64]*streamReader),
		inboundRequestsByID: make(map[uint64]*activeRequest),
		activeByMethod:      make(map[string]int),
	}
}

// run reads and writes messages until the connection closes.
// When ctx is done, the send queue is flushed and the connection is closed. Handlers may still be
// running when this method returns.
func (c *conn) run(ctx context.Context) {
	log := c.mesh.log.With(obs.Node(c.peerID), slog.Bool("outbound", c.outbound))
	log.InfoContext(ctx, "link established")
	// The limit leaves room for a body of the maximum size and the encoding around it.
	c.ws.SetReadLimit(maxMessageBytes + targetFrameBytes)

	// When ctx is done, the handlers are not cancelled at once. They use connCtx, which ends only
	// after the connection has closed.
	connCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { c.closeAfterFlush(errMeshStopped) })
	defer stop()

	var writing sync.WaitGroup
	writing.Go(c.writeLoop)
	readErr := c.readLoop(connCtx)
	c.closeImmediately(readErr)
	cancel(c.closeErr)

	writing.Wait()
	_ = c.ws.CloseNow()
	log.InfoContext(ctx, "link closed", obs.Err(c.closeErr))
}

// closeImmediately closes the connection without flushing the queue. Only the first cause is
// recorded.
func (c *conn) closeImmediately(cause error) {
	c.closeAfterFlush(cause)
	c.interruptIO()
	_ = c.netConn.Close()
}

// interruptIO makes current and future reads and writes fail, by setting a deadline in the past.
func (c *conn) interruptIO() { _ = c.netConn.SetDeadline(time.Unix(1, 0)) }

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
	c.pendingCalls = nil
	c.streamReaders = nil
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

	for _, stream := range streams {
		stream.close(brokenStreamError(c.peerID, cause))
	}
	chanutil.Notify(c.writerWake)
}

// enqueue queues a message. It blocks while the queue is full. If msg starts a call or a stream,
// enqueue registers that call or stream and returns its ID.
func (c *conn) enqueue(ctx context.Context, msg queuedMessage) (id uint64, err error) {
	for {
		spaceAvailable, id, err := c.enqueueOrWaitChan(msg)
		if spaceAvailable == nil {
			return id, err
		}
		select {
		case <-spaceAvailable:
		case <-c.closed: // the next iteration returns the reason for closing
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// enqueueOrWaitChan queues a message if the queue has space. Otherwise it returns a channel that is
// closed when the caller should try again.
func (c *conn) enqueueOrWaitChan(msg queuedMessage) (spaceAvailable <-chan struct{}, id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.closeErr != nil {
		return nil, 0, c.closeErr
	}
	if c.queueFull(&msg.message) {
		if c.spaceAvailable == nil {
			c.spaceAvailable = make(chan struct{})
		}
		return c.spaceAvailable, 0, nil
	}

	if msg.call != nil || msg.stream != nil {
		c.lastRequestID++
		msg.ID = c.lastRequestID
		if msg.call != nil {
			c.pendingCalls[msg.ID] = msg.call
		} else {
			c.streamReaders[msg.ID] = msg.stream
		}
	}
	c.appendToQueue(msg)
	return nil, msg.ID, nil
}

// tryEnqueue queues a message unless the queue is full or closed, and reports whether it did.
func (c *conn) tryEnqueue(m message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr != nil || c.queueFull(&m) {
		return false
	}
	c.appendToQueue(queuedMessage{message: m})
	return true
}

// enqueueBypassingLimit queues a message even if the queue is full. Use it for infrequent control
// messages, such as heartbeats, cancellations and stream credit. They cannot accumulate for long,
// because the cluster port closes a connection whose peer has stopped reading.
func (c *conn) enqueueBypassingLimit(m message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr == nil {
		c.appendToQueue(queuedMessage{message: m})
	}
}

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
		chanutil.Notify(c.writerWake)
	}
}

// dequeueBatch removes as many queued messages as fit into one frame, and appends them to batch.
// The second result is true if the connection is closed and no messages remain in the queue.
func (c *conn) dequeueBatch(batch []message) (_ []message, closing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	var n, frameBytes, dequeuedBytes int
	for ; n < len(c.sendQueue); n++ {
		queued := &c.sendQueue[n]
		size := queued.size()
		if queued.call != nil && queued.call.canceledBeforeSend {
			dequeuedBytes += size
			continue
		}
		if frameBytes > 0 && frameBytes+size > targetFrameBytes {
			break
		}

		if queued.call != nil {
			queued.call.handedToWriter = true
		}
		batch = append(batch, queued.message)
		frameBytes += size
		dequeuedBytes += size
	}

	clear(c.sendQueue[:n])
	c.sendQueue = c.sendQueue[n:]
	if len(c.sendQueue) == 0 {
		c.sendQueue = nil
	}
	c.queuedBytes -= dequeuedBytes

	// Wake blocked senders only when the queue is half empty, so that they do not fill it again at once.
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

	var batch []message
	for {
		select {
		case <-c.writerWake:
		case <-tick.C:
			c.enqueueBypassingLimit(message{Kind: kindHeartbeat})
		}

		// Drain the queue before waiting again. appendToQueue signals writerWake only for a message
		// that is added to an empty queue.
		for {
			var closing bool
			batch, closing = c.dequeueBatch(batch[:0])
			isIdle := len(batch) == 0
			if !isIdle {
				if err := c.writeFrame(batch); err != nil {
					c.closeImmediately(err)
					return
				}
				tick.Reset(c.mesh.cfg.HeartbeatInterval) // any frame serves as a heartbeat
			}

			if closing {
				c.interruptIO() // ends readLoop
				return
			}
			if isIdle {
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
	c.queuedBytes = 0
}

// readLoop reads frames and dispatches their messages until an error occurs. It passes ctx to
// handlers.
func (c *conn) readLoop(ctx context.Context) error {
	handle := c.handleResponse
	if !c.outbound {
		handle = func(msg *message) { c.handleRequest(ctx, msg) }
	}

	var buf bytes.Buffer
	for {
		if err := c.readFrame(&buf); err != nil {
			return err
		}
		// Decode a copy, because handlers and callers retain the bodies, which point into the frame.
		if err := decodeFrame(bytes.Clone(buf.Bytes()), handle); err != nil {
			return err
		}

		buf.Reset()
		if buf.Cap() > maxRetainedBufferBytes {
			buf = bytes.Buffer{}
		}
	}
}

// readFrame reads one frame into buf. A large frame can take longer than HeartbeatTimeout to arrive,
// and no heartbeat can overtake it. readFrame therefore reads the frame in pieces, and extends the
// read deadline after each piece.
func (c *conn) readFrame(buf *bytes.Buffer) error {
	c.extendReadDeadline()
	_, reader, err := c.ws.Reader(context.Background())
	for err == nil {
		_, err = io.CopyN(buf, reader, targetFrameBytes/4)
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF is a lost connection
			return nil
		}
		c.extendReadDeadline()
	}
	return err
}

func (c *conn) extendReadDeadline() {
	_ = c.netConn.SetReadDeadline(time.Now().Add(c.mesh.cfg.HeartbeatTimeout))
}

// writeFrame sends the messages in one frame, and clears batch.
func (c *conn) writeFrame(batch []message) (err error) {
	frame := beginFrame(c.writeBuf)
	for i := range batch {
		frame, err = batch[i].MarshalMsg(frame)
		if err != nil {
			return err
		}
	}
	clear(batch)
	frame = endFrame(frame, len(batch))
	if cap(frame) <= maxRetainedBufferBytes {
		c.writeBuf = frame
	}

	c.mesh.metrics.framesOut.Inc()
	c.mesh.metrics.bytesOut.Add(float64(len(frame)))
	// A cancelable context would make the WebSocket library set up a timer for each write.
	return c.coalescer.BatchWrites(len(frame), func() error {
		return c.ws.Write(context.Background(), websocket.MessageBinary, frame)
	})
}
