package cluster

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/peers"
)

// callLeader sends an RPC to the leader. If this node is the leader, it calls the handler directly.
// While no leader is reachable, callLeader retries for up to the given duration.
//
// The RPC's handler must return job.ErrNotLeader when it runs on a follower, because that error
// makes callLeader retry.
func (n *Node) callLeader(ctx context.Context, wait time.Duration, method string, body []byte) (b []byte, err error) {
	err = n.retryWithLeader(ctx, wait, func(leader string) error {
		switch {
		case leader == n.cfg.ID:
			b, err = n.Handlers()[method](ctx, n.cfg.ID, body)
		case n.cfg.Peers == nil:
			b, err = nil, n.lifecycle.closedOrNotLeaderError()
		default:
			b, err = n.cfg.Peers.Call(ctx, leader, method, body)
		}
		return err
	})
	return b, err
}

// localVisibilityTimeout limits how long awaitChangeVisibleLocally waits.
const localVisibilityTimeout = time.Second

// awaitChangeVisibleLocally waits until a change made by the leader has reached this node, so that
// the client can read its own write. It polls the "known" function, which reports whether the
// change has arrived. A timeout is not an error, because the leader has already made the change.
func (n *Node) awaitChangeVisibleLocally(ctx context.Context, known func(r *raft.Raft) bool) {
	r := n.raft.Load()
	if r == nil {
		return
	}
	limit := time.NewTimer(localVisibilityTimeout)
	defer limit.Stop()
	for !known(r) {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-limit.C:
			return
		case <-ctx.Done():
			return
		case <-n.lifecycle.failureCtx.Done():
			return
		case <-n.lifecycle.done:
			return
		}
	}
}

// callLeaderJSON is like callLeader, but encodes the request and decodes the response as JSON. It
// retries for up to Config.LeaderWaitTimeout.
func callLeaderJSON[A any](ctx context.Context, n *Node, method string, q any) (a A, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	b, err := n.callLeader(ctx, n.cfg.LeaderWaitTimeout, method, body)
	if err != nil {
		return a, err
	}
	err = json.Unmarshal(b, &a)
	return a, err
}

// Handlers returns this node's RPC handlers by method name. They may be called as soon as New has
// returned, but most of them return job.ErrNotLeader until Run has started Raft.
func (n *Node) Handlers() map[string]Handler {
	all := map[string]Handler{methodTime: peers.JSONHandler(n.serveTime)}
	maps.Copy(all, n.membership.Handlers())
	maps.Copy(all, n.proposeHandlers())
	maps.Copy(all, n.readIndexBatcher.rpcHandlers())
	maps.Copy(all, n.commitNotifier.commitHandlers())
	maps.Copy(all, n.restorer.restoreHandlers())
	maps.Copy(all, n.stateHashHandlers())
	maps.Copy(all, n.termHistoryHandlers())
	maps.Copy(all, n.divergenceDetector.handlers())
	return all
}
