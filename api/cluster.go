package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ClusterInfo is the state of the cluster as one node sees it.
type ClusterInfo struct {
	ClusterID        string            `json:"cluster_id" doc:"The cluster's permanent ID. Empty until the cluster has been bootstrapped."`
	Version          string            `json:"version" doc:"The Orrery version of this node."`
	ClusterVersion   int               `json:"cluster_version,omitempty" doc:"The version of the data formats and behavior that the cluster uses. It rises when every member supports a newer one."`
	Upgrade          *Upgrade          `json:"upgrade,omitempty" doc:"The progress of a rolling upgrade. Absent if no upgrade is in progress, or if there is no leader."`
	Node             string            `json:"node" doc:"The ID of this node."`
	Leader           string            `json:"leader" doc:"The ID of the leader. Empty while there is no leader."`
	State            string            `json:"state" doc:"The Raft state of this node: starting, follower, candidate, leader or stopped."`
	Term             uint64            `json:"term" doc:"The current Raft term."`
	Commit           uint64            `json:"commit" doc:"The highest log index known to be committed."`
	Applied          uint64            `json:"applied" doc:"The highest log index that this node has applied."`
	Synced           uint64            `json:"synced" doc:"The highest log index that is synced to this node's database on disk."`
	Snapshot         uint64            `json:"snapshot" doc:"The log index of the latest snapshot."`
	LogFirst         uint64            `json:"log_first" doc:"The index of the oldest retained log entry."`
	LogLast          uint64            `json:"log_last" doc:"The index of the newest log entry."`
	LastContact      time.Time         `json:"last_contact,omitzero" doc:"When this node last had contact with the leader."`
	Installing       *SnapshotProgress `json:"installing,omitempty" doc:"The progress of the database snapshot that this node is receiving. Absent if no transfer is in progress."`
	AwaitingSnapshot bool              `json:"awaiting_snapshot,omitempty" doc:"True if this node has lost its database and is waiting for a snapshot from the leader."`
	WaitingReason    string            `json:"waiting_reason,omitempty" doc:"Why this node is not yet a member of a cluster."`
	Servers          []Server          `json:"servers" doc:"The servers in this node's Raft configuration."`
	Members          []Member          `json:"members,omitempty" doc:"The status of each member as seen by the leader, or by this node while there is no leader. Absent if the status could not be retrieved."`
	MembersError     string            `json:"members_error,omitempty" doc:"The error that explains why the members field is absent."`
	Anomalies        int               `json:"anomalies,omitempty" doc:"The number of anomalies (rows that break a validation or consistency rule) in the restored backup. Present only in the response to a restore. POST /v1/cluster/verify lists the remaining anomalies and how to repair them."`
}

// Upgrade is the progress of a rolling upgrade.
type Upgrade struct {
	Version        string   `json:"version" doc:"The newest Orrery version that any member runs."`
	ClusterVersion int      `json:"cluster_version" doc:"The cluster version after the upgrade."`
	Pending        []string `json:"pending,omitempty" doc:"The IDs of the members that run another build or are down."`
	Summary        string   `json:"summary" doc:"A human-readable description of the progress."`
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
	// Leader is true if this node is the leader.
	Leader bool `json:"leader"`
	// HTTP is the address of the node's API, or "" if it is unknown.
	HTTP    string `json:"http,omitempty"`
	Version string `json:"version,omitempty"`
	// MaxClusterVersion is the newest cluster version that the node supports, or 0 if it is unknown.
	MaxClusterVersion int `json:"max_cluster_version,omitempty"`
	// Alive is false if the leader has had no recent contact with the node. LastContact is the time
	// of the last contact.
	Alive       bool      `json:"alive"`
	LastContact time.Time `json:"last_contact,omitzero"`
	// DiskProblem describes a problem with the node's disk, or is "" if none is known.
	DiskProblem string `json:"disk_problem,omitempty"`
	// Divergence is set while this node's data differs from another node's data, and neither
	// version is shared by a majority of nodes. The string contains the log index and each node's
	// checksum.
	Divergence string `json:"divergence,omitempty"`
	// Stuck describes why the node's writes are stalled, or is "" if they are not.
	Stuck string `json:"stuck,omitempty"`
	// Conflicts describes the misconfigured nodes that this node has seen recently, such as nodes
	// with a duplicate ID. Each entry includes the fix.
	Conflicts []string `json:"conflicts,omitempty"`
	// Stale is true if this information does not come from the leader, because there was no leader
	// to query. It comes instead from the node that handled the request, which has little
	// information about other nodes.
	Stale bool `json:"stale,omitempty"`
	// Applied is the highest log index that the node has applied. Lag is the number of entries by
	// which it trails the leader.
	Applied uint64 `json:"applied"`
	Lag     uint64 `json:"lag"`
	// Installing is set while the node receives a database snapshot.
	Installing *SnapshotProgress `json:"installing,omitempty"`
	// Draining is true while the node moves its agents to other nodes and accepts no new agents.
	Draining bool `json:"draining,omitempty"`
	// Memory is the node's memory limit and usage, or nil if the node has not reported them.
	Memory *Memory `json:"memory,omitempty"`
	// State summarizes the node's condition.
	State MemberState `json:"state"`
}

