package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ClusterInfo is the state of the cluster as one node sees it.
type ClusterInfo struct {
	ClusterID    string            `json:"cluster_id" doc:"Stays the same for the life of the cluster; empty until it has begun."`
	Version      string            `json:"version" doc:"Of the program on this node."`
	Node         string            `json:"node" doc:"The id of this node."`
	Leader       string            `json:"leader" doc:"The id of the node that decides; empty while there is none."`
	State        string            `json:"state" doc:"starting, follower, candidate, leader or stopped."`
	Term         uint64            `json:"term" doc:"Counts leaderships."`
	Commit       uint64            `json:"commit" doc:"Up to where the log is known to be decided."`
	Applied      uint64            `json:"applied" doc:"Up to where this node has applied it."`
	Synced       uint64            `json:"synced" doc:"Up to where it is in this node's database, on disk."`
	Snapshot     uint64            `json:"snapshot" doc:"The index of the newest snapshot marker."`
	LogFirst     uint64            `json:"log_first" doc:"The oldest entry of the log that is kept."`
	LogLast      uint64            `json:"log_last" doc:"The newest entry of the log."`
	LastContact  time.Time         `json:"last_contact,omitzero" doc:"When the leader was last heard of."`
	Installing   *SnapshotProgress `json:"installing,omitempty" doc:"How much of a copy of the database this node has received; absent while it receives none."`
	Refetching   bool              `json:"refetching,omitempty" doc:"This node has lost its database, and waits for a leader that sends it a copy."`
	Waiting      string            `json:"waiting,omitempty" doc:"What this node waits for while it belongs to no cluster."`
	Servers      []Server          `json:"servers" doc:"The members of the cluster, as this node knows them."`
	Members      []Member          `json:"members,omitempty" doc:"The members of the cluster as the leader sees them, or as this node knows them while there is no leader; absent when neither can be told."`
	MembersError string            `json:"members_error,omitempty" doc:"Why members is absent."`
	Anomalies    int               `json:"anomalies,omitempty" doc:"Only in the response to a restore: the number of anomalies in the backup. POST /v1/cluster/verify lists those that remain, with repairs."`
}

// Server is an entry in the Raft configuration.
type Server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// Member is a node of the cluster as the leader sees it.
type Member struct {
	Server
	// Leader is true for the one that leads.
	Leader bool `json:"leader"`
	// HTTP is where its API is, "" while that is not known.
	HTTP    string `json:"http,omitempty"`
	Version string `json:"version,omitempty"`
	// Alive is false when the leader has not heard of it for a while; LastContact is
	// when it last has.
	Alive       bool      `json:"alive"`
	LastContact time.Time `json:"last_contact,omitzero"`
	// DiskProblem says what is wrong with its disk, "" when nothing is known to be.
	DiskProblem string `json:"trouble,omitempty"`
	// Divergence is set while this node's state differs from another node's and no majority agrees
	// on either. It names the log index and each node's checksum.
	Divergence string `json:"divergence,omitempty"`
	// Stuck is the cause while the node's write path is stuck.
	Stuck string `json:"stuck,omitempty"`
	// Conflicts is the node's Conflicts.List.
	Conflicts []string `json:"conflicts,omitempty"`
	// Stale is true when there was no leader to ask: this is what the node that was
	// asked knows itself, and of the others it knows little.
	Stale bool `json:"stale,omitempty"`
	// Applied is how much of the log it has applied, Lag how many entries the leader
	// is ahead of that.
	Applied uint64 `json:"applied"`
	Lag     uint64 `json:"lag"`
	// Installing is set while it receives a copy of the database.
	Installing *SnapshotProgress `json:"installing,omitempty"`
	// Draining is true while it gives its agents away and takes no new ones.
	Draining bool `json:"draining,omitempty"`
	// Memory is what it may have of it and uses; nil when it has not told.
	Memory *Memory `json:"memory,omitempty"`
	// State says how it stands, in one word.
	State MemberState `json:"state"`
}

