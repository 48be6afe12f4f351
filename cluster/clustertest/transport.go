package clustertest

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
)

// Timeouts for the responses to Raft RPCs.
const (
	rpcTimeout             = 500 * time.Millisecond
	installSnapshotTimeout = time.Minute
)

// Whether the network may deliver a request twice.
const (
	mayDuplicate = true
	atMostOnce   = false
)

var (
	errTimeout     = errors.New("timed out waiting for a response")
	errConnRefused = errors.New("connection refused")
)

// transport implements raft.Transport over a Network. A node gets a new transport each time it
// starts. The transport uses node IDs as addresses.
type transport struct {
	net      *Network
	id       string
	incoming chan raft.RPC
	ctx      context.Context //nolint:containedctx // cancelled when the simulated process exits

	mu               sync.Mutex
	heartbeatHandler func(raft.RPC)
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
)

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.incoming }

// LocalAddr implements raft.Transport.
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.id) }

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeatHandler = f
}

// deliver passes a request to Raft. Heartbeats bypass the queue and go to the heartbeat handler. It
// returns false if ctx is cancelled or this node exits while the queue is full.
func (t *transport) deliver(ctx context.Context, rpc raft.RPC) bool {
	if request, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && raftquirks.IsHeartbeat(request) {
		t.mu.Lock()
		handler := t.heartbeatHandler
		t.mu.Unlock()
		if handler != nil {
			handler(rpc)
			return true
		}
	}

	select {
	case t.incoming <- rpc:
		return true
	case <-t.ctx.Done():
	case <-ctx.Done():
	}
	return false
}

// timedResponse is an RPC response and the time at which it was sent.
type timedResponse struct {
	raft.RPCResponse
	respondedAt time.Time
}

// send delivers a request to another node after the link's delay, and returns a channel for the
// response. The delay starts at the given send time, which may be in the past, so that the delays of
// pipelined requests overlap.
//
// A real sender cannot tell that its request was lost. In that case, send therefore returns a nil
// channel and no error, and awaitResponse times out.
func (t *transport) send(
	ctx context.Context, sent time.Time, to string, command any, data io.Reader, idempotent bool,
) (response <-chan timedResponse, err error) {
	plan := t.net.planRaftDelivery(t.id, to)
	if plan.lost {
		return nil, nil
	}
	if !sleep(ctx, plan.delay-time.Since(sent)) {
		return nil, nil //nolint:nilerr // a message delayed past the timeout counts as lost
	}

	target := t.net.liveEndpoint(to)
	if target == nil {
		return nil, errConnRefused
	}
	responses := make(chan raft.RPCResponse, 1)
	if !target.transport.deliver(ctx, raft.RPC{Command: command, Reader: data, RespChan: responses}) {
		return nil, nil
	}
	if plan.duplicated && idempotent {
		target.transport.deliver(ctx, raft.RPC{Command: command, RespChan: make(chan raft.RPCResponse, 1)})
	}

	// Note when the node responds, because the response's delay starts then, and the caller may not be waiting yet.
	timedResponses := make(chan timedResponse, 1)
	go func() {
		select {
		case got := <-responses:
			timedResponses <- timedResponse{got, time.Now()}
		case <-t.ctx.Done():
		case <-target.processCtx.Done():
		}
	}()
	return timedResponses, nil
}

// awaitResponse waits for the response to a request, and applies the link's simulated faults to
// that response. If the request or the response is lost, it blocks until ctx is done and returns
// errTimeout.
func (t *transport) awaitResponse(ctx context.Context, from string, response <-chan timedResponse) (any, error) {
	if response == nil {
		<-ctx.Done()
		return nil, errTimeout
	}

	select {
	case got := <-response:
		plan := t.net.planRaftDelivery(from, t.id)
		if plan.lost || !sleep(ctx, plan.delay-time.Since(got.respondedAt)) {
			<-ctx.Done()
			return nil, errTimeout
		}
		return got.Response, got.Error
	case <-ctx.Done():
		return nil, errTimeout
	}
}

