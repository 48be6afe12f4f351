package raftquirks

import (
	"slices"

	"github.com/hashicorp/raft"
)

// CommitNeedsFollower reports whether Raft can commit logs only after a follower has acknowledged them.
// If so, a log store may return before it has written them, provided that the transport holds the
// acknowledgments until then. It must be called from StoreLogs, where the configuration cannot change.
//
// Only commands qualify. Raft adopts a new configuration as soon as StoreLogs returns, and that
// configuration may leave the leader as the only voter.
func CommitNeedsFollower(r *raft.Raft, self raft.ServerID, logs []*raft.Log) bool {
	isNotCommand := func(l *raft.Log) bool { return l.Type != raft.LogCommand }
	if r.State() != raft.Leader || slices.ContainsFunc(logs, isNotCommand) {
		return false
	}

	isOtherVoter := func(s raft.Server) bool { return s.ID != self && s.Suffrage == raft.Voter }
	return slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, isOtherVoter)
}

// AcknowledgedIndex returns the highest index that a successful response to req lets Raft count as
// stored on the follower. It is zero for a heartbeat.
func AcknowledgedIndex(req *raft.AppendEntriesRequest) uint64 {
	return req.PrevLogEntry + uint64(len(req.Entries))
}
