package clustertest

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// deadConnDetectionDelay is how long a node takes to detect a dead connection.
const deadConnDetectionDelay = time.Second

// maxMessageBytes limits the size of a request, as in package cluster/link.
const maxMessageBytes = 8 << 20

// peerClient implements cluster.Peers over a Network.
type peerClient struct {
	net        *Network
	id         string
	processCtx context.Context //nolint:containedctx // cancelled when the simulated process exits
}

func unreachableError(node string) error {
	return job.Errorf(job.Unavailable, "node_unreachable", "node %s is unreachable", node)
}

// Send implements cluster.Peers.
func (p *peerClient) Send(node, method string, body []byte) bool {
	go func() { _, _ = p.Call(p.processCtx, node, method, body) }()
	return true
}

// Call implements cluster.Peers.
func (p *peerClient) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if len(body) > maxMessageBytes {
		return nil, job.Errorf(job.TooLarge, "message_too_large", "a message of %d bytes exceeds the limit of %d bytes between nodes",
			len(body), maxMessageBytes)
	}

	delivery := p.net.planDelivery(p.id, node)
	if p.net.isCut(p.id, node) {
		if !sleep(ctx, deadConnDetectionDelay) {
			return nil, context.Cause(ctx)
		}
		return nil, unreachableError(node)
	}
	if !sleep(ctx, delivery.delay) {
		return nil, context.Cause(ctx)
	}

	target := p.net.liveEndpoint(node)
	if target == nil || p.processCtx.Err() != nil {
		return nil, unreachableError(node)
	}
	handler := target.handlers[method]
	if handler == nil {
		return nil, job.Errorf(job.Invalid, "unknown_method", "node %s does not support method %s", node, method)
	}

	p.net.mu.Lock()
	p.net.callCountByMethod[method]++
	p.net.mu.Unlock()

	type response struct {
		body []byte
		err  error
	}
	responses := make(chan response, 1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		b, err := handler(ctx, p.id, append([]byte(nil), body...))
		if _, ok := errors.AsType[*job.Error](err); err != nil && !ok {
			err = job.Errorf(job.Internal, "internal", "node %s: %v", node, err)
		}
		responses <- response{b, err}
	}()

	select {
	case resp := <-responses:
		if p.net.isCut(node, p.id) {
			sleep(ctx, deadConnDetectionDelay)
			return nil, job.ErrOutcomeUnknown
		}
		arrived := sleep(ctx, p.net.planDelivery(node, p.id).delay)
		if !arrived || target.processCtx.Err() != nil || p.processCtx.Err() != nil {
			return nil, job.ErrOutcomeUnknown
		}
		return resp.body, resp.err
	case <-target.processCtx.Done():
	case <-p.processCtx.Done():
	case <-ctx.Done():
	}
	return nil, job.ErrOutcomeUnknown
}
