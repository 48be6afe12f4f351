package cluster

import (
	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/fsm"
)

// ReadLog returns the commands among the log entries from first to last, which must have been
// applied. It stops early once it has read maxBytes. The error is raft.ErrLogNotFound if an entry
// has been compacted.
func (n *Node) ReadLog(first, last uint64, maxBytes int) (entries []fsm.Entry, _ error) {
	for index := first; index <= last && maxBytes > 0; index++ {
		var entry raft.Log
		if err := n.logStore.PeekLog(index, &entry); err != nil {
			return nil, err
		}
		if entry.Type == raft.LogCommand {
			entries = append(entries, fsm.Entry{Index: entry.Index, Term: entry.Term, Data: entry.Data})
			maxBytes -= len(entry.Data)
		}
	}
	return entries, nil
}
