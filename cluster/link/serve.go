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
		c.cancelRequest(msg.ID)
	case kindStreamCredit:
		c.grantCredit(msg.ID, msg.CreditBytes)
	default:
		// Ignore heartbeats and kinds added by later versions.
	}
}

func (c *conn) cancelRequest(id uint64) {
	c.mu.Lock()
	req := c.inboundRequestsByID[id]
	c.mu.Unlock()
	if req != nil {
		req.cancel()
	}
}

// grantCredit lets a stream send more bytes, and wakes its sender.
func (c *conn) grantCredit(id uint64, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	req := c.inboundRequestsByID[id]
	if req == nil {
		return
	}

	req.streamCreditBytes += bytes
	if req.creditGranted != nil {
		close(req.creditGranted)
		req.creditGranted = nil
	}
}

// trackRequest registers an active request. It returns false if the connection is closed or a limit
// would be exceeded.
func (c *conn) trackRequest(req *activeRequest) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	// The byte limit never rejects a request that is alone, however large it is.
	outOfBytes := c.activeRequestBytes > 0 && c.activeRequestBytes+req.size() > c.mesh.cfg.MaxActiveRequestBytes
	outOfRequests := c.activeByMethod[req.Method] >= c.mesh.cfg.MaxActiveRequestsPerPeer
	if c.closeErr != nil || outOfBytes || outOfRequests {
		return false
	}

	c.inboundRequestsByID[req.ID] = req
	c.activeByMethod[req.Method]++
	c.activeRequestBytes += req.size()
	return true
}

// untrackRequest cancels the context of a finished request. The request then no longer counts
// toward Config.MaxActiveRequestsPerPeer and Config.MaxActiveRequestBytes.
func (c *conn) untrackRequest(req *activeRequest) {
	req.cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.inboundRequestsByID, req.ID)
	c.activeByMethod[req.Method]--
	c.activeRequestBytes -= req.size()
}

// acquireCredit waits until the stream's credit is positive and then subtracts the given bytes. The
// credit may become negative.
func (c *conn) acquireCredit(ctx context.Context, req *activeRequest, bytes int64) error {
	for {
		c.mu.Lock()
		if ctx.Err() != nil {
			c.mu.Unlock()
			return context.Cause(ctx)
		}
		if req.streamCreditBytes > 0 {
			req.streamCreditBytes -= bytes
			c.mu.Unlock()
			return nil
		}
		if req.creditGranted == nil {
			req.creditGranted = make(chan struct{})
		}
		granted := req.creditGranted
		c.mu.Unlock()

		select {
		case <-granted:
		case <-ctx.Done(): // the next iteration returns the cause
		}
	}
}

// startHandler serves a request or stream in a new goroutine, and sends the outcome in a message of
// the given kind. It rejects the request if the peer has too many in flight.
func (c *conn) startHandler(ctx context.Context, msg *message, replyKind messageKind,
	serve func(context.Context, *activeRequest) ([]byte, error),
) {
	ctx, cancel := context.WithCancel(ctx)
	req := &activeRequest{message: msg, cancel: cancel, streamCreditBytes: msg.CreditBytes}
	reply := message{Kind: replyKind, ID: msg.ID}

	if !c.trackRequest(req) {
		cancel()
		err := job.Errorf(job.Overloaded, "node_overloaded", "node %s has too many requests in flight from node %s",
			c.mesh.cfg.NodeID, c.peerID)
		reply.Err = toWireError(err.WithHint("try again in a second"))
		c.enqueueBypassingLimit(reply)
		return
	}

	c.mesh.handlerWG.Go(func() {
		defer c.untrackRequest(req)
		err := c.mesh.recoverPanic(msg.Method, func() (err error) {
			reply.Body, err = serve(ctx, req)
			return err
		})
		reply.Err = toWireError(err)

		if ctx.Err() == nil { // the caller is still waiting
			_, _ = c.enqueue(ctx, queuedMessage{message: reply})
		}
	})
}

func (c *conn) serveCall(ctx context.Context, req *activeRequest) ([]byte, error) {
	handler := c.mesh.handlers[req.Method]
	if handler == nil {
		return nil, c.mesh.unknownMethodError(req.Method)
	}

	resp, err := handler(ctx, c.peerID, req.Body)
	if err := cmp.Or(err, checkMessageSize(resp)); err != nil {
		return nil, err
	}
	return resp, nil
}

// serveStream runs a stream's handler. The handler sends its data as stream items, so the message
// that ends the stream has no body.
func (c *conn) serveStream(ctx context.Context, req *activeRequest) ([]byte, error) {
	handler := c.mesh.streamHandlers[req.Method]
	if handler == nil {
		return nil, c.mesh.unknownMethodError(req.Method)
	}

	return nil, handler(ctx, c.peerID, req.Body, func(item []byte) error {
		if err := checkMessageSize(item); err != nil {
			return err
		}
		if err := c.acquireCredit(ctx, req, int64(len(item)+messageOverheadBytes)); err != nil {
			return err
		}
		_, err := c.enqueue(ctx, queuedMessage{message: message{Kind: kindStreamItem, ID: req.ID, Body: item}})
		return err
	})
}
