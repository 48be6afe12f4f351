package raftquirks

import (
	"bytes"

	"github.com/hashicorp/raft"
)

// Raft's own keys in the stable store, which the library does not export.
var (
	KeyCurrentTerm  = []byte("CurrentTerm")
	KeyLastVoteTerm = []byte("LastVoteTerm")
)

// Bootstrap stores the same state as raft.BootstrapCluster, and adds extensions to the first entry.
// Unlike that function, it can be repeated after a crash between its two writes. The log must be empty.
func Bootstrap(logs raft.LogStore, stable raft.StableStore, voters []raft.Server, extensions []byte) error {
	if err := stable.SetUint64(KeyCurrentTerm, 1); err != nil {
		return err
	}
	return logs.StoreLog(&raft.Log{
		Index:      1,
		Term:       1,
		Type:       raft.LogConfiguration,
		Extensions: extensions,
		Data:       raft.EncodeConfiguration(raft.Configuration{Servers: voters}),
	})
}

var termOnlyExtension = []byte("orrery: the content of this entry is not known")

// TermOnlyEntry returns a placeholder for the last entry of a snapshot, for a log that lacks the
// entry. Raft reads that entry to check its term in two cases:
//   - On a follower, when a new leader appends entries after the snapshot.
//   - On a leader, when it resumes replication after sending a snapshot.
//
// If a placeholder is ever replicated, the receiving node must reject it.
func TermOnlyEntry(index, term uint64) raft.Log {
	return raft.Log{Index: index, Term: term, Type: raft.LogNoop, Extensions: termOnlyExtension}
}

// IsTermOnly reports whether l is a [TermOnlyEntry].
func IsTermOnly(l *raft.Log) bool { return bytes.Equal(l.Extensions, termOnlyExtension) }
