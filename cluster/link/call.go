package link

import (
	"context"
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// pendingCall is a request that is waiting for its response. All fields except reply are guarded by
// conn.mu.
type pendingCall struct {
	// handedToWriter is set once the writer goroutine has dequeued the request. canceledBeforeSend
	// is set if the caller cancels while the request is still queued. The writer then skips the
	// request.
	handedToWriter, canceledBeforeSend bool
	// reply has capacity 1, so the complete method never blocks.
	reply chan callResult
}

type callResult struct {
	body []byte
	err  error
}

// complete delivers the call's result. Only the goroutine that removed c from conn.pendingCalls may
// use this method, so the result is delivered exactly once.
func (c *pendingCall) complete(body []byte, err error) { c.reply <- callResult{body, err} }

// Call sends a request to a node and returns the response. The caller may retain the response. If
// there is no connection yet, Call connects first. Call stops waiting when ctx is done. The caller
// must not modify body until Call returns.
//
// The error depends on what failed:
//   - If the handler failed, the error is the handler's *job.Error.
//   - If the request was never sent, the error has kind job.Unavailable and code
//     "node_unreachable".
//   - If the request was sent and then the connection broke or ctx ended, the error is
//     job.ErrOutcomeUnknown. It wraps the cause.
//   - If the request or response exceeds maxMessageBytes, the error has kind job.TooLarge.
func (m *Mesh) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if err := checkMessageSize(body); err != nil {
		return nil, err
	}
	c, err := m.awaitConn(ctx, node)
	if err != nil {
		return nil, err
	}
	return c.call(ctx, method, body)
}

func (m *Mesh) unknownMethodError(method string) error {
	return job.Errorf(job.Invalid, "unknown_method",
		"node %s does not support the method %s; it may be running a different version", m.cfg.NodeID, method)
}

// call sends a request and waits for its response.
func (c *conn) call(ctx context.Context, method string, body []byte) ([]byte, error) {
	call := &pendingCall{reply: make(chan callResult, 1)}
	id, err := c.enqueue(ctx, queuedMessage{
		message: message{Kind: kindRequest, Method: method, Body: body},
		call:    call,
	})
	if err != nil {
		return nil, unreachableError(c.peerID, err)
	}

	select {
	case result := <-call.reply:
		return result.body, result.err
	case <-ctx.Done():
		return c.cancelCall(ctx, id, call)
	}
}

// cancelCall abandons a call whose ctx is done. If the request is still queued, cancelCall
// withdraws the request. If the request was already sent, cancelCall sends a cancellation to the
// peer. If the call has completed in the meantime, cancelCall returns the call's result.
func (c *conn) cancelCall(ctx context.Context, id uint64, call *pendingCall) ([]byte, error) {
	c.mu.Lock()
	if _, open := c.pendingCalls[id]; !open {
		c.mu.Unlock()
		result := <-call.reply // the result has been delivered, or is about to be
		return result.body, result.err
	}

	defer c.mu.Unlock()
	delete(c.pendingCalls, id)
	if !call.handedToWriter {
		call.canceledBeforeSend = true
		return nil, unreachableError(c.peerID, context.Cause(ctx))
	}
	c.appendToQueue(queuedMessage{message: message{Kind: kindCancel, ID: id}})
	return nil, outcomeUnknownError(c.peerID, context.Cause(ctx))
}

// handleResponse processes a message received on an outbound connection.
func (c *conn) handleResponse(msg *message) {
	c.mu.Lock()
	defer c.mu.Unlock()

	call, stream := c.pendingCalls[msg.ID], c.streamReaders[msg.ID]
	// A message that matches no case is a heartbeat, or answers a call or stream that was cancelled.
	switch {
	case msg.Kind == kindReply && call != nil:
		delete(c.pendingCalls, msg.ID)
		call.complete(msg.Body, msg.Err.toJobError())
	case msg.Kind == kindStreamItem && stream != nil:
		stream.push(msg.Body)
	case msg.Kind == kindStreamEnd && stream != nil:
		delete(c.streamReaders, msg.ID)
		stream.close(msg.Err.toJobError())
	}
}

// Send queues a one-way message without blocking and reports whether it was queued. Queuing does
// not guarantee delivery. The message is dropped if there is no connection yet, the queue is full
// or the body is too large.
//
// Messages sent by one goroutine arrive in order. body must not be modified after the call.
func (m *Mesh) Send(node, method string, body []byte) bool {
	p := m.getOrCreatePeer(node)
	c := p.connIfOpen()
	if c == nil {
		p.skipBackoff() // if a connection is being retried, hurry it up for later messages
	}

	msg := message{Kind: kindOneWay, Method: method, Body: body}
	queued := c != nil && checkMessageSize(body) == nil && c.tryEnqueue(msg)
	if !queued {
		m.metrics.droppedSends.Inc()
	}
	return queued
}

func (m *Mesh) handleOneWayMessage(ctx context.Context, from, method string, body []byte) {
	handler := m.handlers[method]
	if handler == nil {
		m.log.DebugContext(ctx, "ignored a message with an unknown method; the sender may be running a different version",
			obs.Node(from), slog.String("method", method))
		return
	}

	_ = m.recoverPanic(method, func() error {
		_, err := handler(ctx, from, body)
		return err
	})
}
