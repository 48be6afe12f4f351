package seam

import (
	"time"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Overrides holds the parts of a node that a test replaces. A nil field selects the real
// implementation.
type Overrides struct {
	// Network replaces the network of the HTTP API, the cluster port and notifications.
	Network sockets.Network
	// ClockOffset returns the current error of the system clock.
	ClockOffset func() time.Duration
	// NewNode wraps cluster.New.
	NewNode func(cluster.Config) (*cluster.Node, error)
	// SchedulerMaxGroupBytes, if not zero, replaces the scheduler's share of the memory budget.
	SchedulerMaxGroupBytes int
	// IDsStartAtOne makes a new cluster's IDs predictable even if it requires a token.
	IDsStartAtOne bool
	// ExtraLeaderServices run on the leader in addition to the real services.
	ExtraLeaderServices []leader.Service
}
