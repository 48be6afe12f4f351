package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
)

// runElectionTimer makes a follower start an election as soon as the leader has been silent for the
// election timeout.
func (n *Node) runElectionTimer(ctx context.Context, r *raft.Raft) {
	if n.cfg.Transport == nil {
		return
	}
	raftquirks.RunElectionTimer(ctx, r, n.cfg.ElectionTimeout, func(timeout time.Duration) {
		n.reconfigureRaft(r, func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = timeout })
	})
}

// electionTimeoutWriteFactor sets the minimum election timeout, as a multiple of the time for one
// write to Raft's stable store.
//
// An election takes up to six writes in sequence: three for the candidate to store its term and
// vote, and then three on each voter. The other four are a safety margin against split votes.
const electionTimeoutWriteFactor = 10

// electionTimeoutTuner extends the time that a candidate waits for votes when the disk is slow. With a
// fixed timeout, every election on such a disk would expire before its votes are stored. The
// heartbeat timeout, which detects a failed leader, is not changed.
type electionTimeoutTuner struct {
	node *Node

	mu sync.Mutex
	// The timeout is based on the fastest of the recent writes, so a single stall does not affect it.
	recentWriteDurations  [3]time.Duration
	slowDiskWarningLogged bool
}

// observeStableWrite records the duration of a write to the stable store and adjusts the timeout.
func (e *electionTimeoutTuner) observeStableWrite(took time.Duration) {
	n := e.node
	e.mu.Lock()
	defer e.mu.Unlock()

	e.recentWriteDurations = [3]time.Duration{took, e.recentWriteDurations[0], e.recentWriteDurations[1]}
	r := n.raft.Load()
	if r == nil || n.cfg.Transport == nil {
		return
	}

	fastestWrite := slices.Min(e.recentWriteDurations[:])
	timeout := max(n.cfg.ElectionTimeout, electionTimeoutWriteFactor*fastestWrite)
	slow := timeout > n.cfg.ElectionTimeout
	if slow && !e.slowDiskWarningLogged {
		n.log.Warn("the disk is too slow for --election-timeout, so this node waits longer for votes; if elections still fail, increase --election-timeout on all nodes or use a faster disk",
			slog.Duration("vote_write", fastestWrite), slog.Duration("configured", n.cfg.ElectionTimeout),
			slog.Duration("suggested", timeout.Round(time.Millisecond)))
	}
	e.slowDiskWarningLogged = slow

	n.reconfigureRaft(r, func(c *raft.ReloadableConfig) { c.ElectionTimeout = timeout })
}
