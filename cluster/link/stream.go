package link

import (
	"context"
	"iter"
	"sync"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// streamReader buffers the items of a stream on the node that opened it.
type streamReader struct {
	wake chan struct{} // capacity 1

	mu     sync.Mutex
	items  [][]byte
	closed bool
	err    error
}

// push buffers an item. The sender's credit limits the buffer.
func (r *streamReader) push(b []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, b)
	chanutil.Notify(r.wake)
}

// close marks the end of the stream. Buffered items can still be read.
func (r *streamReader) close(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.err = err
	chanutil.Notify(r.wake)
}

// takeBufferedItems removes the buffered items and returns them. If they are the last ones, done is
// true and err is the stream's final error.
func (r *streamReader) takeBufferedItems() (items [][]byte, done bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	items = r.items
	r.items = nil
	return items, r.closed, r.err
}

// Stream opens a stream from node and yields its items as they arrive. The caller may retain the
// items. Stream connects first if necessary. Breaking out of the loop cancels the remote handler.
//
// If the stream fails, Stream finally yields a nil item and one of these errors:
//   - The handler's *job.Error.
//   - The cause of ctx.
//   - An error of kind job.Unavailable, with code "node_unreachable" or "link_broken".
//   - An error of kind job.TooLarge, if body exceeds maxMessageBytes.
func (m *Mesh) Stream(ctx context.Context, node, method string, body []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if err := m.readStream(ctx, node, method, body, yield); err != nil {
			yield(nil, err)
		}
	}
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

// readStream yields the items of a stream, and returns its error.
func (m *Mesh) readStream(ctx context.Context, node, method string, body []byte, yield func([]byte, error) bool) error {
	if err := checkMessageSize(body); err != nil {
		return err
	}
	c, err := m.awaitConn(ctx, node)
	if err != nil {
		return err
	}

	reader := &streamReader{wake: make(chan struct{}, 1)}
	id, err := c.enqueue(ctx, queuedMessage{
		message: message{Kind: kindStreamOpen, Method: method, Body: body, CreditBytes: streamWindowBytes},
		stream:  reader,
	})
	if err != nil {
		return unreachableError(node, err)
	}
	defer c.cancelStream(id)

	consumed := 0 // bytes read since the last grant of credit; kept small, because it shrinks the window
	for {
		if !chanutil.Wait(ctx, reader.wake) {
			return context.Cause(ctx)
		}

		items, done, err := reader.takeBufferedItems()
		for _, item := range items {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if !yield(item, nil) {
				return nil
			}

			consumed += len(item) + messageOverheadBytes
			if consumed >= streamWindowBytes/8 {
				c.enqueueBypassingLimit(message{Kind: kindStreamCredit, ID: id, CreditBytes: int64(consumed)})
				consumed = 0
			}
		}
		if done {
			return err
		}
	}
}
