package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/internal/raftlog"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Config configures a Transport.
type Config struct {
	// Listener accepts Raft connections from other nodes. Its Addr is this node's advertised
	// address. Required.
	Listener net.Listener
	// Dial connects to the given node at addr. Required.
	Dial func(ctx context.Context, node, addr string) (net.Conn, error)
	// LookupAddress returns the latest known address of a node. If it is nil or returns "", the
	// address in the Raft configuration is used.
	LookupAddress func(node string) string

	// Log receives log messages. Nil discards them.
	Log *slog.Logger
}

const (
	// maxIdleConns is the maximum number of pooled connections to each node.
	maxIdleConns = 3
	// rpcTimeout limits each request. It must be long enough for a slow disk to write the entries
	// of one request. It does not apply to snapshots. A snapshot transfer may take any amount of
	// time, as long as it makes progress.
	rpcTimeout = 10 * time.Second
	// dialTimeout is the timeout for each connection attempt. It also determines how long
	// reconnecting can take after a network partition heals.
	dialTimeout = 2 * time.Second
	// snapshotSendStallTimeout is how long an outbound snapshot may make no progress.
	snapshotSendStallTimeout = 15 * time.Second
	// snapshotReceiveStallTimeout is the same for an inbound snapshot. The node cannot vote while it waits.
	snapshotReceiveStallTimeout = 5 * time.Second
)

// Transport is a raft.NetworkTransport that uses the listener and dialer in its Config. It looks
// nodes up by ID, so it can still reach a node whose address has changed.
//
// Each snapshot is sent over its own connection, which fails if the transfer stalls. This is needed
// because Raft has no timeout for receiving a snapshot, and the receiving node cannot take part in
// elections while it waits.
//
// A Transport accepts connections from the call to New until the call to Close.
type Transport struct {
	*raft.NetworkTransport

	cfg    Config
	ctx    context.Context //nolint:containedctx // cancelled by Close
	cancel context.CancelFunc

	outboundCtx     context.Context //nolint:containedctx // for outbound requests; cancelled by AbortOutboundAndSnapshots
	cancelOutbound  context.CancelFunc
	inboundSnapshot atomic.Pointer[inboundConn] // the connection that last read snapshot data, until it closes

	mu               sync.Mutex
	heartbeatWaiters map[string]chan struct{} // closed when the next heartbeat to the node succeeds
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New returns a Transport. It must be closed, which Raft does when it shuts down.
func New(cfg Config) *Transport {
	if cfg.LookupAddress == nil {
		cfg.LookupAddress = func(string) string { return "" }
	}
	cfg.Log = obs.OrDiscard(cfg.Log)

	t := &Transport{cfg: cfg, heartbeatWaiters: map[string]chan struct{}{}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.outboundCtx, t.cancelOutbound = context.WithCancel(t.ctx)

	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  streamLayer{cfg.Listener, t},
		MaxPool: maxIdleConns,
		Timeout: rpcTimeout,
		Logger:  raftlog.New(cfg.Log),
	})
	return t
}

// Close closes the listener and all connections. It may be called more than once.
func (t *Transport) Close() error {
	t.cancel()
	t.CloseStreams()
	return t.NetworkTransport.Close()
}

// AbortOutboundAndSnapshots aborts all outbound requests and all snapshot transfers, both inbound
// and outbound, so that they do not delay Raft's shutdown. After the call, new outbound requests
// and snapshot transfers fail immediately. The transport continues to serve other inbound requests.
func (t *Transport) AbortOutboundAndSnapshots() { t.cancelOutbound() }

// SnapshotProgress returns the bytes received and the total size of the inbound snapshot. It
// returns zeros if there is no inbound snapshot. A fully received snapshot is still reported until
// its installation has finished.
func (t *Transport) SnapshotProgress() (got, size int64) {
	if c := t.inboundSnapshot.Load(); c != nil {
		return min(c.receivedBytes.Load(), c.snapshotBytes), c.snapshotBytes
	}
	return 0, 0
}

// EncodePeer implements raft.Transport. It encodes the node's latest known address.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(t.resolveAddress(id, addr))
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, t.encodeTarget(id, addr, 0))
	if err != nil {
		return nil, err
	}
	return raftquirks.CloseOnFailure(startSplittingPipeline(p)), nil
}

// AppendEntries implements raft.Transport. It sends a large request in parts, and reports success
// only if the node has accepted all of them.
func (t *Transport) AppendEntries(
	id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	for _, part := range splitAppend(req) {
		*resp = raft.AppendEntriesResponse{}
		if err := t.sendAppend(id, addr, part, resp); err != nil {
			return err
		}
		if !resp.Success {
			break
		}
	}
	return nil
}

