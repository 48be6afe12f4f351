package link

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// activeRequest is a request or stream from the peer that this node is serving.
type activeRequest struct {
	cancel       context.CancelCauseFunc
	requestBytes int
	// streamCreditBytes is the stream's flow-control credit: the number of bytes that it may still
	// send. While the credit is positive, the stream may send an item of any size, so the credit
	// can become negative.
	//
	// The creditGranted channel is closed when the reader grants more credit. It is nil if no
	// sender is waiting. conn.mu guards both fields.
	streamCreditBytes int64
	creditGranted     chan struct{}
}

// handleRequest processes a message received on an inbound connection.
func (c *conn) handleRequest(ctx context.Context, msg *message) error {
	switch msg.Kind {
	case kindOneWay:
		c.mesh.handleOneWayMessage(c.peerID, msg.Method, msg.Body)
	case kindRequest, kindStreamOpen:
		return c.startHandler(ctx, msg)
	case kindCancel:
		c.mu.Lock()
		r := c.inboundRequestsByID[msg.ID]
		c.mu.Unlock()
		if r != nil {
			r.cancel(context.Canceled)
		}
	case kindStreamCredit:
		c.mu.Lock()
		defer c.mu.Unlock()
		if r := c.inboundRequestsByID[msg.ID]; r != nil && msg.CreditBytes > 0 {
			r.streamCreditBytes = min(r.streamCreditBytes+msg.CreditBytes, maxStreamCreditBytes)
			if r.creditGranted != nil {
				close(r.creditGranted)
				r.creditGranted = nil
			}
		}
	default:
		// Ignore heartbeats and kinds added by later versions.
	}
	return nil
}

// maxStreamCreditBytes caps the credit that a peer can grant to a stream.
const maxStreamCreditBytes = 64 << 20

// startHandler starts the handler for a request or stream. It rejects the request if the method is
// unknown or the peer has too many requests in flight.
func (c *conn) startHandler(ctx context.Context, msg *message) error {
	m := c.mesh
	call, stream := m.callHandlers[msg.Method], m.streamHandlers[msg.Method]
	if msg.Kind == kindRequest && call == nil || msg.Kind == kindStreamOpen && stream == nil {
		c.rejectRequest(msg, m.unknownMethodError(msg.Method))
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	r := &activeRequest{cancel: cancel, requestBytes: msg.size(), streamCreditBytes: min(msg.CreditBytes, maxStreamCreditBytes)}
	switch accepted, err := c.trackRequest(msg.ID, r); {
	case err != nil:
		cancel(nil)
		return err
	case !accepted:
		cancel(nil)
		m.metrics.rejectedInbound.WithLabelValues("overloaded").Inc()
		c.rejectRequest(msg, job.Errorf(job.Overloaded, "node_overloaded", "node %s has too many requests in flight from node %s", m.cfg.NodeID, c.peerID).WithHint("try again in a second"))
		return nil
	}
	id, method, body := msg.ID, msg.Method, msg.Body
	if msg.Kind == kindRequest {
		m.handlerWG.Go(func() { c.serveCall(ctx, r, id, method, body, call) })
	} else {
		m.handlerWG.Go(func() { c.serveStream(ctx, r, id, method, body, stream) })
	}
	return nil
}

// trackRequest registers an active request. accepted is false if the connection is closed or a
// limit would be exceeded.
func (c *conn) trackRequest(id uint64, r *activeRequest) (accepted bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inboundRequestsByID[id] != nil {
		return false, fmt.Errorf("%w: request ID %d is already in use", errProtocolViolation, id)
	}
	cfg := &c.mesh.cfg
	if c.closeErr != nil || len(c.inboundRequestsByID) >= cfg.MaxActiveRequestsPerPeer || c.activeRequestBytes > 0 && c.activeRequestBytes+r.requestBytes > cfg.MaxActiveRequestBytes {
		return false, nil
	}
	c.inboundRequestsByID[id] = r
	c.activeRequestBytes += r.requestBytes
	return true, nil
}

// untrackRequest cancels the context of a finished request. The request then no longer counts
// toward Config.MaxActiveRequestsPerPeer and Config.MaxActiveRequestBytes.
func (c *conn) untrackRequest(id uint64, r *activeRequest) {
	r.cancel(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.inboundRequestsByID, id)
	c.activeRequestBytes -= r.requestBytes
}

// rejectRequest responds to a request or stream with an error.
func (c *conn) rejectRequest(msg *message, cause error) {
	k := kindReply
	if msg.Kind == kindStreamOpen {
		k = kindStreamEnd
	}
	c.enqueueBypassingLimit(message{Kind: k, ID: msg.ID, Err: toWireError(cause)})
}

// serveCall runs the handler for a request and queues the response.
func (c *conn) serveCall(ctx context.Context, r *activeRequest, id uint64, method string, body []byte, h callHandler) {
	var res []byte
	err := c.mesh.recoverPanic(method, func() (err error) {
		res, err = h(ctx, c.peerID, body)
		return err
	})
	if err == nil {
		if err = c.mesh.checkMessageSize(res); err != nil {
			res = nil
		}
	}
	if ctx.Err() == nil { // the caller is still waiting
		_, _ = c.enqueue(ctx, queuedMessage{message: message{Kind: kindReply, ID: id, Body: res, Err: toWireError(err)}})
	}
	c.untrackRequest(id, r)
}

// serveStream runs the handler for a stream and then queues the end of the stream.
func (c *conn) serveStream(ctx context.Context, r *activeRequest, id uint64, method string, body []byte, h streamHandler) {
	err := c.mesh.recoverPanic(method, func() error {
		return h(ctx, c.peerID, body, func(b []byte) error {
			if err := c.mesh.checkMessageSize(b); err != nil {
				return err
			}
			if err := c.acquireCredit(ctx, r, int64(len(b)+messageOverheadBytes)); err != nil {
				return err
			}
			_, err := c.enqueue(ctx, queuedMessage{message: message{Kind: kindStreamItem, ID: id, Body: b}})
			return err
		})
	})
	if ctx.Err() == nil {
		_, _ = c.enqueue(ctx, queuedMessage{message: message{Kind: kindStreamEnd, ID: id, Err: toWireError(err)}})
	}
	c.untrackRequest(id, r)
}

// acquireCredit waits until the stream's credit is positive and then subtracts n bytes. The credit
// may become negative.
func (c *conn) acquireCredit(ctx context.Context, r *activeRequest, n int64) error {
	for {
		c.mu.Lock()
		if ctx.Err() != nil {
			c.mu.Unlock()
			return context.Cause(ctx)
		}
		if r.streamCreditBytes > 0 {
			r.streamCreditBytes -= n
			c.mu.Unlock()
			return nil
		}
		if r.creditGranted == nil {
			r.creditGranted = make(chan struct{})
		}
		more := r.creditGranted
		c.mu.Unlock()
		select {
		case <-more:
		case <-ctx.Done():
		}
	}
}
