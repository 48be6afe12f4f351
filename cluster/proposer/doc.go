// Package proposer batches the commands of many callers into few log entries.
//
// A [Proposer] runs on the leader. As soon as the previous entry has returned, it puts all waiting
// commands that fit into the next one. An idle node therefore commits immediately, and a busy node
// commits many commands with one fsync. Nothing waits for a batch to fill.
//
//	callers → queue → proposeLoop: PrepareEntry, encode → Raft: log, fsync, commit
//	                                                     ↓
//	callers ← completeLoop: results ←────────────── state machine
//
// A [Forwarder] runs on the other nodes and batches their callers' commands into requests to the
// leader. The leader encodes forwarded commands again, so it rejects those with a field or kind
// that it does not know instead of committing a part of them.
//
// # Files
//
//   - proposer.go, queue.go: the leader's loops and its queue.
//   - background.go: low-priority proposals.
//   - forwarder.go, forwarded.go, encoding.go: forwarding and its wire format.
package proposer