// MemberState summarizes the condition of a member, for example "ready" or "joining".
type MemberState string

// The states of a member.
const (
	MemberReady       MemberState = "ready"
	MemberJoining     MemberState = "joining"     // not yet a voter
	MemberInstalling  MemberState = "installing"  // receiving a database snapshot
	MemberRestoring   MemberState = "restoring"   // restoring a backup
	MemberDraining    MemberState = "draining"    // moving its agents to other nodes
	MemberDegraded    MemberState = "degraded"    // the node has a problem, described in Member.DiskProblem, Divergence, Stuck or Conflicts
	MemberStopping    MemberState = "stopping"    // shutting down
	MemberStopped     MemberState = "stopped"     // shut down cleanly
	MemberUnreachable MemberState = "unreachable" // not responding, for an unknown reason
	MemberUnknown     MemberState = "unknown"     // the state is unknown because there is no leader to query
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
	// Index is the log index at which the nodes were compared.
	Index uint64 `json:"index"`
	// Equal is true if all nodes that responded have identical rows.
	Equal bool `json:"equal"`
	// Hashes maps each node ID to the hash of that node's state. Missing lists the nodes that did
	// not respond.
	Hashes  map[string]string `json:"hashes"`
	Missing []string          `json:"missing,omitempty"`
	// Inconsistencies lists the nodes whose database is internally inconsistent. It maps each node
	// ID to a description of the problem. These nodes have no entry in Hashes. If the map is not
	// empty, Equal is false.
	Inconsistencies map[string]string `json:"inconsistencies,omitempty"`
	// Anomalies reports rows that are intact but break a validation or consistency rule, or is nil
	// if there are none. Anomalies do not affect the Equal field.
	Anomalies *job.AnomalyReport `json:"anomalies,omitempty"`
	// Resyncing lists the nodes whose data differs from the data on a majority of the voting nodes.
	// Each listed node quarantines its database and fetches a new copy from the leader.
	Resyncing []string `json:"resyncing,omitempty"`
}

// JoinRequest is the body of POST /v1/cluster/join.
type JoinRequest struct {
	Address string `json:"address" doc:"The cluster address (host and port) of another node." example:"10.0.0.2:7701"`
}

// RemoveRequest is the body of POST /v1/cluster/remove.
type RemoveRequest struct {
	ID    string `json:"id" doc:"The ID of the node to remove." example:"n-k3xq7w2abc"`
	Force bool   `json:"force,omitempty" doc:"Remove the node even if the remaining nodes cannot form a quorum right now. The removal takes effect once enough nodes are reachable."`
}

// DrainRequest is the body of POST /v1/cluster/drain.
type DrainRequest struct {
	ID      string `json:"id" doc:"The ID of the node to drain." example:"n-k3xq7w2abc"`
	Enabled *bool  `json:"enabled,omitempty" doc:"Set to false to stop draining. The default is true."`
}

// TransferRequest is the body of POST /v1/cluster/transfer.
type TransferRequest struct {
	To string `json:"to,omitempty" doc:"The ID of the node that should become the leader. The default is the most up-to-date follower." example:"n-k3xq7w2abc"`
}

// TransferResult is the response to a leadership transfer.
type TransferResult struct {
	Leader string `json:"leader" doc:"The ID of the new leader."`
}

// SnapshotResult is the response to POST /v1/cluster/snapshot.
type SnapshotResult struct {
	Index uint64 `json:"index" doc:"The log index up to which all entries are synced to the database on disk."`
}

// Health is the response of /healthz and /readyz.
type Health struct {
	Status  string `json:"status" example:"ok"`
	Version string `json:"version,omitempty"`
}
