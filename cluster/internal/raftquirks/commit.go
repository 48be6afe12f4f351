package raftquirks

import "github.com/hashicorp/raft"

// CommitRequest returns a request that makes a follower commit its log up to index. The leader of
// term must have created and committed the entry at that index.
//
// The follower may pass the request to Raft at any time, because the leader could have sent the same
// request, and the protocol tolerates duplicated, delayed and reordered messages. Raft rejects the
// request unless the follower has that very entry.
func CommitRequest(leader raft.ServerID, addr raft.ServerAddress, term, index uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader:         header(leader, addr),
		Term:              term,
		PrevLogEntry:      index,
		PrevLogTerm:       term,
		LeaderCommitIndex: index,
	}
}

func header(id raft.ServerID, addr raft.ServerAddress) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(addr)}
}
