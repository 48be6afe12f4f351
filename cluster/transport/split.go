package transport

import "github.com/hashicorp/raft"

// maxAppendBytes limits the entries in one message, unless it has only one entry. Raft limits only
// their number, and repeats a request that timed out without making it smaller. A follower behind a
// slow link would therefore never catch up on large entries. A follower also holds a whole message in memory.
const maxAppendBytes = 4 << 20

// splitAppend divides req into consecutive requests that the leader could have sent instead. It
// returns at least one request, and does not modify req.
func splitAppend(req *raft.AppendEntriesRequest) []*raft.AppendEntriesRequest {
	var parts []*raft.AppendEntriesRequest
	rest := *req
	for {
		n := entriesInMessage(rest.Entries)
		if n == len(rest.Entries) {
			return append(parts, &rest)
		}

		part := rest
		part.Entries = rest.Entries[:n]
		// The follower may have stale entries that a later part replaces. It must not commit them.
		part.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry)
		parts = append(parts, &part)

		last := part.Entries[n-1]
		rest.PrevLogEntry = last.Index
		rest.PrevLogTerm = last.Term
		rest.Entries = rest.Entries[n:]
	}
}

// entriesInMessage returns how many leading entries fit into maxAppendBytes. The first always fits.
func entriesInMessage(entries []*raft.Log) int {
	size := 0
	for i, entry := range entries {
		size += len(entry.Data)
		if size > maxAppendBytes && i > 0 {
			return i
		}
	}
	return len(entries)
}
