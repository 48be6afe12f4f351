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

// Config describes how raft reaches the other nodes.
type Config struct {
	// Listener has the connections that other nodes make for raft; its Addr is where
	// they reach this one. Required.
	Listener net.Listener
	// Dial connects to a node, which is to be at addr. Required.
	Dial func(ctx context.Context, node, addr string) (net.Conn, error)
	// LookupAddress returns the newest known address of a node. "" means that there is none,
	// and that the one in the cluster's configuration is tried. Nil means always that.
	LookupAddress func(node string) string

	// RPCTimeout is how long a request may take, except for sending a database, which may
	// take as long as it makes progress; zero means 10s. It must be longer than a slow
	// disk takes for the entries of one request.
	RPCTimeout time.Duration
	// DialTimeout is how long making a connection may take; zero means 2s. A node
	// behind a network that was cut is found again that soon.
	DialTimeout time.Duration
	// SnapshotReceiveStallTimeout is how long no byte may come of a database that is received; zero
	// means 5s. Meanwhile this node can't vote.
	SnapshotReceiveStallTimeout time.Duration
	// SnapshotSendStallTimeout is how long no byte may go of a database that is sent; zero means 15s.
	SnapshotSendStallTimeout time.Duration

	// Log gets what the transport has to tell; nil means nowhere.
	Log *slog.Logger
}

// maxIdleConns is how many idle connections to one node are kept.
const maxIdleConns = 3

// Transport is raft.NetworkTransport over connections that somebody else makes. Nodes
// are addressed by id, so that they are found at their newest address. Sending a
// database has a connection of its own, on which nothing may stand still: raft has no
// limit on receiving one, and a node that waits for the rest of it takes no part in
// elections.
//
// It accepts connections from New on, until Close.
type Transport struct {
	cfg           Config
	log           *slog.Logger
	raftTransport *raft.NetworkTransport
	ctx           context.Context //nolint:containedctx // the transport's own: ends with Close
	cancel        context.CancelFunc

	outboundCtx    context.Context //nolint:containedctx // of what this node asks of others: ends with Interrupt
	cancelOutbound context.CancelFunc

	mu                     sync.Mutex
	conns                  map[closer]struct{} // everything that is open
	lastAddressByNode      map[string]string
	outboundSnapshots      map[uint64]*snapshotTransfer // by transfer ID
	connByInboundSnapshot  map[*snapshotTransfer]closer // with the connections
	lastSnapshotTransferID uint64
	heartbeatWaiters       map[string]chan struct{} // closed when the next heartbeat has reached the node
}

type closer interface{ Close() error }

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New makes a transport. It is to be closed, which raft does when it shuts
// down.
func New(cfg Config) *Transport {
	cfg.RPCTimeout = cmp.Or(cfg.RPCTimeout, 10*time.Second)
	cfg.DialTimeout = cmp.Or(cfg.DialTimeout, 2*time.Second)
	cfg.SnapshotReceiveStallTimeout = cmp.Or(cfg.SnapshotReceiveStallTimeout, 5*time.Second)
	cfg.SnapshotSendStallTimeout = cmp.Or(cfg.SnapshotSendStallTimeout, 15*time.Second)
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
		Stream: streamLayer{t}, MaxPool: maxIdleConns, Timeout: cfg.RPCTimeout,
		Logger: raftlog.New(cfg.Log, "raft-net"),
	})
	return t
}

// Close ends all connections and the listener. It may be called more than once.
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

// AbortOutboundAndSnapshots ends what raft would wait for before it can stop, now and from now on:
// databases on their way, and whatever this node asks of others. What others ask of it
// it goes on to answer.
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
		go func() { _ = c.Close() }() // the farewell to one that is gone may take a moment
	}
}

// SnapshotProgress returns how much has come of the database that this node receives, and its
// size; both are zero when it receives none. It stays until the database is also installed.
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

// EncodePeer implements raft.Transport: the address by which a leader makes itself
// known.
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

// AppendEntries implements raft.Transport. Entries for a node that can't be reached
// wait until a heartbeat gets through to it: raft would try again only after a pause
// that grows to ten seconds, and leave a node alone for that long that is back.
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

// isHeartbeat is how raft itself tells.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}

// heartbeatWaitTimeout is how long entries wait at most. So long raft may go on with a node that
// has been removed meanwhile.
const heartbeatWaitTimeout = 30 * time.Second

// retryAfterHeartbeat repeats a request when the node could not be reached and then a heartbeat has
// reached it.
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

// notifyHeartbeat lets requests that wait for a node try again.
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

// InstallSnapshot implements raft.Transport: it sends the database.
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
	target := destination{nodeID: string(id), addr: t.resolveAddress(id, addr), snapshotTransferID: serial}
	return transfer.failureCause(t.raftTransport.InstallSnapshot(id, target.encode(), req, resp, data))
}

// resolveAddress returns where a node is: at its newest known address, or at the one that the
// caller knows. When a node has moved, connections to where it was are of no use.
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
	return destination{nodeID: string(id), addr: t.resolveAddress(id, addr)}.encode()
}

// retryOnStaleConn repeats a request that failed because its connection was closed: it was kept
// from before, and the other node has been started again since. An election would
// otherwise lose a vote for it. Only for requests that may come twice.
func (t *Transport) retryOnStaleConn(request func() error) error {
	var err error
	for range maxIdleConns + 1 {
		if err = request(); !isConnClosed(err) || t.outboundCtx.Err() != nil {
			return err
		}
	}
	return err
}

// isConnClosed reports whether an error means that a connection is no more: it was closed, or
// the other machine doesn't confirm what is sent to it.
func isConnClosed(err error) bool {
	return slices.ContainsFunc(connClosedErrors, func(g error) bool { return errors.Is(err, g) })
}

var connClosedErrors = []error{
	io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed,
	syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH,
}
