package raftquirks

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// RunElectionTimer makes a follower start an election as soon as the leader has been silent for
// timeout. Raft checks only every one to two timeouts, so it would need up to three. Detecting a
// failure promptly lets the timeout be long enough to ride out an overload.
//
// setHeartbeatTimeout must reload r's configuration. RunElectionTimer blocks until ctx is cancelled.
func RunElectionTimer(ctx context.Context, r *raft.Raft, timeout time.Duration, setHeartbeatTimeout func(time.Duration)) {
	wait := timeout
	for ctxutil.Sleep(ctx, wait) {
		wait = timeout - time.Since(r.LastContact())
		if wait > 0 {
			continue
		}

		wait = timeout
		if r.State() == raft.Follower {
			// Raft checks immediately whenever its heartbeat timeout is lowered.
			setHeartbeatTimeout(timeout)
			setHeartbeatTimeout(MinHeartbeatTimeout(timeout))
		}
	}
}

// MinHeartbeatTimeout returns the lowest value that [RunElectionTimer] sets. Raft rejects that value
// if LeaderLeaseTimeout is longer.
func MinHeartbeatTimeout(timeout time.Duration) time.Duration { return timeout - time.Nanosecond }

// PreVoteDelay returns how long a candidate waits before it requests pre-votes for a term. The fixed
// part is the longest interval between heartbeats. It lets the other followers time out too, because
// they reject the request until then. The pseudorandom part prevents split votes.
func PreVoteDelay(timeout time.Duration, nodeID string, term uint64) time.Duration {
	hash := sha256.Sum256(fmt.Append(nil, nodeID, term))
	jitter := timeout / 2 * time.Duration(hash[0]) / 256
	return timeout/5 + jitter
}

// ElectSelf makes a node start an election immediately. It sends the request that Raft uses for
// leadership transfers over the node's own transport, which must be connected to itself.
func ElectSelf(id raft.ServerID, t raft.Transport) error {
	req := &raft.TimeoutNowRequest{RPCHeader: header(id, t.LocalAddr())}
	return t.TimeoutNow(id, t.LocalAddr(), req, new(raft.TimeoutNowResponse))
}
