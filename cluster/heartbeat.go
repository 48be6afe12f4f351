package cluster

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/logstore"
)

// Raft has a fast path that handles heartbeats on the transport's goroutines, so that a slow disk
// does not cause elections. The fast path can change the node's term and state without
// synchronizing with Raft's main goroutine. This is unsafe
// (https://github.com/hashicorp/raft/issues/695). The code in this file therefore uses the fast
// path only for heartbeats that cannot change the term. See docs/decisions/0031-term-history.md.

// fastPathRetryInterval is how often queueHeartbeat retries the fast path while it is waiting for
// Raft's main goroutine to accept the heartbeat.
const fastPathRetryInterval = 10 * time.Millisecond

// heartbeatTermLock keeps the Raft term from changing while a heartbeat is being handled on the fast path.
// Raft writes a new term to its stable store before it uses the term. heartbeatTermLock wraps the stable
// store and blocks this write until the heartbeat has been handled.
type heartbeatTermLock struct {
	raft.StableStore
	term     atomic.Uint64 // the highest term that Raft has started to store
	fastPath chan struct{} // a semaphore that is held while a heartbeat is being handled on the fast path
}

func newHeartbeatTermLock(store raft.StableStore) *heartbeatTermLock {
	return &heartbeatTermLock{StableStore: store, fastPath: make(chan struct{}, 1)}
}

// SetUint64 implements raft.StableStore. Before it stores a higher term, it waits for any heartbeat
// on the fast path to finish. Only Raft's main goroutine raises the term.
//
// Other writes do not wait, because a heartbeat on the fast path may itself store the current term
// again. That heartbeat holds the fastPath semaphore, so waiting for the semaphore would deadlock.
func (t *heartbeatTermLock) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, logstore.KeyCurrentTerm) && value > t.term.Load() {
		t.fastPath <- struct{}{}
		t.term.Store(value)
		<-t.fastPath
	}
	return t.StableStore.SetUint64(key, value)
}

// SetHeartbeatHandler implements raft.Transport. Raft passes its fast-path handler for heartbeats.
// This transport calls that handler only for heartbeats that cannot change the term. It sends other
// heartbeats to Raft's main goroutine, like any other request.
func (g *guardedTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	g.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !g.tryFastPath(rpc, handle) {
			go g.queueHeartbeat(rpc, handle) // goroutines don't pile up: the sender awaits each response
		}
	})
}

// tryFastPath passes a heartbeat directly to the given handler, and reports whether it did so. This
// is safe in only two cases:
//   - The heartbeat is from an older term, so Raft will reject it.
//   - This node is already a follower in the heartbeat's term, and it has not started to store a
//     newer term.
func (g *guardedTransport) tryFastPath(rpc raft.RPC, handle func(raft.RPC)) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	r := g.node.raft.Load()
	if !ok || r == nil {
		return false
	}
	g.termLock.fastPath <- struct{}{}
	defer func() { <-g.termLock.fastPath }()
	term := r.CurrentTerm()
	settledFollower := term == g.termLock.term.Load() && r.State() == raft.Follower
	safe := req.Term < term || req.Term == term && settledFollower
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
func (g *guardedTransport) queueHeartbeat(rpc raft.RPC, handle func(raft.RPC)) {
	retry := time.NewTicker(fastPathRetryInterval)
	defer retry.Stop()
	for {
		select {
		case g.acceptedRPCs <- rpc:
			return
		case <-g.stopped:
			rpc.Respond(nil, raft.ErrRaftShutdown)
			return
		case <-retry.C:
			if g.tryFastPath(rpc, handle) {
				return
			}
		}
	}
}
