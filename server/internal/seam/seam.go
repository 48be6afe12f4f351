package seam

import (
	"context"
	"net"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/sockets"
)

// Node is the part of *cluster.Node that a server uses. The methods are documented there.
type Node interface {
	Run(ctx context.Context) error
	Close()
	StartupChecked() <-chan struct{}
	Status() cluster.Status
	Servers() []api.Server
	ReportCorruption(err error)
	DiskLevel() disk.SpaceLevel

	Propose(ctx context.Context, items ...command.Item) ([]command.Result, error)
	ReadIndex(ctx context.Context) (uint64, error)
	ConfirmLeadership(ctx context.Context, term uint64) error

	IsLeader() bool
	Leader() string
	OnLeaderChange(f func(id string))
	TransferLeadership(ctx context.Context, to string) (leader string, err error)

	Handlers() map[string]cluster.Handler
	Members(ctx context.Context) ([]api.Member, error)
	Remove(ctx context.Context, id string, force bool) error

	Verify(ctx context.Context) (api.Verification, error)
	Snapshot(ctx context.Context) (index uint64, err error)
	Backup(ctx context.Context, path string) (backupfile.Info, error)
	Restore(ctx context.Context, path string, how cluster.RestoreOptions) (anomalies int, err error)
}

// Overrides holds the parts of a node that the simulation test replaces. A nil field selects the
// real implementation.
type Overrides struct {
	// Network replaces the network of the HTTP API, the cluster port and notifications.
	Network sockets.Network
	// HTTPListener replaces the TCP listener of the HTTP API.
	HTTPListener net.Listener
	// NewNode replaces cluster.New.
	NewNode func(cluster.Config) Node
	// SchedulerMaxGroupBytes, if not zero, replaces the scheduler's share of the memory budget.
	SchedulerMaxGroupBytes int
}
