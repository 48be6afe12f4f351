package link

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/orrery-io/orrery/internal/chanutil"
)

// streamReader buffers the items of a stream on the node that opened it.
type streamReader struct {
	// windowBytes is the flow-control limit on bufferedBytes. The last item received may push
	// bufferedBytes over the limit.
	windowBytes int
	wake        chan struct{} // capacity 1

	mu            sync.Mutex
	items         [][]byte
	bufferedBytes int
	closed        bool
	err           error
}

// push buffers an item. It returns an error if the sender has exceeded its credit.
func (r *streamReader) push(b []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bufferedBytes > r.windowBytes {
		return fmt.Errorf("%w: a stream exceeded its flow-control credit", errProtocolViolation)
	}
	r.items = append(r.items, b)
	r.bufferedBytes += len(b) + messageOverheadBytes
	r.wakeReader()
	return nil
}

// close marks the end of the stream. Buffered items can still be read.
func (r *streamReader) close(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed, r.err = true, err
	r.wakeReader()
}

func (r *streamReader) wakeReader() {
	chanutil.Notify(r.wake)
}

// takeBufferedItems removes the buffered items and returns them. The slice that the caller passes
// in becomes the new, empty buffer. If the stream has ended and no items remain, done is true and
// err is the stream's final error.
func (r *streamReader) takeBufferedItems(spare [][]byte) (items [][]byte, done bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(spare)
	items, r.items = r.items, spare[:0]
	return items, r.closed && len(items) == 0, r.err
}

func (r *streamReader) growWindow(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.windowBytes += n
}

func (r *streamReader) markBytesConsumed(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bufferedBytes -= n
}

// Stream opens a stream from node and yields its items as they arrive. The caller may retain the
// items. Stream connects first if necessary. Breaking out of the loop cancels the remote handler.
// For the local node, the handler runs in the caller's goroutine.
//
// If the stream fails, Stream finally yields a nil item and one of these errors:
//   - The handler's *job.Error.
//   - The cause of ctx.
//   - An error of kind job.Unavailable, with code "node_unreachable" or "link_broken".
//   - An error of kind job.TooLarge, if body exceeds maxMessageBytes.
func (m *Mesh) Stream(ctx context.Context, node, method string, body []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if err := m.checkMessageSize(body); err != nil {
			yield(nil, err)
			return
		}
		if node == m.cfg.NodeID {
			m.streamLocal(ctx, method, body, yield)
			return
		}
		c, err := m.awaitConn(ctx, node)
		if err != nil {
			yield(nil, err)
			return
		}
		c.readStream(ctx, method, body, yield)
	}
}

func (m *Mesh) streamLocal(ctx context.Context, method string, body []byte, yield func([]byte, error) bool) {
	h := m.streamHandlers[method]
	if h == nil {
		yield(nil, m.unknownMethodError(method))
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopped := false
	err := m.recoverPanic(method, func() error {
		return h(ctx, m.cfg.NodeID, body, func(b []byte) error {
			if stopped || ctx.Err() != nil {
				return context.Canceled
			}
			if stopped = !yield(b, nil); stopped {
				cancel()
				return context.Canceled
			}
			return nil
		})
	})
	if err != nil && !stopped {
		yield(nil, err)
	}
}

func (c *conn) readStream(ctx context.Context, method string, body []byte, yield func([]byte, error) bool) {
	initialWindow := streamWindowBytes
	window := initialWindow
	r := &streamReader{windowBytes: window, wake: make(chan struct{}, 1)}
	defer func() { c.mesh.extraWindowBytes.Add(int64(initialWindow - window)) }()
	id, err := c.enqueue(ctx, queuedMessage{message: message{Kind: kindStreamOpen, Method: method, Body: body, CreditBytes: int64(window)}, stream: r})
	if err != nil {
		yield(nil, unreachableError(c.peerID, err))
		return
	}
	defer c.cancelStream(id)
	var items [][]byte
	// These two variables drive flow control:
	//   - "read" counts the bytes consumed since the reader last granted credit to the sender.
	//   - "waited" is set when the reader has emptied the buffer and must wait for more items. This
	//     suggests that the window is too small, so the next grant tries to double the window.
	read, received, waited := 0, false, false
	for {
		var done bool
		if items, done, err = r.takeBufferedItems(items); done {
			if err != nil {
				yield(nil, err)
			}
			return
		}
		for _, b := range items {
			if ctx.Err() != nil {
				yield(nil, context.Cause(ctx))
				return
			}
			if !yield(b, nil) {
				return
			}
			n := len(b) + messageOverheadBytes
			r.markBytesConsumed(n)
			received = true
			if read += n; read < initialWindow/2 {
				continue
			}
			if more := window; waited && window < 8*initialWindow && c.mesh.reserveExtraWindow(more) {
				window += more
				r.growWindow(more)
				read += more
			}
			c.enqueueBypassingLimit(message{Kind: kindStreamCredit, ID: id, CreditBytes: int64(read)})
			read, waited = 0, false
		}
		if len(items) > 0 {
			continue
		}
		waited = received
		select {
		case <-r.wake:
		case <-ctx.Done():
			yield(nil, context.Cause(ctx))
			return
		}
	}
}

// reserveExtraWindow reserves n bytes for growing a stream's flow-control window. It returns false
// if the total reserved for all streams would exceed maxExtraWindowBytes.
func (m *Mesh) reserveExtraWindow(n int) bool {
	if m.extraWindowBytes.Add(int64(n)) <= maxExtraWindowBytes {
		return true
	}
	m.extraWindowBytes.Add(int64(-n))
	return false
}

// cancelStream cancels a stream that the reader has abandoned.
func (c *conn) cancelStream(id uint64) {
	c.mu.Lock()
	open := c.streamReaders[id] != nil
	delete(c.streamReaders, id)
	c.mu.Unlock()
	if open { // the sender has not ended the stream
		c.enqueueBypassingLimit(message{Kind: kindCancel, ID: id})
	}
}
