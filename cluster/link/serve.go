package link

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
)

// activeRequest is a request or stream from the peer that this node is serving.
type activeRequest struct {
	*message
	cancel context.CancelFunc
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
func (c *conn) handleRequest(ctx context.Context, msg *message) {
	switch msg.Kind {
	case kindOneWay:
		c.mesh.handleOneWayMessage(ctx, c.peerID, msg.Method, msg.Body)
	case kindRequest:
		c.startHandler(ctx, msg, kindReply, c.serveCall)
	case kindStreamOpen:
		c.startHandler(ctx, msg, kindStreamEnd, c.serveStream)
	case kindCancel:
		c.mu.Lock()
		r := c.inboundRequestsByID[msg.ID]
		c.mu.Unlock()
		if r != nil {
			r.cancel()
		}
	case kindStreamCredit:
		c.mu.Lock()
		defer c.mu.Unlock()
		if r := c.inboundRequestsByID[msg.ID]; r != nil {
			r.streamCreditBytes += msg.CreditBytes
			if r.creditGranted != nil {
				close(r.creditGranted)
				r.creditGranted = nil
			}
		}
	default:
		// Ignore heartbeats and kinds added by later versions.
	}
}

// trackRequest registers an active request. It returns false if the connection is closed or a limit
// would be exceeded.
func (c *conn) trackRequest(r *activeRequest) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	outOfBytes := c.activeRequestBytes > 0 && c.activeRequestBytes+r.size() > c.mesh.cfg.MaxActiveRequestBytes
	if c.closeErr != nil || outOfBytes || c.activeByMethod[r.Method] >= c.mesh.cfg.MaxActiveRequestsPerPeer {
		return false
	}
	c.inboundRequestsByID[r.ID] = r
	c.activeByMethod[r.Method]++
	c.activeRequestBytes += r.size()
	return true
}

// untrackRequest cancels the context of a finished request. The request then no longer counts
// toward Config.MaxActiveRequestsPerPeer and Config.MaxActiveRequestBytes.
func (c *conn) untrackRequest(r *activeRequest) {
	r.cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.inboundRequestsByID, r.ID)
	c.activeByMethod[r.Method]--
	c.activeRequestBytes -= r.size()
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

// startHandler serves a request or stream in a new goroutine, and sends the outcome in a message of
// the given kind. It rejects the request if the peer has too many in flight.
func (c *conn) startHandler(ctx context.Context, msg *message, replyKind messageKind, serve func(context.Context, *activeRequest) ([]byte, error)) {
	ctx, cancel := context.WithCancel(ctx)
	r := &activeRequest{message: msg, cancel: cancel, streamCreditBytes: msg.CreditBytes}
	reply := message{Kind: replyKind, ID: msg.ID}
	if !c.trackRequest(r) {
		cancel()
		reply.Err = toWireError(job.Errorf(job.Overloaded, "node_overloaded", "node %s has too many requests in flight from node %s", c.mesh.cfg.NodeID, c.peerID).WithHint("try again in a second"))
		c.enqueueBypassingLimit(reply)
		return
	}
	c.mesh.handlerWG.Go(func() {
		defer c.untrackRequest(r)
		reply.Err = toWireError(c.mesh.recoverPanic(msg.Method, func() (err error) {
			reply.Body, err = serve(ctx, r)
			return err
		}))
		if ctx.Err() == nil { // the caller is still waiting
			_, _ = c.enqueue(ctx, queuedMessage{message: reply})
		}
	})
}

func (c *conn) serveCall(ctx context.Context, r *activeRequest) ([]byte, error) {
	h := c.mesh.handlers[r.Method]
	if h == nil {
		return nil, c.mesh.unknownMethodError(r.Method)
	}
	res, err := h(ctx, c.peerID, r.Body)
	if err := cmp.Or(err, checkMessageSize(res)); err != nil {
		return nil, err
	}
	return res, nil
}

func (c *conn) serveStream(ctx context.Context, r *activeRequest) ([]byte, error) {
	h := c.mesh.streamHandlers[r.Method]
	if h == nil {
		return nil, c.mesh.unknownMethodError(r.Method)
	}
	return nil, h(ctx, c.peerID, r.Body, func(b []byte) error {
		if err := checkMessageSize(b); err != nil {
			return err
		}
		if err := c.acquireCredit(ctx, r, int64(len(b)+messageOverheadBytes)); err != nil {
			return err
		}
		_, err := c.enqueue(ctx, queuedMessage{message: message{Kind: kindStreamItem, ID: r.ID, Body: b}})
		return err
	})
}
