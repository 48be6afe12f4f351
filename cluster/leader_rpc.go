package cluster

import (
	"context"
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/internal/proposer"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// localVisibilityTimeout limits how long awaitChangeVisibleLocally waits.
const localVisibilityTimeout = time.Second

// awaitChangeVisibleLocally waits until a change made by the leader has reached this node, so that
// the client can read its own write. It polls the "known" function, which reports whether the
// change has arrived. A timeout is not an error, because the leader has already made the change.
func (n *Node) awaitChangeVisibleLocally(ctx context.Context, known func() bool) {
	ctx, cancel := context.WithTimeout(ctx, localVisibilityTimeout)
	defer cancel()
	ctxutil.Poll(ctx, 10*time.Millisecond, func() bool { return known() || n.lifecycle.isClosed() })
}

// callLeaderJSON sends an RPC to the leader. If this node is the leader, it calls the handler directly.
// It retries for up to Config.LeaderWaitTimeout while no leader is reachable, or the handler returns
// job.ErrNotLeader.
func callLeaderJSON[A any](ctx context.Context, n *Node, method string, request any) (reply A, err error) {
	err = n.retryWithLeader(ctx, n.cfg.LeaderWaitTimeout, func(leader string) error {
		reply, err = peers.CallJSON[A](ctx, anyNode{n}, leader, method, request)
		return err
	})
	return reply, err
}

// Handlers returns this node's RPC handlers by method name. They may be called as soon as New has
// returned, but most of them return job.ErrNotLeader until Run has started Raft.
func (n *Node) Handlers() map[string]Handler {
	handlers := map[string]Handler{
		proposer.MethodPropose: n.commitNotifier.withPiggybackedCommit(n.handleForwardedCalls),
		methodNotifyCommit:     n.commitNotifier.handleCommit,
		methodTime:             peers.JSONHandler(n.serveTime),
		methodReadIndex:        peers.JSONHandler(n.readIndexBatcher.handleReadIndex),
		methodGetTerm:          peers.JSONHandler(n.readIndexBatcher.handleGetTerm),
		methodGetTermHistory:   peers.JSONHandler(n.serveTermHistory),
		methodGetStateHash:     peers.JSONHandler(n.serveStateHash),
		methodRestore:          peers.JSONHandler(n.restorer.handleRestore),
		methodReadBackup:       n.restorer.handleReadBackup,
	}
	maps.Copy(handlers, n.membership.Handlers())
	maps.Copy(handlers, n.divergenceDetector.handlers())
	return handlers
}

// anyNode is a Peers that also reaches this node, by calling the handler directly.
type anyNode struct{ *Node }

// Call implements Peers.
func (n anyNode) Call(ctx context.Context, id, method string, body []byte) ([]byte, error) {
	switch {
	case id == n.cfg.ID:
		return n.Handlers()[method](ctx, id, body)
	case n.cfg.Peers == nil:
		return nil, n.lifecycle.closedOrNotLeaderError()
	}
	return n.cfg.Peers.Call(ctx, id, method, body)
}

// nodeReply is one node's response to callEach.
type nodeReply[A any] struct {
	id    string
	value A
	err   error
}

// callEach sends an RPC to the nodes concurrently, and yields their responses as they arrive. The
// nodes may include this one. Leaving the loop cancels the remaining calls.
func callEach[A any](
	ctx context.Context, n *Node, timeout time.Duration, ids []string, method string, request any,
) iter.Seq[nodeReply[A]] {
	return func(yield func(nodeReply[A]) bool) {
		var calls sync.WaitGroup
		defer calls.Wait()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()

		replies := make(chan nodeReply[A], len(ids))
		for _, id := range ids {
			calls.Go(func() {
				value, err := peers.CallJSON[A](ctx, anyNode{n}, id, method, request)
				replies <- nodeReply[A]{id, value, err}
			})
		}

		for range ids {
			if !yield(<-replies) {
				return
			}
		}
	}
}
