package cluster

import (
	"context"
	"math"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// logRetention is the plan for one compaction. Every node makes its own, so that any of them can
// serve the entries after a failover.
type logRetention struct {
	// neededIndex is the oldest entry that a member or the continuous backup may need.
	neededIndex uint64
	// previousMarker is the index of the snapshot before this compaction.
	previousMarker uint64
}

// planRetention polls the other members to decide which entries the next compaction keeps.
func (n *Node) planRetention(r *raft.Raft) {
	if n.cfg.MaxRetainedLogBytes == 0 {
		return
	}

	var others []membership.Follower
	if n.cfg.Peers != nil {
		others = n.membership.PollAll(n.runCtx(), r)
	}
	n.retention.Store(&logRetention{neededIndex: n.oldestNeededIndex(others), previousMarker: n.snapshotStore.MarkerIndex()})
	n.trimRetainedLog()
}

// oldestNeededIndex returns the position of the log's slowest reader. An unreachable member has an
// empty report, and so keeps every entry that this node still has.
func (n *Node) oldestNeededIndex(others []membership.Follower) uint64 {
	needed, backedUp := uint64(math.MaxUint64), uint64(0)
	for i := range others {
		report := &others[i].LastReport
		needed = min(needed, report.AppliedIndex, report.LastLogIndex) // a received database can be ahead of the log
		if report.Backup != nil {
			backedUp = max(backedUp, report.Backup.Index)
		}
	}

	if n.cfg.BackupStatus != nil {
		needed = min(needed, max(backedUp, n.cfg.BackupStatus().Index))
	}
	return needed
}

// maxTrimmableIndex returns the highest index that compaction may delete or move to the retained log.
// A needed entry is moved only by its second compaction, so the usual short lag costs no extra writes.
func (n *Node) maxTrimmableIndex() uint64 {
	limit, plan := n.snapshotStore.MaxTrimmableIndex(), n.retention.Load()
	if plan == nil || n.cfg.DiskLevel() == disk.Full {
		return limit
	}
	return min(limit, max(plan.neededIndex, plan.previousMarker+1)-1)
}

// yieldDiskSpace shrinks the retained log as the disk fills, until ctx is done. The snapshot loop
// cannot do this, because it blocks while the database is being copied.
func (n *Node) yieldDiskSpace(ctx context.Context) {
	for ctxutil.Tick(ctx, snapshotCheckInterval) {
		if n.logStore.RetainedBytes() > 0 {
			n.trimRetainedLog()
		}
	}
}

// trimRetainedLog deletes the retained entries that are not needed or do not fit on the disk.
func (n *Node) trimRetainedLog() {
	var from uint64
	if plan := n.retention.Load(); plan != nil {
		from = plan.neededIndex
	}

	maxBytes := min(n.cfg.MaxRetainedLogBytes, n.spaceForRetainedLog())
	if err := n.logStore.Retain(from, maxBytes); err != nil {
		n.logRetentionError(err)
	}
}

// spaceForRetainedLog returns a third of the space that is left for new work.
func (n *Node) spaceForRetainedLog() int64 {
	if n.cfg.DiskLevel() == disk.Full {
		return 0
	}
	if allowance := n.cfg.DiskAllowance(); allowance != disk.UnlimitedWriteAllowance {
		return allowance.NewWorkBytes
	}

	free, err := n.cfg.measureDiskFree(n.cfg.LogDir)
	if err != nil {
		return 0
	}
	return free / 3
}

func (n *Node) logRetentionError(err error) {
	if n.repeats.Allow("retention") {
		n.log.Warn("cannot retain old log entries; a lagging node or backup may need a full copy of the database", obs.Err(err))
	}
}
