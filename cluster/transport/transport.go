package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/raftlog"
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

	// SnapshotReceiveStallTimeout is how long an inbound snapshot may stall before the transfer is
	// aborted. Zero means 5s. While the node is waiting for snapshot data, it cannot vote in
	// elections.
	SnapshotReceiveStallTimeout time.Duration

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
	cfg           Config
	log           *slog.Logger
	raftTransport *raft.NetworkTransport
	ctx           context.Context //nolint:containedctx // cancelled by Close
	cancel        context.CancelFunc

	outboundCtx    context.Context //nolint:containedctx // for outbound requests; cancelled by AbortOutboundAndSnapshots
	cancelOutbound context.CancelFunc

	mu                     sync.Mutex
	conns                  map[closer]struct{} // all open connections
	lastAddressByNode      map[string]string
	outboundSnapshots      map[uint64]*snapshotTransfer // by transfer ID
	connByInboundSnapshot  map[*snapshotTransfer]closer
	lastSnapshotTransferID uint64
	heartbeatWaiters       map[string]chan struct{} // closed when the next heartbeat to the node succeeds
}

type closer interface{ Close() error }

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New returns a Transport. It must be closed, which Raft does when it shuts down.
func New(cfg Config) *Transport {
	cfg.SnapshotReceiveStallTimeout = cmp.Or(cfg.SnapshotReceiveStallTimeout, 5*time.Second)
	if cfg.LookupAddress == nil {
		cfg.LookupAddress = func(string) string { return "" }
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	t := &Transport{
		cfg: cfg, log: cfg.Log, conns: map[closer]struct{}{}, lastAddressByNode: map[string]string{},
		outboundSnapshots: map[uint64]*snapshotTransfer{}, connByInboundSnapshot: map[*snapshotTransfer]closer{},
		heartbeatWaiters: map[string]chan struct{}{},
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.outboundCtx, t.cancelOutbound = context.WithCancel(t.ctx)
	t.raftTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streamLayer{t}, MaxPool: maxIdleConns, Timeout: rpcTimeout,
		Logger: raftlog.New(cfg.Log, "raft-net"),
	})
	return t
}

// Close closes the listener and all connections. It may be called more than once.
func (t *Transport) Close() error {
	t.cancel()
	err := t.raftTransport.Close()
	t.raftTransport.CloseStreams()
	t.mu.Lock()
	conns := t.conns
	t.conns = map[closer]struct{}{}
	t.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
	return err
}

// AbortOutboundAndSnapshots aborts all outbound requests and all snapshot transfers, both inbound
// and outbound, so that they do not delay Raft's shutdown. After the call, new outbound requests
// and snapshot transfers fail immediately. The transport continues to serve other inbound requests.
func (t *Transport) AbortOutboundAndSnapshots() {
	t.mu.Lock()
	t.cancelOutbound()
	for _, transfer := range t.outboundSnapshots {
		transfer.interrupt()
	}
	for transfer := range t.connByInboundSnapshot {
		transfer.interrupt()
	}
	var open []closer
	for c := range t.conns {
		if _, ok := c.(*outboundConn); ok {
			open = append(open, c)
		}
	}
	t.mu.Unlock()
	for _, c := range open {
		go func() { _ = c.Close() }() // closing TLS can block briefly if the peer is down
	}
}

// SnapshotProgress returns the bytes received and the total size of the inbound snapshot. It
// returns zeros if there is no inbound snapshot. A fully received snapshot is still reported until
// its installation has finished.
func (t *Transport) SnapshotProgress() (got, size int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var newest *snapshotTransfer
	for transfer := range t.connByInboundSnapshot {
		if newest == nil || transfer.lastProgressUnixNano.Load() > newest.lastProgressUnixNano.Load() {
			newest = transfer
		}
	}
	if newest == nil {
		return 0, 0
	}
	return newest.progressBytes(), newest.totalBytes
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.raftTransport.Consumer() }

// LocalAddr implements raft.Transport.
func (t *Transport) LocalAddr() raft.ServerAddress { return t.raftTransport.LocalAddr() }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(cb func(rpc raft.RPC)) {
	t.raftTransport.SetHeartbeatHandler(cb)
}

// EncodePeer implements raft.Transport. It encodes the node's latest known address.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	return t.raftTransport.EncodePeer(id, raft.ServerAddress(t.resolveAddress(id, addr)))
}

// DecodePeer implements raft.Transport.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return t.raftTransport.DecodePeer(b) }

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.raftTransport.AppendEntriesPipeline(id, t.encodeTarget(id, addr))
	if err != nil {
		return nil, err
	}
	return newPipeline(p), nil
}

