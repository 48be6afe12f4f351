// Package proposer batches the commands of many callers into few log entries.
//
// A [Proposer] runs on the leader. As soon as the previous entry has completed, the Proposer fills
// the next entry with as many waiting commands as fit. An idle node therefore commits immediately,
// and a busy node commits many commands with one fsync. Only job results may wait, for up to 4 ms,
// to share a commit (linger.go).
//
//	callers → queue → startEntry: PrepareEntry, encode → Raft: log, fsync, commit
//	                                                     ↓
//	callers ← finishEntry: results ←─────────────── state machine
//
// A [Forwarder] runs on the other nodes and batches their callers' commands into requests to the
// leader. The leader decodes forwarded commands and encodes them again, which would drop any data
// that it does not understand. The leader therefore rejects a command with an unknown field or
// kind.
//
// # Files
//
//   - call.go, queue.go: the queue that both sides use.
//   - proposer.go: the leader's side.
//   - background.go: low-priority proposals.
//   - forwarder.go, forwarded.go, encoding.go: forwarding and its wire format.
package proposer
