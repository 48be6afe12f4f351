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

// handleJoin serves a join request on the leader.
func (m *Manager) handleJoin(ctx context.Context, j JoinRequest) (JoinReply, error) {
	r, h, err := m.raftAndHealthIfLeader()
	if err != nil {
		return JoinReply{}, err
	}
	if err := m.validateJoin(j); err != nil {
		return JoinReply{}, err
	}
	if err := m.checkDuplicateID(ctx, r, j); err != nil {
		return JoinReply{}, err
	}
	release, err := m.lockConfigChanges(ctx)
	if err != nil {
		return JoinReply{}, err
	}
	defer release()
	if !m.node.IsLeader() {
		return JoinReply{}, m.node.UnavailableError() // this node lost leadership while waiting for the lock, so its configuration may include an uncommitted change
	}
	s, member := FindServer(RaftServers(r), j.ID)
	if !member && m.cfg.CheckSplitBrain != nil {
		// Check for a split brain before adding a member. CheckSplitBrain works only in a one-node
		// cluster, so it could not detect the problem afterward.
		if err := m.cfg.CheckSplitBrain(); err != nil {
			return JoinReply{}, err
		}
	}
	switch {
	case member && s.Address == j.Address:
	case !member && !j.NeverJoined:
		return JoinReply{}, m.rejectFormerMember(ctx, r, j.ID, j.Address)
	default:
		if err := m.addOrMoveServer(ctx, r, h, api.Server{ID: j.ID, Address: j.Address, Voter: s.Voter}); err != nil {
			return JoinReply{}, err
		}
		if member {
			m.log.InfoContext(ctx, "node address changed", obs.PeerNode(j.ID), obs.Addr(j.Address), obs.PreviousValue(s.Address))
		} else {
			m.log.InfoContext(ctx, "added a node as a non-voter; it will be promoted when it has caught up", obs.PeerNode(j.ID), obs.Addr(j.Address))
		}
	}
	return JoinReply{
		LeaderID:      m.cfg.ID,
		ClusterID:     m.cfg.Machine.ClusterID(),
		Voter:         s.Voter,
		PendingReason: m.joinPendingReason(RaftServers(r), h, s),
	}, nil
}

// checkDuplicateID rejects a join request from a second process that uses the ID of a running
// member. Two processes with one ID could vote twice in an election. Each process would also lack
// the log entries that the other process acknowledged.
func (m *Manager) checkDuplicateID(ctx context.Context, r *raft.Raft, j JoinRequest) error {
	if _, member := FindServer(RaftServers(r), j.ID); !member || j.ProcessInstanceID == "" {
		return nil
	}
	running := StatusReport{ProcessInstanceID: m.instanceID, Address: m.cfg.Address}
	if j.ID != m.cfg.ID {
		var err error
		running, err = m.fetchStatus(ctx, j.ID)
		if err != nil {
			return context.Cause(ctx) // No response: assume that the member restarted and sent this request. The result is nil unless ctx is done.
		}
	}
	if running.ProcessInstanceID == j.ProcessInstanceID {
		return nil
	}
	m.cfg.Conflicts.RecordDuplicateID(j.ID, running.Address, j.Address)
	return job.Errorf(job.Conflict, codeDuplicateNode, "node %s is already running at %s", j.ID, running.Address)
}

// joinPendingReason returns why server s has not finished joining, or "" if it has finished. To
// finish, s must be a voter. In addition, either all voters must be healthy, or the cluster must be
// able to lose one more voter.
//
// This rule protects the quorum during a rolling replacement, in which an operator may stop the
// next node as soon as s has finished joining.
func (m *Manager) joinPendingReason(servers []api.Server, h *peerHealth, s api.Server) string {
	if !s.Voter {
		return reasonNotVoter
	}
	changed, _ := m.cfg.Machine.Configuration()
	followers := h.followers(0)
	var voters, healthy int
	problem := ""
	for _, v := range servers {
		if !v.Voter {
			continue
		}
		voters++
		i := slices.IndexFunc(followers, func(f Follower) bool { return f.ID == v.ID })
		alive := i >= 0 && followers[i].Alive
		switch {
		case v.ID == m.cfg.ID:
			healthy++
		case !alive && v.ID == s.ID: // s sent this request, so it is running
			problem = cmp.Or(problem, "the leader has not received this node's status yet")
		case !alive:
			problem = fmt.Sprintf("voter %s is not responding, so the cluster cannot tolerate another failure; start it, or run `orrery cluster remove %s` if this node replaces it", v.ID, v.ID)
		case followers[i].LastReport.LastLogIndex < changed:
			problem = cmp.Or(problem, fmt.Sprintf("voter %s has not received the membership change yet", v.ID))
		default:
			healthy++
		}
	}
	if healthy > quorumSize(voters) {
		return ""
	}
	return problem
}

