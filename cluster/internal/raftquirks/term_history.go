package raftquirks

import (
	"bytes"

	"github.com/hashicorp/raft"
)

// Raft's requests have no field for application data, so a term history travels in the Leader
// field. Raft ignores that field if the header has the sender's address. A separate RPC would not be
// safe, because the follower could restart with another log between that RPC and the request.

// termHistoryPrefix distinguishes a term history from the address that Raft puts in the field.
const termHistoryPrefix = "terms:"

// AppendWithTermHistory returns a copy of req that carries an encoded term history.
func AppendWithTermHistory(req *raft.AppendEntriesRequest, history []byte) *raft.AppendEntriesRequest {
	clone := *req
	clone.Leader = append([]byte(termHistoryPrefix), history...) //nolint:staticcheck // the deprecated Leader field carries the term history
	return &clone
}

// SnapshotWithTermHistory returns a copy of req that carries an encoded term history.
func SnapshotWithTermHistory(req *raft.InstallSnapshotRequest, history []byte) *raft.InstallSnapshotRequest {
	clone := *req
	clone.Leader = append([]byte(termHistoryPrefix), history...)
	return &clone
}

// TermHistory returns the encoded term history of a received request, or nil if it has none.
func TermHistory(rpc raft.RPC) []byte {
	var field []byte
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		field = req.Leader //nolint:staticcheck // the deprecated Leader field carries the term history
	case *raft.InstallSnapshotRequest:
		field = req.Leader
	}

	if history, ok := bytes.CutPrefix(field, []byte(termHistoryPrefix)); ok {
		return history
	}
	return nil
}