// sendAppend sends a request as one message. If the node is unreachable, sendAppend waits for a
// heartbeat to the node to succeed and then resends the request. Heartbeats themselves are not
// resent.
//
// Raft would also retry the request, but its backoff grows to ten seconds. A node that has come
// back could wait that long for its entries.
func (t *Transport) sendAppend(
	id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	send := func() error { return t.NetworkTransport.AppendEntries(id, t.encodeTarget(id, addr, 0), req, resp) }
	if !raftquirks.IsHeartbeat(req) {
		return t.retryAfterHeartbeat(string(id), send)
	}

	err := send()
	if err == nil {
		t.notifyHeartbeat(string(id))
	}
	return err
}

// heartbeatWaitTimeout limits how long a request to an unreachable node waits in
// retryAfterHeartbeat. Raft cannot stop replicating to the node during that wait. After a node is
// removed from the cluster, Raft may therefore take up to this long to stop replicating to it.
const heartbeatWaitTimeout = 30 * time.Second

// retryAfterHeartbeat calls the send function. If the call fails because the node is unreachable,
// this method waits for a successful heartbeat to the node and tries again. It gives up after
// heartbeatWaitTimeout.
func (t *Transport) retryAfterHeartbeat(node string, send func() error) error {
	var timeout <-chan time.Time
	for {
		// Subscribe before sending, so that a heartbeat that succeeds during the send is not missed.
		heartbeat := t.nextHeartbeat(node)
		err := send()
		if _, ok := errors.AsType[*unreachableError](err); !ok {
			return err
		}

		if timeout == nil { // one timer covers all retries, and a request that succeeds at once needs none
			timeout = time.After(heartbeatWaitTimeout)
		}
		select {
		case <-heartbeat:
		case <-timeout:
			return err
		case <-t.outboundCtx.Done():
			return err
		}
	}
}

// nextHeartbeat returns a channel that is closed when the next heartbeat to node succeeds.
func (t *Transport) nextHeartbeat(node string) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.heartbeatWaiters[node] == nil {
		t.heartbeatWaiters[node] = make(chan struct{})
	}
	return t.heartbeatWaiters[node]
}

// notifyHeartbeat wakes the requests that are waiting for node to become reachable.
func (t *Transport) notifyHeartbeat(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if heartbeat := t.heartbeatWaiters[node]; heartbeat != nil {
		close(heartbeat)
		delete(t.heartbeatWaiters, node)
	}
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(
	id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.retryOnStaleConn(func() error {
		return t.NetworkTransport.RequestVote(id, t.encodeTarget(id, addr, 0), req, resp)
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(
	id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return t.retryOnStaleConn(func() error {
		return t.NetworkTransport.RequestPreVote(id, t.encodeTarget(id, addr, 0), req, resp)
	})
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return t.retryOnStaleConn(func() error {
		return t.NetworkTransport.TimeoutNow(id, t.encodeTarget(id, addr, 0), req, resp)
	})
}

// InstallSnapshot implements raft.Transport. It sends the snapshot over a dedicated connection.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	t.cfg.Log.Info("sending snapshot; `orrery cluster status` shows the progress", obs.PeerNode(string(id)), obs.Bytes(req.Size))
	return t.NetworkTransport.InstallSnapshot(id, t.encodeTarget(id, addr, req.Size), req, resp, data)
}

// resolveAddress returns the latest known address of the node, or addr if no address is known.
func (t *Transport) resolveAddress(id raft.ServerID, addr raft.ServerAddress) string {
	return cmp.Or(t.cfg.LookupAddress(string(id)), string(addr))
}

// encodeTarget returns the address that Raft's transport passes to streamLayer.Dial; see dialTargetFormat.
func (t *Transport) encodeTarget(id raft.ServerID, addr raft.ServerAddress, snapshotBytes int64) raft.ServerAddress {
	return raft.ServerAddress(fmt.Sprintf(dialTargetFormat, id, t.resolveAddress(id, addr), snapshotBytes))
}

// retryOnStaleConn sends a request, and retries it if the connection turns out to be closed. The
// request must be idempotent.
//
// When a peer restarts, the pooled connections to it are dead. Without a retry, a vote request sent
// over a dead connection would fail, and the candidate would lose the peer's vote.
func (t *Transport) retryOnStaleConn(request func() error) error {
	var err error
	// Each failure discards one pooled connection, so the last attempt dials a new one.
	for range maxIdleConns + 1 {
		err = request()
		if !isConnClosed(err) || t.outboundCtx.Err() != nil {
			return err
		}
	}
	return err
}

// isConnClosed reports whether err means that the connection was closed or has failed.
func isConnClosed(err error) bool {
	return slices.ContainsFunc(connClosedErrors, func(target error) bool { return errors.Is(err, target) })
}

var connClosedErrors = []error{
	io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed,
	syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH,
}
