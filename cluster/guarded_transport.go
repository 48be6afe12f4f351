package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/obs"
)

// guardedTransport wraps the Raft transport with safety checks. It enforces the vote floor (see
// vote_floor.go), which restricts voting after this node has lost its database. It also detects
// when the leader's log contradicts this node's database.
type guardedTransport struct {
	raft.Transport
	node         *Node
	acceptedRPCs chan raft.RPC // read by Raft; unbuffered, so that a checked request does not wait in a queue
	injectedRPCs chan raft.RPC // written by injectRPC; capacity 1, because a new request replaces the queued one
	stopped      chan struct{} // closed when run returns
	termGuard    *termGuard
	// leaderLogCheckActive rate-limits checkLeaderLogHasMarker. It is set while that check runs and
	// briefly afterwards.
	leaderLogCheckActive atomic.Bool
}

func newGuardedTransport(n *Node) *guardedTransport {
	return &guardedTransport{
		Transport: n.cfg.Transport, node: n, acceptedRPCs: make(chan raft.RPC), injectedRPCs: make(chan raft.RPC, 1),
		stopped: make(chan struct{}), termGuard: newTermGuard(n.logStore),
	}
}

var (
	_ raft.WithPreVote = (*guardedTransport)(nil)
	_ raft.WithClose   = (*guardedTransport)(nil)
)

// run checks incoming requests and passes them to Raft until ctx is cancelled.
func (g *guardedTransport) run(ctx context.Context) {
	defer close(g.stopped)
	from := g.Transport.Consumer()
	for {
		var rpc raft.RPC
		select {
		case <-ctx.Done():
			return
		case rpc = <-from:
		case rpc = <-g.injectedRPCs:
		}
		if g.rejectUnsafeRPC(rpc) {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case g.acceptedRPCs <- rpc:
		}
	}
}

// injectRPC passes a request to Raft and discards the response. It replaces any injected request
// that is still queued. It must not be called concurrently.
func (g *guardedTransport) injectRPC(command any) {
	select {
	case <-g.injectedRPCs:
	default:
	}
	g.injectedRPCs <- raft.RPC{Command: command, RespChan: make(chan raft.RPCResponse, 1)}
}

// Consumer implements raft.Transport.
func (g *guardedTransport) Consumer() <-chan raft.RPC { return g.acceptedRPCs }

// rejectUnsafeRPC responds to a request that must not reach Raft, and reports whether it did so.
func (g *guardedTransport) rejectUnsafeRPC(rpc raft.RPC) bool {
	switch req := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		if g.candidateBelowVoteFloor(req.RPCHeader, logstore.Position{Term: req.LastLogTerm, Index: req.LastLogIndex}) {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: g.rpcHeader(), Term: g.currentTerm()}, nil)
			return true
		}
	case *raft.RequestPreVoteRequest:
		if g.candidateBelowVoteFloor(req.RPCHeader, logstore.Position{Term: req.LastLogTerm, Index: req.LastLogIndex}) {
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: g.rpcHeader(), Term: g.currentTerm()}, nil)
			return true
		}
	case *raft.TimeoutNowRequest:
		if !g.node.tryLiftVoteFloor() {
			rpc.Respond(nil, errBelowVoteFloor)
			return true
		}
	case *raft.AppendEntriesRequest:
		if slices.ContainsFunc(req.Entries, logstore.IsTermOnly) {
			rpc.Respond(nil, errors.New("the request contains a log entry without its data"))
			return true
		}
		if err := g.node.checkForFork(req.ID, req.Term, req.Leader); err != nil { //nolint:staticcheck // the deprecated Leader field carries the term history
			rpc.Respond(nil, err)
			return true
		}
		if p := g.node.snapshotStore.MarkerPosition(); req.Term >= g.currentTerm() && conflictsWithMarker(req, p) {
			rpc.Respond(nil, errForkedLog)
			g.node.stopOnLogConflict(p)
			return true
		}
		if n := len(req.Entries); n > 0 {
			g.checkLeaderLogHasMarker(req.ID, req.Term, req.Entries[n-1].Index)
		}
	case *raft.InstallSnapshotRequest:
		if err := g.node.checkForFork(req.ID, req.Term, req.Leader); err != nil {
			rpc.Respond(nil, err)
			return true
		}
		if last := g.lastIndex(); req.Term >= g.currentTerm() && req.LastLogIndex < last {
			// The leader's snapshot ends before this node's last entry, which means that the leader
			// lacks some of this node's entries. Reject the snapshot and resynchronize.
			//
			// If Raft installed the snapshot, it would clear the log but keep its old last index.
			// It would then reject every new entry, and the leader would resend the snapshot
			// forever.
			rpc.Respond(nil, errForkedLog)
			g.node.stopAndResyncOnRestart(logstore.Position{Index: last})
			return true
		}
		g.checkLeaderLogHasMarker(req.ID, req.Term, req.LastLogIndex)
	}
	return false
}