// AppendEntries implements raft.Transport. If the node is unreachable, AppendEntries waits for a
// heartbeat to the node to succeed and then resends the request. Heartbeats themselves are not
// resent.
//
// Raft would also retry the request, but its backoff grows to ten seconds. A node that has come
// back could wait that long for its entries.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	send := func() error { return t.raftTransport.AppendEntries(id, t.encodeTarget(id, addr), req, resp) }
	if !isHeartbeat(req) {
		return t.retryAfterHeartbeat(string(id), send)
	}
	err := send()
	if err == nil {
		t.notifyHeartbeat(string(id))
	}
	return err
}

// isHeartbeat reports whether req is a heartbeat, using the same fields as Raft's own check.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}

// heartbeatWaitTimeout limits how long a request to an unreachable node waits in
// retryAfterHeartbeat. Raft cannot stop replicating to the node during that wait. After a node is
// removed from the cluster, Raft may therefore take up to this long to stop replicating to it.
const heartbeatWaitTimeout = 30 * time.Second

// retryAfterHeartbeat calls the send function. If the call fails because the node is unreachable,
// this method waits for a successful heartbeat to the node and tries again. It gives up after
// heartbeatWaitTimeout.
func (t *Transport) retryAfterHeartbeat(node string, send func() error) error {
	var limit <-chan time.Time
	for {
		t.mu.Lock()
		heartbeat := t.heartbeatWaiters[node]
		if heartbeat == nil {
			heartbeat = make(chan struct{})
			t.heartbeatWaiters[node] = heartbeat
		}
		t.mu.Unlock()
		err := send()
		if _, ok := errors.AsType[*unreachableError](err); !ok {
			return err
		}
		if limit == nil {
			limit = time.After(heartbeatWaitTimeout)
		}
		select {
		case <-heartbeat:
		case <-limit:
			return err
		case <-t.outboundCtx.Done():
			return err
		}
	}
}

// notifyHeartbeat wakes the requests that are waiting for node to become reachable.
func (t *Transport) notifyHeartbeat(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if beat := t.heartbeatWaiters[node]; beat != nil {
		close(beat)
		delete(t.heartbeatWaiters, node)
	}
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.retryOnStaleConn(func() error { return t.raftTransport.RequestVote(id, t.encodeTarget(id, addr), req, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.retryOnStaleConn(func() error { return t.raftTransport.RequestPreVote(id, t.encodeTarget(id, addr), req, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.retryOnStaleConn(func() error { return t.raftTransport.TimeoutNow(id, t.encodeTarget(id, addr), req, resp) })
}

// InstallSnapshot implements raft.Transport. It sends the snapshot over a dedicated connection.
func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	transfer := newSnapshotTransfer(t, string(id), req.Size)
	t.mu.Lock()
	if t.outboundCtx.Err() != nil {
		t.mu.Unlock()
		return errSnapshotInterrupted
	}
	t.lastSnapshotTransferID++
	serial := t.lastSnapshotTransferID
	t.outboundSnapshots[serial] = transfer
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.outboundSnapshots, serial)
	}()
	target := dialTarget{nodeID: string(id), addr: t.resolveAddress(id, addr), snapshotTransferID: serial}
	return transfer.failureCause(t.raftTransport.InstallSnapshot(id, target.encode(), req, resp, data))
}

// resolveAddress returns the latest known address of the node, or addr if no address is known. If
// the node has moved, resolveAddress closes the connections to the old address.
func (t *Transport) resolveAddress(id raft.ServerID, addr raft.ServerAddress) string {
	newest := t.cfg.LookupAddress(string(id))
	if newest == "" {
		return string(addr)
	}
	t.mu.Lock()
	moved := t.lastAddressByNode[string(id)] != "" && t.lastAddressByNode[string(id)] != newest
	t.lastAddressByNode[string(id)] = newest
	var old []closer
	for c := range t.conns {
		if conn, ok := c.(*outboundConn); ok && moved && conn.to.nodeID == string(id) && conn.to.addr != newest {
			old = append(old, c)
		}
	}
	t.mu.Unlock()
	for _, c := range old {
		_ = c.Close()
	}
	return newest
}

func (t *Transport) encodeTarget(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return dialTarget{nodeID: string(id), addr: t.resolveAddress(id, addr)}.encode()
}

// retryOnStaleConn sends a request, and retries it if the connection turns out to be closed. The
// request must be idempotent.
//
// When a peer restarts, the pooled connections to it are dead. Without a retry, a vote request sent
// over a dead connection would fail, and the candidate would lose the peer's vote.
func (t *Transport) retryOnStaleConn(request func() error) error {
	var err error
	for range maxIdleConns + 1 {
		if err = request(); !isConnClosed(err) || t.outboundCtx.Err() != nil {
			return err
		}
	}
	return err
}

// isConnClosed reports whether err means that the connection was closed or has failed.
func isConnClosed(err error) bool {
	return slices.ContainsFunc(connClosedErrors, func(g error) bool { return errors.Is(err, g) })
}

var connClosedErrors = []error{
	io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed,
	syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH,
}