// MemberState summarizes the condition of a member, for example "ready" or "joining".
type MemberState string

// The states of a member.
const (
	MemberReady      MemberState = "ready"
	MemberJoining    MemberState = "joining"    // not yet a voter
	MemberInstalling MemberState = "installing" // receiving a database snapshot
	MemberRestoring  MemberState = "restoring"  // restoring a backup
	MemberDraining   MemberState = "draining"   // moving its agents to other nodes
	MemberTroubled   MemberState = "troubled"   // see DiskProblem, Divergence, Stuck and Conflicts of Member
	MemberStopping   MemberState = "stopping"   // shutting down
	MemberStopped    MemberState = "stopped"    // shut down cleanly
	MemberSilent     MemberState = "silent"     // not responding, for an unknown reason
	MemberUnknown    MemberState = "unknown"    // there is no leader to ask
)

// Memory is a node's memory limit and heap usage in bytes. While Full is set, the node rejects new
// jobs.
type Memory struct {
	Limit int64 `json:"limit"`
	Used  int64 `json:"used"`
	Full  bool  `json:"full,omitempty"`
}

// SnapshotProgress is the progress of a database snapshot transfer, in bytes.
type SnapshotProgress struct {
	Bytes int64 `json:"bytes"`
	Size  int64 `json:"size"`
}

// Verification is the result of comparing the state of all nodes.
type Verification struct {
	// Index is the entry of the log at which all were compared.
	Index uint64 `json:"index"`
	// Equal is true when every node that answered has the same rows.
	Equal bool `json:"equal"`
	// Hashes are those of the nodes, by id. Missing lists nodes that did not answer.
	Hashes  map[string]string `json:"hashes"`
	Missing []string          `json:"missing,omitempty"`
	// Inconsistencies say, by id, how the rows of a node contradict each other. It has no hash then, and
	// Equal is false.
	Inconsistencies map[string]string `json:"faults,omitempty"`
	// Anomalies are intact rows that break a rule. They do not affect Equal. It is nil if there are none.
	Anomalies *job.AnomalyReport `json:"anomalies,omitempty"`
	// Resyncing lists the nodes that differ from a majority of the voters. Each quarantines its
	// database and fetches the state from the leader.
	Resyncing []string `json:"resyncing,omitempty"`
}

// JoinRequest is the body of POST /v1/cluster/join.
type JoinRequest struct {
	Address string `json:"address" doc:"The cluster port of another node." example:"10.0.0.2:7701"`
}

// RemoveRequest is the body of POST /v1/cluster/remove.
type RemoveRequest struct {
	ID    string `json:"id" doc:"The id of the server." example:"n-k3xq7w2abc"`
	Force bool   `json:"force,omitempty" doc:"Remove it although too few of the others answer for a majority; it takes effect when they do."`
}

// DrainRequest is the body of POST /v1/cluster/drain.
type DrainRequest struct {
	ID string `json:"id" doc:"The id of the node." example:"n-k3xq7w2abc"`
	On *bool  `json:"on,omitempty" doc:"false ends the draining; true when it is absent."`
}

// TransferRequest is the body of POST /v1/cluster/transfer.
type TransferRequest struct {
	To string `json:"to,omitempty" doc:"The id of the server that shall lead; without it, the one that is nearest to the leader's state." example:"n-k3xq7w2abc"`
}

// TransferResult is the response to a leadership transfer.
type TransferResult struct {
	Leader string `json:"leader" doc:"The id of the server that leads now."`
}

// SnapshotResult is the response to POST /v1/cluster/snapshot.
type SnapshotResult struct {
	Index uint64 `json:"index" doc:"The log up to this index is in the database, on disk."`
}

// Health is the response of /healthz and /readyz.
type Health struct {
	Status  string `json:"status" example:"ok"`
	Version string `json:"version,omitempty"`
}
