package membership

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/logrepeat"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/model"
)

// Node is the part of the local cluster node that a Manager uses.
type Node interface {
	// Raft returns the Raft instance, or nil before Raft has started.
	Raft() *raft.Raft
	// IsLeader reports whether the node is the leader and accepts proposals. ActiveLeaderTerm
	// returns the current Raft term if IsLeader is true, and zero otherwise.
	IsLeader() bool
	ActiveLeaderTerm() uint64
	// CurrentLeader returns the leader's ID, or "" if no leader is known. It also returns a channel
	// that is closed when the leader may have changed.
	CurrentLeader() (id string, changed <-chan struct{})
	// UnavailableError returns the error for a request that the node cannot serve.
	UnavailableError() error
	// Fail stops the node with err.
	Fail(err error)
	// LastAppliedCommandIndex returns the index of the last command that the node has applied.
	//
	// ReadIndex returns a read index: every write that any node has acknowledged is at or before
	// that index in the log.
	LastAppliedCommandIndex() uint64
	ReadIndex(ctx context.Context) (uint64, error)
	// StatusReport returns the node's current status.
	StatusReport() StatusReport
	// PreparingSnapshotFor returns the progress of the database copy that the sender of the report is
	// waiting for, or nil.
	PreparingSnapshotFor(report *StatusReport) *api.SnapshotProgress
	// Join forwards the request to the current leader.
	Join(ctx context.Context, j JoinRequest) (JoinReply, error)
	// MigrateSchema migrates the database schema to the given version.
	MigrateSchema(ctx context.Context, to int) error
}

// Machine is the part of the state machine that a Manager uses.
type Machine interface {
	ClusterID() string
	SchemaVersion() int
	Configuration() (index uint64, conf []byte)
	Settings() *model.SettingsRow
}

// Handover finishes the work that a planned change would interrupt.
type Handover interface {
	// Quiesce prepares this node to give up leadership. Unless it fails, the caller must call resume.
	Quiesce(ctx context.Context) (resume func(), err error)
	// Drain moves the agents off a node, or lets the node accept agents again.
	Drain(ctx context.Context, id string, on bool) error
}

// Config configures a Manager. Peers, SeedNodeIDs, WasMember, SaveMembers, CheckSplitBrain, Handover and
// DeadNodeCleanupAfter are optional.
type Config struct {
	ID, Address, Version string
	// NewestSchemaVersion is the newest schema version that this binary supports.
	NewestSchemaVersion int
	// MigrationDelay, if not zero, replaces the constant of that name in tests.
	MigrationDelay time.Duration
	Node           Node
	Machine        Machine
	LogStore       *logstore.Store
	TransferGuard  *raftquirks.TransferGuard
	Conflicts      *ConflictTracker

	// Peers is nil for a standalone node. SeedNodeIDs returns additional nodes to send join
	// requests to.
	Peers       peers.Peers
	SeedNodeIDs func() []string

	// WasMember reports whether this node has ever seen the given node ID in the member list. A nil
	// function is treated as returning true.
	WasMember func(id string) bool
	// SaveMembers records the current members for WasMember. The leader calls it before each
	// removal, so that even a short-lived member is recorded. It may be nil.
	SaveMembers func(ctx context.Context)
	// CheckSplitBrain returns an error if this node may be leading a second cluster alongside the
	// real cluster. While it returns an error, the leader rejects join requests from new nodes. It
	// may be nil.
	CheckSplitBrain func() error

	// Handover may be nil.
	Handover Handover
	// DeadNodeCleanupAfter overrides the node_cleanup_after setting in tests.
	DeadNodeCleanupAfter time.Duration
	Log                  *slog.Logger
}

// Manager manages cluster membership on one node. On the leader, it adds, promotes and removes
// servers. On other nodes, it keeps the node registered with the leader.
type Manager struct {
	cfg                     Config
	node                    Node
	log                     *slog.Logger
	repeats                 logrepeat.Filter
	configChangeLock        chan struct{}              // capacity 1; held during a membership change
	peerHealth              atomic.Pointer[peerHealth] // nil unless this node is the leader
	instanceID              string                     // random; see StatusReport.ProcessInstanceID
	storedJoinPendingReason atomic.Pointer[string]     // see JoinPendingReason; nil once this node has joined
	sightings               atomic.Pointer[sightings]  // written only by RunSurvey
	joinRejection           atomic.Pointer[string]     // see JoinRejection
}