// lastIndex returns Raft's last index, which takes the latest snapshot into account. The log's own
// last index cannot be used instead, because the log is empty after a restore.
func (g *guardedTransport) lastIndex() uint64 {
	if r := g.node.raft.Load(); r != nil {
		return r.LastIndex()
	}
	return max(g.node.logStore.LastPosition().Index, g.node.snapshotStore.MarkerIndex())
}

// checkLeaderLogHasMarker verifies in the background that the leader has the last entry of this
// node's snapshot, which the snapshot marker identifies. That entry is committed, so every leader
// must have it. If the leader lacks the entry, this node stops.
//
// The term and index come from a request that the leader sent. The check runs only if that
// request's data ends before the marker. It also runs if the leader's term equals the marker's
// term, because nodes that were rolled back can elect a second leader for the same term.
func (g *guardedTransport) checkLeaderLogHasMarker(leader []byte, term, index uint64) {
	p := g.node.snapshotStore.MarkerPosition()
	if index >= p.Index || term < p.Term || g.node.cfg.Peers == nil || !g.leaderLogCheckActive.CompareAndSwap(false, true) {
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(g.node.runCtx(), readIndexRoundTimeout)
		defer cancel()
		remote, last, at, err := g.node.readIndexBatcher.fetchPeerEntryTerm(ctx, string(leader), p.Index)
		if err == nil && remote == term && (last < p.Index || at > 0 && at != p.Term) && g.node.snapshotStore.MarkerPosition() == p {
			g.node.stopOnLogConflict(p)
		}
		time.AfterFunc(readIndexRoundTimeout, func() { g.leaderLogCheckActive.Store(false) })
	}()
}

// candidateBelowVoteFloor reports whether the candidate's log ends before this node's vote floor.
func (g *guardedTransport) candidateBelowVoteFloor(from raft.RPCHeader, candidate logstore.Position) bool {
	if g.node.tryLiftVoteFloor() {
		return false
	}
	floor := g.node.voteFloor.Load()
	if floor == nil || !candidate.Before(*floor) {
		return false
	}
	g.node.log.Warn("denied a vote to a candidate because its log is behind the log that this node had before losing its database",
		obs.PeerNode(string(from.ID)), obs.Term(candidate.Term), obs.LogIndex(candidate.Index))
	return true
}

func (g *guardedTransport) rpcHeader() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.node.cfg.ID),
		Addr: g.EncodePeer(raft.ServerID(g.node.cfg.ID), g.LocalAddr()),
	}
}

