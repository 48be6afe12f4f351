package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// JoinRequest is sent by a node that wants to become a member, or by a member whose address has
// changed.
type JoinRequest struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	// ProcessInstanceID is the sender's StatusReport.ProcessInstanceID.
	ProcessInstanceID string `json:"instance,omitempty"`
	// ClusterID is the cluster that the sender's data belongs to, or "" if there is none.
	ClusterID string `json:"cluster,omitempty"`
	// NeverJoined is true for a node that was never a member.
	NeverJoined bool   `json:"fresh,omitempty"`
	Version     string `json:"version,omitempty"`
	// MaxSchemaVersion is the newest cluster version that the node supports.
	MaxSchemaVersion int `json:"schema"`
}

// JoinReply is the response to an accepted JoinRequest.
type JoinReply struct {
	// LeaderID is the ID of the leader that admitted the node, and ClusterID is the ID of its
	// cluster.
	LeaderID  string `json:"leader"`
	ClusterID string `json:"cluster"`
	// Voter is false while the node is catching up.
	Voter bool `json:"voter"`
	// PendingReason is why the node has not finished joining; see Manager.JoinPendingReason.
	PendingReason string `json:"pending,omitempty"`
}

// Error codes for join rejections that a retry cannot fix.
const (
	codeForeignCluster = "foreign_cluster"
	codeSchemaTooNew   = "schema_too_new"
	codeNodeRemoved    = "node_removed"
	codeDuplicateNode  = "duplicate_node"
)

// reasonNotVoter is the JoinPendingReason of a node that is still catching up.
const reasonNotVoter = "it is not a voter yet"

// placeholderAddress returns a placeholder address, such as "n3@10.0.0.3:7701", for a server whose
// address a new server has taken over. The placeholder includes the old address, so that a later
// leader can tell which server is the replacement.
func placeholderAddress(id, address string) string { return id + "@" + address }

// handleJoin serves a join request on the leader. It adds a new node as a non-voter, updates the
// address of a member that has moved, and rejects a node that used to be a member.
func (m *Manager) handleJoin(ctx context.Context, request JoinRequest) (JoinReply, error) {
	r, health, err := m.raftAndHealthIfLeader()
	if err != nil {
		return JoinReply{}, err
	}
	if err := m.validateJoin(request); err != nil {
		return JoinReply{}, err
	}
	if err := m.checkDuplicateID(ctx, r, request); err != nil {
		return JoinReply{}, err
	}

	release, err := m.lockConfigChanges(ctx)
	if err != nil {
		return JoinReply{}, err
	}
	defer release()
	if !m.node.IsLeader() {
		// This node lost leadership while waiting for the lock, so its configuration may include an
		// uncommitted change.
		return JoinReply{}, m.node.UnavailableError()
	}

	server, isMember := FindServer(RaftServers(r), request.ID)
	if !isMember && m.cfg.CheckSplitBrain != nil {
		// Check for a split brain before adding a member. CheckSplitBrain works only in a one-node
		// cluster, so it could not detect the problem afterward.
		if err := m.cfg.CheckSplitBrain(); err != nil {
			return JoinReply{}, err
		}
	}

	switch {
	case isMember && server.Address == request.Address: // the configuration is already correct
	case !isMember && !request.NeverJoined:
		return JoinReply{}, m.rejectFormerMember(ctx, r, request.ID, request.Address)
	default: // a new node, or a member with a new address
		updated := api.Server{ID: request.ID, Address: request.Address, Voter: server.Voter}
		if err := m.addOrMoveServer(ctx, r, health, updated); err != nil {
			return JoinReply{}, err
		}
		if isMember {
			m.log.InfoContext(ctx, "node address changed",
				obs.PeerNode(request.ID), obs.Addr(request.Address), obs.PreviousValue(server.Address))
		} else {
			m.log.InfoContext(ctx, "added a node as a non-voter; it will be promoted when it has caught up",
				obs.PeerNode(request.ID), obs.Addr(request.Address))
		}
	}

	return JoinReply{
		LeaderID:      m.cfg.ID,
		ClusterID:     m.cfg.Machine.ClusterID(),
		Voter:         server.Voter,
		PendingReason: m.joinPendingReason(RaftServers(r), health, server),
	}, nil
}

