// Package raftquirks holds the code that depends on behavior that hashicorp/raft does not promise.
// Each assumption has a test that runs the real library, so an upgrade that changes the behavior
// fails here. docs/decisions/0054-raft-assumptions.md explains why each one is worth keeping.
//
//   - background_write.go: a leader with another voter commits only what a follower has acknowledged,
//     and a former leader stores the new term before it acknowledges anything.
//   - commit.go: a follower accepts a request that was built on the leader's behalf.
//   - election.go: lowering the heartbeat timeout triggers a check, and a node accepts a leadership
//     transfer from itself.
//   - heartbeat.go: a heartbeat refers to no entry, and a term is stored before it is used.
//   - pipeline.go: Raft replaces a pipeline that closes itself.
//   - storage.go: the names of Raft's keys, the state of a new cluster, and that only the term of a
//     snapshot's last entry matters.
//   - term_history.go: the Leader field is delivered but ignored, and a pipeline starts only after
//     an ordinary request has succeeded.
//   - transfer.go: a leadership transfer does not wait for replication if its target has the whole log.
//
// The log store, the snapshot store and the proposer also depend on how Raft calls its interfaces.
// Those assumptions have no code of their own, and calls_test.go checks them.
package raftquirks
