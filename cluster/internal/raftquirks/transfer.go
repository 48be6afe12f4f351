package raftquirks

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// If the target of a leadership transfer lacks entries, Raft queues a request for the target's replication
// goroutine. The queue holds one request, which stays there if the transfer times out. The next transfer then
// blocks until replication resumes, and Raft rejects all proposals in the meantime. If the node steps down
// first, that transfer never ends, and Raft rejects the proposals of all later terms too.
//
// A transfer therefore starts only after the target has acknowledged the whole log.

// catchUpPollInterval is how often a transfer checks whether its target has caught up.
const catchUpPollInterval = time.Millisecond

var errTargetBehind = errors.New("the target has not caught up with the leader's log")

// TransferGuard keeps a leadership transfer from blocking behind replication. All proposals, transfers and
// replication responses of a node must pass through it. The zero value is ready for concurrent use.
type TransferGuard struct {
	activeTransfers atomic.Int32

	mu        sync.Mutex
	latestAck map[raft.ServerID]acknowledgment
}

// acknowledgment means that a follower has the log up to index, as the leader of term has sent it.
type acknowledgment struct{ term, index uint64 }

// RecordResponse records a follower's response to a request other than a heartbeat. The transport must call it
// just before Raft receives the response.
func (g *TransferGuard) RecordResponse(from raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !resp.Success {
		delete(g.latestAck, from)
		return
	}

	if g.latestAck == nil {
		g.latestAck = make(map[raft.ServerID]acknowledgment)
	}
	g.latestAck[from] = acknowledgment{term: req.Term, index: AcknowledgedIndex(req)}
}

func (g *TransferGuard) hasWholeLog(r *raft.Raft, id raft.ServerID) bool {
	whole := acknowledgment{term: r.CurrentTerm(), index: r.LastIndex()}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.latestAck[id] == whole
}

// Apply is like [raft.Raft.ApplyLog]. It also fails with raft.ErrLeadershipTransferInProgress while the target of a
// transfer is catching up, because the target of a busy leader would otherwise never have the whole log.
func (g *TransferGuard) Apply(r *raft.Raft, entry raft.Log) raft.ApplyFuture {
	if g.activeTransfers.Load() > 0 {
		return rejectedProposal{}
	}
	return r.ApplyLog(entry, 0)
}

// Transfer is like [raft.Raft.LeadershipTransferToServer], but it first waits up to one election timeout for the
// target to catch up. If ctx is done first, Transfer returns its cause, and the transfer may still take effect.
func (g *TransferGuard) Transfer(ctx context.Context, r *raft.Raft, id raft.ServerID, addr raft.ServerAddress) error {
	g.activeTransfers.Add(1)
	defer g.activeTransfers.Add(-1)

	catchUpCtx, cancel := context.WithTimeoutCause(ctx, r.ReloadableConfig().ElectionTimeout, errTargetBehind)
	defer cancel()
	isWaitOver := func() bool { return r.State() != raft.Leader || g.hasWholeLog(r, id) }
	if !ctxutil.Poll(catchUpCtx, catchUpPollInterval, isWaitOver) {
		return context.Cause(catchUpCtx)
	}

	done := make(chan error, 1)
	future := r.LeadershipTransferToServer(id, addr)
	// future.Error returns at the latest when Raft shuts down, so this goroutine does not leak.
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// rejectedProposal is the raft.ApplyFuture of a proposal during a transfer.
type rejectedProposal struct{}

func (rejectedProposal) Error() error  { return raft.ErrLeadershipTransferInProgress }
func (rejectedProposal) Index() uint64 { return 0 }
func (rejectedProposal) Response() any { return nil }