func (g *guardedTransport) currentTerm() uint64 {
	if r := g.node.raft.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

var errBelowVoteFloor = errors.New("this node lost its database and is waiting for a snapshot from the leader")

// RequestVote implements raft.Transport.
func (g *guardedTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !g.node.tryLiftVoteFloor() {
		return errBelowVoteFloor
	}
	return g.Transport.RequestVote(id, target, req, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (g *guardedTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !g.node.tryLiftVoteFloor() {
		return errBelowVoteFloor
	}
	t, ok := g.Transport.(raft.WithPreVote)
	if !ok {
		return fmt.Errorf("%T does not support pre-vote", g.Transport)
	}
	return t.RequestPreVote(id, target, req, resp)
}

// Close implements raft.WithClose.
func (g *guardedTransport) Close() error {
	if t, ok := g.Transport.(raft.WithClose); ok {
		return t.Close()
	}
	return nil
}

// conflictsWithMarker reports whether the request shows that the leader has a different term at
// index p.Index, where this node's snapshot ends. This happens if this node restored a backup as
// the leader, but lost leadership before another node received the snapshot.
func conflictsWithMarker(req *raft.AppendEntriesRequest, p logstore.Position) bool {
	if p.Index == 0 {
		return false
	}
	if req.PrevLogEntry == p.Index {
		return req.PrevLogTerm != p.Term
	}
	if n := len(req.Entries); n == 0 || req.Entries[0].Index > p.Index || req.Entries[n-1].Index < p.Index {
		return false
	}
	return req.Entries[p.Index-req.Entries[0].Index].Term != p.Term
}

// stopOnLogConflict stops the node because the leader's log lacks the entry at p, where this node's
// snapshot ends. There are two cases:
//   - If p is past the last snapshot that this node installed, the node got the entry through the
//     log. The leader has then lost committed entries, and the node fails with
//     logstore.ErrLostCommits.
//   - Otherwise, the cause is assumed to be a restore that never reached a majority. The node
//     resynchronizes at its next start.
func (n *Node) stopOnLogConflict(p logstore.Position) {
	if installed, err := n.logStore.Uint64OrZero(logstore.KeyInstalledSnapshotIndex); err == nil && p.Index > installed {
		n.lifecycle.fail(logstore.ErrLostCommits)
		return
	}
	n.stopAndResyncOnRestart(p)
}

// stopAndResyncOnRestart stops the node. At its next start, the node discards its state and fetches
// the leader's.
func (n *Node) stopAndResyncOnRestart(p logstore.Position) {
	if err := n.logStore.SetUint64(logstore.KeyDiscardDatabase, 1); err != nil {
		return // a failed write already stops the node
	}
	n.lifecycle.fail(fmt.Errorf("this node's state at log index %d was never committed, because this node restored a backup that did not reach the other nodes; %w", p.Index, ErrRestartToResync))
}

// Raft limits the number of entries in a request, but not their size. An entry can be several
// megabytes, and the follower holds the whole request in memory. Outgoing requests are therefore
// truncated in place. Raft starts its next request after the last entry that was kept.

// truncateAppendRequest drops the entries that do not fit into maxBytes. It keeps at least one.
func truncateAppendRequest(req *raft.AppendEntriesRequest, maxBytes int) {
	size := 0
	for i, l := range req.Entries {
		if size += len(l.Data); size > maxBytes && i > 0 {
			clear(req.Entries[i:])
			req.Entries = req.Entries[:i]
			return
		}
	}
}

// AppendEntries implements raft.Transport. It attaches the term history to every request except
// heartbeats.
//
// Pipelined requests bypass this method, but they do not need the history. Raft starts a pipeline
// only after a call to this method has succeeded, so the follower has already checked the history.
// If either node restarts, the pipeline ends.
func (g *guardedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	truncateAppendRequest(req, g.node.cfg.MaxAppendBytes)
	if req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0 {
		return g.Transport.AppendEntries(id, target, req, resp)
	}
	history, err := g.node.encodedTermHistory()
	if err != nil {
		return err
	}
	withHistory := *req
	withHistory.Leader = history //nolint:staticcheck // the deprecated Leader field carries the term history
	return g.Transport.AppendEntries(id, target, &withHistory, resp)
}

// InstallSnapshot implements raft.Transport. It attaches the term history.
func (g *guardedTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	history, err := g.node.encodedTermHistory()
	if err != nil {
		return err
	}
	withHistory := *req
	withHistory.Leader = history
	return g.Transport.InstallSnapshot(id, target, &withHistory, resp, data)
}

// AppendEntriesPipeline implements raft.Transport.
func (g *guardedTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := g.Transport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return &sizeLimitedPipeline{p, g.node.cfg.MaxAppendBytes}, nil
}

// sizeLimitedPipeline truncates pipelined requests to maxBytes.
type sizeLimitedPipeline struct {
	raft.AppendPipeline
	maxBytes int
}

// AppendEntries implements raft.AppendPipeline.
func (p *sizeLimitedPipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	truncateAppendRequest(req, p.maxBytes)
	return p.AppendPipeline.AppendEntries(req, resp)
}