// validateJoin performs the checks that do not depend on the current members.
func (m *Manager) validateJoin(j JoinRequest) error {
	clusterID, schema := m.cfg.Machine.ClusterID(), m.cfg.Machine.SchemaVersion()
	switch {
	case j.ID == "" || j.Address == "":
		return job.Errorf(job.Invalid, "bad_request", "a join request must include the node's ID and address")
	case j.ClusterID != "" && j.ClusterID != clusterID:
		return job.Errorf(job.Conflict, codeForeignCluster, "node %s belongs to cluster %s, but this is cluster %s", j.ID, j.ClusterID, clusterID).
			WithHint("check --join; if this is the cluster that you want to keep, move that node's data directory aside and start it again")
	case j.MaxSchemaVersion < schema:
		return job.Errorf(job.Conflict, codeSchemaTooNew, "the cluster's database has schema version %d, but node %s (version %s) supports only up to version %d", schema, j.ID, j.Version, j.MaxSchemaVersion).
			WithHint("start it with the version of Orrery that the cluster runs: %s", m.cfg.Version)
	}
	return nil
}

// rejectFormerMember returns the error for a former member that asks to rejoin. It first confirms
// with a quorum that the node is no longer a member.
func (m *Manager) rejectFormerMember(ctx context.Context, r *raft.Raft, id, address string) error {
	term := m.node.ActiveLeaderTerm()
	if _, err := m.node.ReadIndex(ctx); err != nil {
		return err
	}
	if !m.node.IsLeader() || m.node.ActiveLeaderTerm() != term {
		return job.ErrNotLeader
	}
	if _, member := FindServer(RaftServers(r), id); member || m.isAppliedMember(id) {
		return job.ErrNotLeader // the removal is still in progress
	}
	if m.cfg.WasMember != nil && !m.cfg.WasMember(id) {
		// The leader has no record that this node was ever a member. However, the leader's data may
		// be older than the node's. Do not return codeNodeRemoved, because that code would stop the
		// node permanently.
		return job.Errorf(job.Conflict, "unknown_member", "%s", m.cfg.Conflicts.RecordUnknownMember(id, address))
	}
	return job.Errorf(job.Conflict, codeNodeRemoved, "node %s is no longer a member of this cluster: it was removed, or its data directory is out of date", id).
		WithHint("if the other nodes are healthy and have a leader, move its data directory aside and start it again with --join")
}

// addOrMoveServer adds server s to the Raft configuration, or changes its address.
//
// Another member may already have the same address in the configuration. If that member is still
// running there, addOrMoveServer returns an error. Otherwise, it first moves that member to a
// placeholder address (see placeholderAddress).
func (m *Manager) addOrMoveServer(ctx context.Context, r *raft.Raft, h *peerHealth, s api.Server) error {
	for _, other := range RaftServers(r) {
		if other.Address != s.Address || other.ID == s.ID {
			continue
		}
		runsThere := func(f Follower) bool { return f.ID == other.ID && f.Alive && f.LastReport.Address == s.Address }
		if other.ID == m.cfg.ID && m.cfg.Address == s.Address || slices.ContainsFunc(h.followers(0), runsThere) {
			return job.Errorf(job.Conflict, "address_taken", "nodes %s and %s both advertise the address %s", other.ID, s.ID, s.Address).
				WithHint("give each node its own address with --cluster or --advertise")
		}
		m.log.InfoContext(ctx, "another node has taken the address of a member", obs.PeerNode(other.ID), obs.Addr(other.Address))
		other.Address = placeholderAddress(other.ID, other.Address)
		if err := m.writeServerConfig(r, other); err != nil {
			return err
		}
	}
	return m.writeServerConfig(r, s)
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
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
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
	select {
	case m.configChangeLock <- struct{}{}:
		return func() { <-m.configChangeLock }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
