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
