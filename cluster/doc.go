// Package cluster replicates commands with Raft (hashicorp/raft) and applies them to the state
// machine in package fsm. A [Node] accepts writes and linearizable reads on any member and runs the
// leader's services while it is the leader.
//
// # Writes
//
// Every change goes through [Node.Propose] (propose.go). Package proposer batches the commands of
// all callers into few log entries. A follower forwards its callers' commands to the leader. The
// follower then waits until it has applied the commands itself, so that a client can read its own
// writes. The leader announces the commit index immediately, without waiting for Raft's timer
// (commit_notify.go). It writes each entry while it replicates the entry, so that a commit takes one
// disk sync (held_acks.go).
//
// A call has one of three outcomes:
//
//   - It returns a result.
//   - It returns an error that means nothing was committed: job.ErrNotLeader,
//     job.ErrClosed, the context's error or a rejection.
//   - It returns job.ErrOutcomeUnknown. Such a call is retried only if each of its
//     commands has a request ID, which lets the state machine detect duplicates.
//
// Raft has no backpressure, so a follower can fall further and further behind a busy leader.
// Admission control (throttle.go) therefore rejects new jobs with job.Overloaded, which is HTTP
// 429. It does so while a live follower lags too far or the leader's own queue is delayed. It also
// rejects commands when memory or disk space is low (disk_space.go). Finally, it rejects commands
// that need a newer cluster version.
//
// # Reads
//
// [Node.ReadIndex] (read_index.go) returns the leader's commit index after a majority of voters has
// confirmed that there is no later term. Concurrent readers share one round of requests.
//
// # Leadership
//
// After winning an election, a node waits until all earlier entries are applied. It then
// initializes the cluster if the cluster is empty, opens the proposer and calls Config.OnLeadership
// (leader_loop.go). The context passed to OnLeadership is cancelled when the term ends. The next
// term's work does not start until OnLeadership has returned. [Node.ProposeInTerm] commits the
// commands of that work in the same term or not at all.
//
// A leader that shuts down drains its proposals and transfers leadership (lifecycle.go). Each step
// has a timeout. A leader whose write path is stuck steps down (stall.go).
//
// # Startup and recovery
//
// The local database serves as Raft's snapshot. A marker in the database records the log index up
// to which the database is durable (see package cluster/internal/snapshot). A new marker is set
// when enough time has passed or enough log bytes have been written (run.go).
//
// At every start, the node compares the log with the database (startup.go):
//
//   - If the log contains the last applied entry with the same term, the marker advances to
//     that entry, so nothing is replayed. The database stores the Raft configuration for
//     this purpose.
//   - After an interrupted snapshot installation, the log may end before the marker or have a
//     different term at the marker. Such a log is discarded.
//   - If the log is missing or truncated, the node refuses to start. It has lost its votes, so
//     it must rejoin with a new ID or become a new cluster through [Recover].
//   - If the database is lost, a member of a larger cluster fetches it from the leader. The
//     node cannot simply drop its log. It could then help to elect a leader that lacks
//     acknowledged writes, and those writes would be lost. The node therefore keeps its term
//     and vote, and first stores its last log position as a vote floor. Until its log reaches
//     the floor again, the node starts no election. It also denies votes and pre-votes to
//     candidates whose log ends before the floor (vote_floor.go, guarded_transport.go).
//
// A backup is restored through raft.Restore, as a snapshot at an index beyond the log (backup.go).
// Do not replace a database file by hand. The file would not be replicated, so the followers would
// diverge. Backups are copies of the database and do not use Raft's snapshots.
//
// # Pitfalls of hashicorp/raft
//
// Code that depends on undocumented behavior belongs in package cluster/internal/raftquirks.
//
//   - The timeout of Apply limits only the time to enqueue the entry. ErrLeadershipLost means that
//     the outcome is unknown.
//   - VerifyLeader counts responses from non-voters. It also counts responses to requests that
//     were sent before the call. In addition, a leader that resumes after a pause (SIGSTOP)
//     processes the requests in its sockets before it notices that it was deposed. Before a
//     leader grants a request, a majority of voters must therefore confirm its leadership. The
//     confirmation must be newer than the request. See [Node.ConfirmLeadership].
//   - LeaderCh can deliver true twice in a row. Leadership was lost and regained in between, and
//     the leader's work must restart. NotifyCh is not used, because an unread NotifyCh blocks
//     Raft.
//   - The heartbeat fast path can change the term concurrently with Raft's main goroutine.
//     The fast path is therefore used only for heartbeats that cannot change the term.
//   - A node may reject writes after a failed leadership transfer. Shutdown therefore always
//     continues, whether or not the transfer succeeded.
//   - Barriers and no-op entries never reach the state machine. Replicas are therefore compared at
//     the index of a command, never at the index of a barrier.
//
// # Other files
//
//   - node.go, config.go: construction, status and configuration.
//   - members.go: joining, removal and leadership transfer, implemented by package membership.
//   - leader_tracker.go, leader_rpc.go: tracking the leader and sending RPCs to it.
//   - election_timeout.go: when elections start, and how long they may take.
//   - log_retention.go: keeping entries for an absent member and the continuous backup.
//   - snapshot_progress.go: reporting the progress of a transfer.
//   - snapshot_demand.go: copying the database only when a reachable follower needs it.
//   - snapshot_damage.go: transferring leadership when the database is too damaged to send.
//   - restore_upload.go, restore_replication.go: sending a backup to the leader, and abandoning a
//     restore that no majority accepts.
//   - recover.go: continuing with one node after the majority is lost.
//   - verify.go, divergence.go: on-demand and continuous comparison of replicas.
package cluster
