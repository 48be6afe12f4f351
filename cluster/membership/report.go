package membership

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/overload/disk"
)

// RPC methods for membership. The bodies are JSON, so that a node can ignore unknown fields sent by
// another version.
const (
	methodStatus             = "cluster.status"    // sent to any node, which returns its StatusReport
	methodSightings          = "cluster.sightings" // sent to any node; see RunSurvey
	methodProbe              = "cluster.probe"     // sent to any node; see OthersCanTakeOver
	methodJoin               = "cluster.join"      // sent to any member, which forwards the JoinRequest to the leader
	MethodJoinOnLeader       = "cluster.admit"     // sent to the leader by a member that forwards a JoinRequest
	MethodMembers            = "cluster.members"   // sent to the leader
	MethodRemove             = "cluster.remove"    // sent to the leader
	MethodTransferLeadership = "cluster.transfer"  // sent to the leader
	MethodNotifyRemoved      = "cluster.removed"   // sent by the leader to a node that it has removed
)

// StatusReport is a node's response to a status poll.
type StatusReport struct {
	ID string `json:"id"`
	// ProcessInstanceID distinguishes processes that use the same ID.
	ProcessInstanceID string `json:"instance,omitempty"`
	ClusterID         string `json:"cluster,omitempty"`
	RaftState         string `json:"state"`
	AppliedIndex      uint64 `json:"applied"`
	LastLogIndex      uint64 `json:"log_last"`

	// Leader is the ID of the node's leader, and SinceLeaderContact is the time since the node last
	// had contact with that leader.
	Leader             string        `json:"leader,omitempty"`
	SinceLeaderContact time.Duration `json:"silence,omitempty"`

	Version string `json:"version,omitempty"`
	// TZDataVersion identifies the node's time zone data.
	TZDataVersion string `json:"tzdata,omitempty"`
	// MaxSchemaVersion is the newest schema version that the node supports.
	MaxSchemaVersion int    `json:"schema"`
	Address          string `json:"address,omitempty"`
	HTTPAddress      string `json:"http,omitempty"`
	Draining         bool   `json:"draining,omitempty"`

	// RestoringBackup is set while the node is replacing its database with a backup.
	RestoringBackup bool `json:"restoring,omitempty"`
	// Stopping is set once the node has started to shut down.
	Stopping bool `json:"leaving,omitempty"`
	// SnapshotProgress is set while the node is receiving a snapshot. The leader fills it in while it
	// prepares one.
	SnapshotProgress *api.SnapshotProgress `json:"installing,omitempty"`

	// DiskProblem describes a problem with the node's disk, or is "" if there is none.
	DiskProblem string `json:"disk_problem,omitempty"`
	// DiskSpeed describes the node's recent writes to its log.
	DiskSpeed logstore.DiskSpeed `json:"disk_speed,omitzero"`

	// DivergenceAlarm describes a difference between the replicas' states. It is set only if no
	// majority of replicas agrees, so that the correct state cannot be determined.
	DivergenceAlarm string `json:"divergence,omitempty"`
	// StallCause describes why the node's write path is stuck, or is "" if it is not stuck.
	StallCause string `json:"stuck,omitempty"`
	// Conflicts describes the misconfigured nodes that this node has seen; see ConflictTracker.List.
	Conflicts []string `json:"conflicts,omitempty"`

	// DiskFreeBytes is the node's free disk space, or zero if it is not reported.
	DiskFreeBytes int64 `json:"free,omitempty"`
	// DiskReserveBytes is the size of the node's disk reserve in bytes. DiskFreeBytes includes the
	// reserve.
	DiskReserveBytes int64 `json:"reserve,omitempty"`
	// DiskLevel classifies how much free disk space the node has.
	DiskLevel disk.SpaceLevel `json:"disk,omitempty"`
	// DiskAllowance limits how many bytes of commands may be written before the node measures its
	// free disk space again.
	DiskAllowance disk.WriteAllowance `json:"room"`

	// Memory is the node's memory limit and usage.
	Memory *api.Memory `json:"memory,omitempty"`
	// Backup is nil if the node has no continuous backup.
	Backup *api.BackupStatus `json:"backup,omitempty"`
}
