package cluster

import (
	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/overload/disk"
)

// maxUnshippedEntries limits the log that is kept for the continuous backup if its entries are tiny,
// or were written before a restart, so that their size is unknown.
const maxUnshippedEntries = 500_000

// ReadLog returns the commands among the log entries from first to last, which must have been
// applied. It stops early once it has read maxBytes. The error is raft.ErrLogNotFound if an entry
// has been compacted.
func (n *Node) ReadLog(first, last uint64, maxBytes int) (entries []fsm.Entry, _ error) {
	for index := first; index <= last && maxBytes > 0; index++ {
		var l raft.Log
		if err := n.logStore.PeekLog(index, &l); err != nil {
			return nil, err
		}
		if l.Type == raft.LogCommand {
			entries = append(entries, fsm.Entry{Index: l.Index, Term: l.Term, Data: l.Data})
			maxBytes -= len(l.Data)
		}
	}
	return entries, nil
}

// refreshShippedIndex fetches the progress of the continuous backup from the leader. Followers keep
// unshipped entries too, so that a failover needs no new base.
func (n *Node) refreshShippedIndex() {
	if n.cfg.BackupStatus == nil {
		return
	}
	index := n.cfg.BackupStatus().Index
	if !n.IsLeader() {
		members, _ := n.Members(n.runCtx()) // without a response, the previous index still holds
		for _, m := range members {
			if m.Backup != nil {
				index = max(index, m.Backup.Index)
			}
		}
	}
	n.shippedIndex.Store(max(index, n.shippedIndex.Load()))
}

// maxTrimmableIndex returns the highest index that compaction may delete. Within fixed limits, it
// keeps the last shipped entry and all later ones.
func (n *Node) maxTrimmableIndex() uint64 {
	limit := n.snapshotStore.MaxTrimmableIndex()
	if n.cfg.BackupStatus == nil || n.cfg.DiskLevel() == disk.Full {
		return limit
	}
	shipped := max(n.shippedIndex.Load(), 1) - 1
	return min(limit, max(shipped, n.logStore.IndexBeforeTail(n.cfg.MaxUnshippedBytes), limit-min(limit, maxUnshippedEntries)))
}