// checkDuplicateID rejects a join request from a second process that uses the ID of a running
// member. Two processes with one ID could vote twice in an election. Each process would also lack
// the log entries that the other process acknowledged.
func (m *Manager) checkDuplicateID(ctx context.Context, r *raft.Raft, request JoinRequest) error {
	if _, isMember := FindServer(RaftServers(r), request.ID); !isMember || request.ProcessInstanceID == "" {
		return nil
	}

	// Find out which process currently answers to the ID: this one, or the one that a poll reaches.
	running := StatusReport{ProcessInstanceID: m.instanceID, Address: m.cfg.Address}
	if request.ID != m.cfg.ID {
		var err error
		running, err = m.fetchStatus(ctx, request.ID)
		if err != nil {
			// No response: assume that the member restarted and sent this request. The result is nil unless
			// ctx is done.
			return context.Cause(ctx)
		}
	}

	if running.ProcessInstanceID == request.ProcessInstanceID {
		return nil
	}
	m.cfg.Conflicts.RecordDuplicateID(request.ID, running.Address, request.Address)
	return job.Errorf(job.Conflict, codeDuplicateNode, "node %s is already running at %s", request.ID, running.Address)
}

// joinPendingReason returns why joiner has not finished joining, or "" if it has finished. To
// finish, it must be a voter. In addition, either all voters must be healthy, or the cluster must be
// able to lose one more voter.
//
// This rule protects the quorum during a rolling replacement, in which an operator may stop the
// next node as soon as joiner has finished joining.
func (m *Manager) joinPendingReason(servers []api.Server, health *peerHealth, joiner api.Server) string {
	if !joiner.Voter {
		return reasonNotVoter
	}

	configIndex, _ := m.cfg.Machine.Configuration()
	followers := health.followers()
	var voters, healthy int
	// problem describes one unhealthy voter. A voter that is down needs an operator, so it replaces any
	// other problem. The others resolve by themselves, and only the first of them is kept.
	problem := ""

	for _, server := range servers {
		if !server.Voter {
			continue
		}
		voters++
		i := slices.IndexFunc(followers, func(f Follower) bool { return f.ID == server.ID })
		alive := i >= 0 && followers[i].Alive
		switch {
		case server.ID == m.cfg.ID:
			healthy++
		case !alive && server.ID == joiner.ID: // joiner sent this request, so it is running
			problem = cmp.Or(problem, "the leader has not received this node's status yet")
		case !alive:
			problem = fmt.Sprintf("voter %s is not responding, so the cluster cannot tolerate another failure; start it, or run `orrery cluster remove %s` if this node replaces it",
				server.ID, server.ID)
		case followers[i].LastReport.LastLogIndex < configIndex:
			problem = cmp.Or(problem, fmt.Sprintf("voter %s has not received the membership change yet", server.ID))
		default:
			healthy++
		}
	}

	// With more healthy voters than a quorum needs, the cluster can lose one. Otherwise the join is
	// pending, unless all voters are healthy, in which case problem is empty.
	if healthy > quorumSize(voters) {
		return ""
	}
	return problem
}

// validateJoin performs the checks that do not depend on the current members.
func (m *Manager) validateJoin(request JoinRequest) error {
	clusterID, schema := m.cfg.Machine.ClusterID(), m.cfg.Machine.SchemaVersion()
	switch {
	case request.ID == "" || request.Address == "":
		return job.Errorf(job.Invalid, "bad_request", "a join request must include the node's ID and address")
	case request.ClusterID != "" && request.ClusterID != clusterID:
		return job.Errorf(job.Conflict, codeForeignCluster,
			"node %s belongs to cluster %s, but this is cluster %s", request.ID, request.ClusterID, clusterID).
			WithHint("check --join; if this is the cluster that you want to keep, move that node's data directory aside and start it again")
	case request.MaxSchemaVersion < schema:
		return job.Errorf(job.Conflict, codeSchemaTooNew,
			"the cluster's database has schema version %d, but node %s (version %s) supports only up to version %d",
			schema, request.ID, request.Version, request.MaxSchemaVersion).
			WithHint("start it with the version of Orrery that the cluster runs: %s", m.cfg.Version)
	}
	return nil
}