// roundTrip sends a request and waits for the response.
func roundTrip[A any](
	t *transport, to raft.ServerAddress, timeout time.Duration, command any, data io.Reader, idempotent bool, resp *A,
) error {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	response, err := t.send(ctx, time.Now(), string(to), command, data, idempotent)
	if err != nil {
		return err
	}

	got, err := t.awaitResponse(ctx, string(to), response)
	if err != nil {
		return err
	}
	*resp = *got.(*A) //nolint:errcheck // each request type has one response type
	return nil
}

// AppendEntries implements raft.Transport. It copies the request, because Raft reuses the request
// struct.
func (t *transport) AppendEntries(
	_ raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	copied := *args
	return roundTrip(t, to, rpcTimeout, &copied, nil, mayDuplicate, resp)
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(
	_ raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return roundTrip(t, to, rpcTimeout, args, nil, mayDuplicate, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(
	_ raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return roundTrip(t, to, rpcTimeout, args, nil, mayDuplicate, resp)
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(
	_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	return roundTrip(t, to, installSnapshotTimeout, args, data, atMostOnce, resp)
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(
	_ raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return roundTrip(t, to, rpcTimeout, args, nil, atMostOnce, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(_ raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &pipeline{
		t:                t,
		peerID:           string(to),
		toSend:           make(chan *appendFuture, 16),
		awaitingResponse: make(chan *appendFuture, 16),
		completed:        make(chan raft.AppendFuture, 16),
	}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	go p.sendLoop()
	go p.responseLoop()
	return p, nil
}

// pipeline sends entries without waiting for each response. Requests and responses stay in order.
type pipeline struct {
	t                *transport
	peerID           string
	ctx              context.Context //nolint:containedctx // cancelled by Close
	cancel           context.CancelFunc
	toSend           chan *appendFuture // requests from Raft
	awaitingResponse chan *appendFuture // requests that were delivered or lost
	completed        chan raft.AppendFuture
}

// appendFuture is a request in a pipeline. It implements raft.AppendFuture.
type appendFuture struct {
	start      time.Time
	args       *raft.AppendEntriesRequest
	resp       *raft.AppendEntriesResponse
	responseCh <-chan timedResponse
	err        error
	ready      chan struct{}
}

// Error implements raft.Future.
func (a *appendFuture) Error() error {
	<-a.ready
	return a.err
}

// Start implements raft.AppendFuture.
func (a *appendFuture) Start() time.Time { return a.start }

// Request implements raft.AppendFuture.
func (a *appendFuture) Request() *raft.AppendEntriesRequest { return a.args }

// Response implements raft.AppendFuture.
func (a *appendFuture) Response() *raft.AppendEntriesResponse { return a.resp }

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	future := &appendFuture{start: time.Now(), args: args, resp: resp, ready: make(chan struct{})}
	select {
	case p.toSend <- future:
		return future, nil
	case <-p.ctx.Done():
		return nil, raft.ErrPipelineShutdown
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.completed }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.cancel()
	return nil
}

// sendLoop sends the queued requests in order and passes them on to responseLoop.
func (p *pipeline) sendLoop() {
	for {
		select {
		case future := <-p.toSend:
			ctx, cancel := context.WithTimeout(p.ctx, rpcTimeout)
			copied := *future.args
			future.responseCh, future.err = p.t.send(ctx, future.start, p.peerID, &copied, nil, mayDuplicate)
			cancel()
			select {
			case p.awaitingResponse <- future:
			case <-p.ctx.Done():
				return
			}
		case <-p.ctx.Done():
			return
		}
	}
}

// responseLoop waits for the response to each request in turn, and passes the completed request to Raft.
func (p *pipeline) responseLoop() {
	for {
		var future *appendFuture
		select {
		case future = <-p.awaitingResponse:
		case <-p.ctx.Done():
			return
		}

		if future.err == nil {
			ctx, cancel := context.WithTimeout(p.ctx, rpcTimeout)
			got, err := p.t.awaitResponse(ctx, p.peerID, future.responseCh)
			cancel()
			future.err = err
			if err == nil {
				*future.resp = *got.(*raft.AppendEntriesResponse) //nolint:errcheck // each request type has one response type
			}
		}

		close(future.ready)
		select {
		case p.completed <- future:
		case <-p.ctx.Done():
			return
		}
	}
}
