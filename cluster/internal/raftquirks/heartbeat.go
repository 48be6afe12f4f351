package raftquirks

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft has a fast path that handles heartbeats on the transport's goroutines, so that a slow disk
// does not cause elections. The fast path can change the node's term and state without
// synchronizing with Raft's main goroutine. This is unsafe
// (https://github.com/hashicorp/raft/issues/695). The code in this file therefore uses the fast
// path only for heartbeats that cannot change the term. See docs/decisions/0031-term-history.md.

// fastPathRetryInterval is how often queueHeartbeat retries the fast path while it is waiting for
// Raft's main goroutine to accept the heartbeat.
const fastPathRetryInterval = 10 * time.Millisecond

// IsHeartbeat reports whether req is a heartbeat, which refers to no log entry.
func IsHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}

// HeartbeatGuard keeps the Raft term from changing while a heartbeat is being handled on the fast path.
// Raft writes a new term to its stable store before it uses the term. The guard wraps the stable
// store and blocks this write until the heartbeat has been handled.
type HeartbeatGuard struct {
	raft.StableStore
	cfg      HeartbeatGuardConfig
	term     atomic.Uint64 // the highest term that Raft has started to store
	fastPath chan struct{} // a semaphore that is held while a heartbeat is being handled on the fast path
}

// HeartbeatGuardConfig connects a [HeartbeatGuard] to a Raft instance.
type HeartbeatGuardConfig struct {
	// Raft returns the instance, or nil before it has started.
	Raft func() *raft.Raft
	// Consumer is the channel from which Raft's main goroutine receives requests.
	Consumer chan<- raft.RPC
	// Stopped is closed when Raft no longer receives from Consumer.
	Stopped <-chan struct{}
}

// NewHeartbeatGuard returns a guard, which must be passed to raft.NewRaft in place of store.
func NewHeartbeatGuard(store raft.StableStore, cfg HeartbeatGuardConfig) *HeartbeatGuard {
	return &HeartbeatGuard{StableStore: store, cfg: cfg, fastPath: make(chan struct{}, 1)}
}

// SetUint64 implements raft.StableStore. Before it stores a higher term, it waits for any heartbeat
// on the fast path to finish. Only Raft's main goroutine raises the term.
//
// Other writes do not wait, because a heartbeat on the fast path may itself store the current term
// again. That heartbeat holds the fastPath semaphore, so waiting for the semaphore would deadlock.
func (g *HeartbeatGuard) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, KeyCurrentTerm) && value > g.term.Load() {
		// Taking the semaphore waits for a heartbeat that is in progress. Later heartbeats see the new
		// value of g.term and stay off the fast path until Raft has adopted that term.
		g.fastPath <- struct{}{}
		g.term.Store(value)
		<-g.fastPath
	}
	return g.StableStore.SetUint64(key, value)
}

// WrapHandler wraps the fast-path handler that Raft passes to SetHeartbeatHandler. The result calls
// that handler only for heartbeats that cannot change the term. It sends other heartbeats to Raft's
// main goroutine, like any other request.
func (g *HeartbeatGuard) WrapHandler(handle func(raft.RPC)) func(raft.RPC) {
	return func(rpc raft.RPC) {
		if !g.tryFastPath(rpc, handle) {
			go g.queueHeartbeat(rpc, handle) // goroutines don't pile up: the sender awaits each response
		}
	}
}

// tryFastPath passes a heartbeat directly to the given handler, and reports whether it did so. This
// is safe in only two cases:
//   - The heartbeat is from an older term, so Raft will reject it.
//   - This node is already a follower in the heartbeat's term, and it has not started to store a
//     newer term.
func (g *HeartbeatGuard) tryFastPath(rpc raft.RPC, handle func(raft.RPC)) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	r := g.cfg.Raft()
	if !ok || r == nil {
		return false
	}

	g.fastPath <- struct{}{}
	defer func() { <-g.fastPath }()

	term := r.CurrentTerm()
	settledFollower := term == g.term.Load() && r.State() == raft.Follower
	safe := req.Term < term || (req.Term == term && settledFollower)
	if safe {
		handle(rpc)
	}
	return safe
}

// queueHeartbeat passes a heartbeat to Raft's main goroutine. While that goroutine is busy,
// queueHeartbeat periodically tries again to handle the heartbeat directly, on the fast path.
//
// This matters during a long request, such as a snapshot installation. The fast path is safe only
// if the node already knows the heartbeat's term, and the node may learn that term from the long
// request. The heartbeat can then be handled before the request finishes.
func (g *HeartbeatGuard) queueHeartbeat(rpc raft.RPC, handle func(raft.RPC)) {
	retry := time.NewTicker(fastPathRetryInterval)
	defer retry.Stop()
	for {
		select {
		case g.cfg.Consumer <- rpc:
			return
		case <-g.cfg.Stopped:
			rpc.Respond(nil, raft.ErrRaftShutdown)
			return
		case <-retry.C:
			if g.tryFastPath(rpc, handle) {
				return
			}
		}
	}
}
