// Package membership adds, promotes and removes the servers of a cluster, and transfers leadership.
//
//	new → announced → non-voter → caught up → voter → removed (by an operator, or when dead and replaced)
//
// Raft's AddVoter makes a node a voter immediately. The cluster could then lose its quorum while
// the new node catches up. A node is therefore first added as a non-voter. The leader promotes the
// node when all of these conditions hold:
//   - The node has applied the entries that the leader had applied about a second earlier.
//   - The node is in contact with the leader.
//   - The node has responded to every poll for two seconds.
//
// The leader bases these decisions on direct polls, never on gossip. It makes one membership
// change at a time.
//
// A node's address may change. A removed node records its removal on disk, and fails with
// [ErrRemoved] at every later start. The ID of a removed node is never reused.
//
// # Files
//
//   - manager.go: [Manager] and the member list.
//   - announcer.go: makes sure that the leader knows this node and its address.
//   - join.go, remove.go, transfer.go: the leader's side of these operations.
//   - peer_health.go, report.go: the leader's status polls and their replies.
//   - reconciler.go: promotion, removal of dead servers and upgrades of the cluster version.
//   - survey.go, replacement.go: which nodes can take over from a hung or lost voter.
//   - slow_leader.go: when a leader with a slow disk hands over.
//   - conflicts.go: reports of duplicate node IDs and foreign clusters.
package membership
