package membership

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/disk"
)

// The methods with which nodes ask each other about membership. Bodies are JSON, so
// that versions that know more or less understand each other.
const (
	MethodStatus        = "cluster.status"   // to any node: how do you stand
	MethodJoin          = "cluster.join"     // to any member: I want to be one, or have moved
	MethodAdmit         = "cluster.admit"    // to the leader: the same
	MethodMembers       = "cluster.members"  // to the leader
	MethodRemove        = "cluster.remove"   // to the leader
	MethodTransfer      = "cluster.transfer" // to the leader
	MethodNotifyRemoved = "cluster.removed"  // from the leader: you are no member any more
)

// StatusReport is what a node says of itself when the leader asks.
type StatusReport struct {
	ID string `json:"id"`
	// Instance distinguishes processes that use the same ID.
	Instance string `json:"instance,omitempty"`
	Cluster  string `json:"cluster,omitempty"`
	State    string `json:"state"`
	Applied  uint64 `json:"applied"`
	LogLast  uint64 `json:"log_last"`
	// Leader is whom it follows, and SinceLeaderContact how long it has heard nothing of it.
	Leader             string        `json:"leader,omitempty"`
	SinceLeaderContact time.Duration `json:"silence,omitempty"`
	Version            string        `json:"version,omitempty"`
	// Schema is the newest schema that the program knows.
	Schema   int    `json:"schema"`
	Address  string `json:"address,omitempty"`
	HTTP     string `json:"http,omitempty"`
	Draining bool   `json:"draining,omitempty"`
	// Restoring is set while a backup takes the place of what it has.
	Restoring bool `json:"restoring,omitempty"`
	// Stopping is set once it was told to stop.
	Stopping bool `json:"leaving,omitempty"`
	// Installing is set while it receives a copy of the database.
	Installing *api.SnapshotProgress `json:"installing,omitempty"`
	// DiskProblem says what is wrong with its disk, "" when nothing is.
	DiskProblem string `json:"trouble,omitempty"`
	// Divergence describes a difference between replicas that no majority can resolve.
	Divergence string `json:"divergence,omitempty"`
	// StallCause is the cause while the node's write path is stuck.
	StallCause string `json:"stuck,omitempty"`
	// Conflicts is the node's Conflicts.List.
	Conflicts []string `json:"conflicts,omitempty"`
	// DiskFree is how much room its disk has, in bytes; zero when it doesn't say.
	DiskFree int64 `json:"free,omitempty"`
	// DiskReserve is the size of the node's disk reserve in bytes. DiskFreeBytes includes it.
	DiskReserve int64 `json:"reserve,omitempty"`
	// Disk is the level of the node's disk space.
	Disk disk.Level `json:"disk,omitempty"`
	// DiskAllowance is how much its disk can take before that level is measured again.
	DiskAllowance disk.Allowance `json:"room"`
	// Memory is what it may have and uses.
	Memory *api.Memory `json:"memory,omitempty"`
}
