package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/membership"
)

// snapshotDemandTimeout is how long a copy of the database waits for a node that needs it, before
// raft is told that there is none.
const snapshotDemandTimeout = 5 * time.Second

var errNoSnapshotDemand = errors.New("no node that can be reached needs a copy of the database")

// awaitSnapshotDemand waits until a node can be reached that the log alone can't help. Raft asks for
// a copy as soon as the log doesn't reach back far enough for a follower, again and
// again, also when that one is down; it doesn't say for whom.
//
// A follower may have installed a copy and ended before it said so. Then the log would
// help it, but raft doesn't know that and sends it nothing else: it stands still. So
// raft gets its copy at the end of the wait, too, when it can't mean a node that is down.
//
// Raft retries immediately if the copy fails. After a failure for lack of disk space, the gate
// therefore waits for the whole limit.
func (n *Node) awaitSnapshotDemand(ctx context.Context) error {
	if n.cfg.Peers == nil {
		return nil
	}
	startIndex, _ := n.cfg.Machine.AppliedPosition()
	limit := time.NewTimer(snapshotDemandTimeout)
	defer limit.Stop()
	for {
		r := n.raft.Load()
		if r == nil || r.State() != raft.Leader {
			return errNoSnapshotDemand
		}
		first, err := n.logStore.FirstIndex()
		if err != nil {
			return err
		}
		if first == 0 {
			first = n.snapshotStore.MarkerIndex() // an install emptied the log
		}
		list := n.membership.PollAll(ctx, r)
		behind := anyFollowerNeedsSnapshot(list, first)
		if behind && n.snapshotStore.DiskShortageMessage() == "" {
			return nil
		}
		select {
		case <-time.After(membership.PollInterval):
		case <-limit.C:
			if behind || anyStuckOrAllAlive(list, startIndex) {
				return nil
			}
			return errNoSnapshotDemand
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// anyFollowerNeedsSnapshot reports whether one of those that can be reached needs what is before an
// entry of the log.
func anyFollowerNeedsSnapshot(list []membership.Follower, first uint64) bool {
	return slices.ContainsFunc(list, func(f membership.Follower) bool {
		return f.Alive && (f.LastReport.AppliedIndex < first || f.LastReport.LastLogIndex+1 < first)
	})
}

// anyStuckOrAllAlive reports whether one of those that can be reached has not got as far as the
// leader was at the beginning of the wait, or all can be reached, so that raft means one
// of them.
func anyStuckOrAllAlive(list []membership.Follower, startIndex uint64) bool {
	return slices.ContainsFunc(list, func(f membership.Follower) bool { return f.Alive && f.LastReport.AppliedIndex < startIndex }) ||
		!slices.ContainsFunc(list, func(f membership.Follower) bool { return !f.Alive })
}