// New returns a Manager. It starts no goroutines.
func New(cfg Config) *Manager {
	m := &Manager{
		cfg:              cfg,
		node:             cfg.Node,
		log:              cfg.Log,
		configChangeLock: make(chan struct{}, 1),
		instanceID:       rand.Text(),
	}
	if cfg.Peers == nil {
		return m
	}

	// If the stored join state cannot be read, assume that the node is still joining. The leader
	// then decides whether the node is a member.
	if reason, err := cfg.LogStore.StringOrEmpty(logstore.KeyJoinPending); err != nil {
		m.storedJoinPendingReason.Store(new(err.Error()))
	} else if reason != "" {
		m.storedJoinPendingReason.Store(&reason)
	}
	return m
}

func (m *Manager) localStatusReport() StatusReport {
	report := m.node.StatusReport()
	report.ProcessInstanceID = m.instanceID
	report.Conflicts = m.cfg.Conflicts.List()
	return report
}

// JoinPendingReason returns why this node has not finished joining the cluster, or "" if it has
// finished. The servers parameter is the current Raft configuration.
//
// A new node has finished joining once it is a voter and one of these conditions holds:
//   - All voters are healthy.
//   - The cluster can tolerate the loss of one more voter.
func (m *Manager) JoinPendingReason(servers []api.Server) string {
	if reason := m.storedJoinPendingReason.Load(); reason != nil {
		return *reason
	}
	if s, _ := FindServer(servers, m.cfg.ID); !s.Voter {
		return reasonNotVoter
	}
	return ""
}

// setJoinPendingReason sets the value that JoinPendingReason returns. While the join is pending, it
// is unsafe for an operator to replace another node. A restart does not change that, so the reason
// is stored on disk. Only the announcer calls this method.
func (m *Manager) setJoinPendingReason(reason string) error {
	current := ""
	if stored := m.storedJoinPendingReason.Load(); stored != nil {
		current = *stored
	}
	if reason == current {
		return nil
	}

	// Err on the side of "pending": report a reason before it is on disk, but clear it only afterward.
	if reason != "" {
		m.storedJoinPendingReason.Store(&reason)
	}
	if err := m.cfg.LogStore.Set(logstore.KeyJoinPending, []byte(reason)); err != nil {
		return err
	}
	if reason == "" {
		m.storedJoinPendingReason.Store(nil)
	}
	return nil
}

// JoinRejection describes the latest rejection of a join request from this node, with advice for
// the operator. It returns "" if there was none, or if a later request was accepted.
func (m *Manager) JoinRejection() string {
	if rejection := m.joinRejection.Load(); rejection != nil {
		return *rejection
	}
	return ""
}

// Handlers returns the handlers for membership requests from other nodes, keyed by method.
func (m *Manager) Handlers() map[string]peers.Handler {
	return map[string]peers.Handler{
		methodStatus: peers.JSONHandler(func(context.Context, string, struct{}) (StatusReport, error) {
			return m.localStatusReport(), nil
		}),
		methodSightings: peers.JSONHandler(func(context.Context, string, struct{}) (sightings, error) {
			return m.lastSightings(), nil
		}),
		methodProbe: peers.JSONHandler(m.handleProbe),
		MethodMembers: peers.JSONHandler(func(ctx context.Context, _ string, _ struct{}) ([]api.Member, error) {
			return m.listMembers(ctx)
		}),
		methodJoin: peers.JSONHandler(func(ctx context.Context, _ string, j JoinRequest) (JoinReply, error) {
			return m.node.Join(ctx, j)
		}),
		MethodJoinOnLeader: peers.JSONHandler(func(ctx context.Context, _ string, j JoinRequest) (JoinReply, error) {
			return m.handleJoin(ctx, j)
		}),
		MethodRemove: peers.JSONHandler(func(ctx context.Context, _ string, r RemoveRequest) (struct{}, error) {
			return struct{}{}, m.handleRemove(ctx, r)
		}),
		MethodTransferLeadership: peers.JSONHandler(func(ctx context.Context, _, to string) (string, error) {
			return m.handleTransfer(ctx, to)
		}),
		MethodNotifyRemoved: peers.JSONHandler(func(_ context.Context, _ string, id string) (struct{}, error) {
			return struct{}{}, m.handleRemovalNotice(id)
		}),
	}
}

// raftAndHealthIfLeader returns the Raft instance and the peer health tracker. It returns
// Node.UnavailableError if this node is not the leader.
func (m *Manager) raftAndHealthIfLeader() (*raft.Raft, *peerHealth, error) {
	r, health := m.node.Raft(), m.peerHealth.Load()
	if r == nil || health == nil || !m.node.IsLeader() {
		return nil, nil, m.node.UnavailableError()
	}
	return r, health, nil
}