// rejectFormerMember returns the error for a former member that asks to rejoin. It first confirms
// with a quorum that the node is no longer a member.
func (m *Manager) rejectFormerMember(ctx context.Context, r *raft.Raft, id, address string) error {
	// ReadIndex succeeds only if a quorum still follows the leader. Checking the term afterward proves
	// that this node was that leader throughout, so its configuration is current.
	term := m.node.ActiveLeaderTerm()
	if _, err := m.node.ReadIndex(ctx); err != nil {
		return err
	}
	if !m.node.IsLeader() || m.node.ActiveLeaderTerm() != term {
		return job.ErrNotLeader
	}

	if _, isMember := FindServer(RaftServers(r), id); isMember || m.isAppliedMember(id) {
		return job.ErrNotLeader // the removal is still in progress
	}
	if m.cfg.WasMember != nil && !m.cfg.WasMember(id) {
		// The leader has no record that this node was ever a member. However, the leader's data may
		// be older than the node's. Do not return codeNodeRemoved, because that code would stop the
		// node permanently.
		return job.Errorf(job.Conflict, "unknown_member", "%s", m.cfg.Conflicts.RecordUnknownMember(id, address))
	}
	return job.Errorf(job.Conflict, codeNodeRemoved,
		"node %s is no longer a member of this cluster: it was removed, or its data directory is out of date", id).
		WithHint("if the other nodes are healthy and have a leader, move its data directory aside and start it again with --join")
}

// addOrMoveServer adds a server to the Raft configuration, or changes its address.
//
// Another member may already have the same address in the configuration. If that member is still
// running there, addOrMoveServer returns an error. Otherwise, it first moves that member to a
// placeholder address (see placeholderAddress).
func (m *Manager) addOrMoveServer(ctx context.Context, r *raft.Raft, health *peerHealth, server api.Server) error {
	for _, other := range RaftServers(r) {
		if other.Address != server.Address || other.ID == server.ID {
			continue
		}

		runsThere := func(f Follower) bool { return f.ID == other.ID && f.Alive && f.LastReport.Address == server.Address }
		leaderRunsThere := other.ID == m.cfg.ID && m.cfg.Address == server.Address
		if leaderRunsThere || slices.ContainsFunc(health.followers(), runsThere) {
			return job.Errorf(job.Conflict, "address_taken",
				"nodes %s and %s both advertise the address %s", other.ID, server.ID, server.Address).
				WithHint("give each node its own address with --cluster or --advertise")
		}

		m.log.InfoContext(ctx, "another node has taken the address of a member", obs.PeerNode(other.ID), obs.Addr(other.Address))
		other.Address = placeholderAddress(other.ID, other.Address)
		if err := m.writeServerConfig(r, other); err != nil {
			return err
		}
	}
	return m.writeServerConfig(r, server)
}

// writeServerConfig adds or updates s in the Raft configuration and waits for the change to commit.
// It never demotes a voter.
func (m *Manager) writeServerConfig(r *raft.Raft, s api.Server) error {
	change := r.AddNonvoter
	if s.Voter {
		change = r.AddVoter
	}
	return configChangeError(change(raft.ServerID(s.ID), raft.ServerAddress(s.Address), 0, configChangeTimeout).Error())
}

// configChangeError translates Raft's error from a configuration change into an API error.
func configChangeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader),
		errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return job.ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return job.ErrOutcomeUnknown
	default:
		return fmt.Errorf("change cluster membership: %w", err)
	}
}

// lockConfigChanges serializes membership changes. Without the lock, a concurrent change could
// invalidate a caller's checks before the caller makes its own change.
func (m *Manager) lockConfigChanges(ctx context.Context) (release func(), err error) {
	if !chanutil.Acquire(ctx, m.configChangeLock) {
		return nil, context.Cause(ctx)
	}
	return func() { <-m.configChangeLock }, nil
}