// listMembers implements cluster.Node.Members on the leader.
func (m *Manager) listMembers(ctx context.Context) ([]api.Member, error) {
	r, health, err := m.raftAndHealthIfLeader()
	if err != nil {
		return nil, err
	}
	if err := health.awaitFirstPoll(ctx); err != nil {
		return nil, err
	}

	followers := m.Followers()
	var members []api.Member
	for _, server := range RaftServers(r) {
		if server.ID == m.cfg.ID {
			leader := m.selfMember(server)
			leader.Leader = true
			leader.ClusterVersionRisesAt = m.MigrationTime()
			members = append(members, leader)
			continue
		}

		// Followers omits a server that was added after the last poll. Describe such a server as if
		// polling had just started.
		added := Follower{Server: server, FirstPolledAt: time.Now()}
		member := added.toMember()
		for _, f := range followers {
			if f.ID == server.ID {
				member = f.toMember()
			}
		}
		members = append(members, member)
	}
	return members, nil
}

// selfMember returns the api.Member for this node.
func (m *Manager) selfMember(s api.Server) api.Member {
	f := Follower{Server: s, LastReport: m.localStatusReport(), LastContact: time.Now(), Alive: true}
	return f.toMember()
}

func (f *Follower) toMember() api.Member {
	report := &f.LastReport
	member := api.Member{
		Server:            f.Server,
		HTTP:              report.HTTPAddress,
		Version:           report.Version,
		TZDataVersion:     report.TZDataVersion,
		Alive:             f.Alive,
		LastContact:       f.LastContact,
		Applied:           report.AppliedIndex,
		Lag:               f.LagEntries,
		Installing:        report.SnapshotProgress,
		Draining:          report.Draining,
		DiskProblem:       report.DiskProblem,
		Divergence:        report.DivergenceAlarm,
		Stuck:             report.StallCause,
		Conflicts:         report.Conflicts,
		Memory:            report.Memory,
		Backup:            report.Backup,
		State:             f.state(),
		MaxClusterVersion: report.MaxSchemaVersion,
	}

	if disk := report.DiskSpeed; disk.Slow && f.Alive {
		// A zero SlowDisk means that the disk is not slow, so report at least one millisecond.
		member.SlowDisk = job.DurationOf(max(disk.Latency, time.Millisecond))
	}
	member.Address = AddressUnlessPlaceholder(member.Server)
	return member
}

// firstContactGrace is how long a newly added server may take to respond before it is reported as
// unreachable.
const firstContactGrace = 30 * time.Second

// state derives the member's state from its last status report. If several switch cases match, the
// first one wins.
func (f *Follower) state() api.MemberState {
	report := &f.LastReport
	switch {
	case report.Stopping && f.Alive:
		return api.MemberStopping
	case report.Stopping:
		return api.MemberStopped
	case f.LastContact.IsZero() && !f.Voter && time.Since(f.FirstPolledAt) < firstContactGrace:
		return api.MemberJoining
	case !f.Alive:
		return api.MemberUnreachable
	case report.SnapshotProgress != nil:
		return api.MemberInstalling
	case report.RestoringBackup:
		return api.MemberRestoring
	case report.DiskProblem != "",
		report.DiskSpeed.Slow,
		report.DivergenceAlarm != "",
		report.StallCause != "",
		len(report.Conflicts) > 0:
		return api.MemberDegraded
	case report.Draining:
		return api.MemberDraining
	case !f.Voter:
		return api.MemberJoining
	}
	return api.MemberReady
}

// LocallyKnownMembers returns the members in this node's own configuration, marked as stale. It is
// used when there is no leader.
func (m *Manager) LocallyKnownMembers() []api.Member {
	var members []api.Member
	self := api.Server{ID: m.cfg.ID, Address: m.cfg.Address}
	if r := m.node.Raft(); r != nil {
		for _, s := range RaftServers(r) {
			if s.ID == m.cfg.ID {
				self = s
				continue
			}
			unknown := Follower{Server: s}
			members = append(members, unknown.toMember())
		}
	}

	members = append([]api.Member{m.selfMember(self)}, members...)
	for i := range members {
		members[i].Stale = true
		if !members[i].Alive {
			members[i].State = api.MemberUnknown
		}
	}
	return members
}

// AddressUnlessPlaceholder returns the server's address, or "" if the configuration holds only a
// placeholder. A server has a placeholder in two cases:
//   - Another node has taken the server's address.
//   - The server has never had a cluster port.
func AddressUnlessPlaceholder(s api.Server) string {
	if s.Address == s.ID || strings.HasPrefix(s.Address, placeholderAddress(s.ID, "")) {
		return ""
	}
	return s.Address
}
