package membership

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// configChangeTimeout is how long a membership change may wait for the previous change to
	// finish.
	configChangeTimeout = 10 * time.Second
	// removalNotifyTimeout limits how long the leader tries to notify a removed node.
	removalNotifyTimeout = 2 * time.Second
)

// ErrRemoved is the error with which a node stops, or fails to start, after it has been removed
// from its cluster.
var ErrRemoved = errors.New("this node was removed from its cluster; if the other nodes are healthy and have a leader, move this node's data directory aside and start it again with --join")

// errDuplicateID is returned by a node that was started while another process was running with its ID.
var errDuplicateID = errors.New("another process was running with the same node ID, so this data directory is a copy, or a copy has replaced this node; " +
	"if the other process is a member of a healthy cluster (`orrery cluster status`), leave it running even if it is the copy; then move this directory aside and start this node again with --join, so that it joins as a new node; " +
	"if this directory has accepted jobs of its own, `orrery cluster recover` turns it into a separate cluster")

// removalReasonDuplicateID is the value of logstore.KeyRemovedFromCluster on a node that stopped
// because its data directory was copied from another node. On a node that was removed normally,
// that key holds the cluster ID.
const removalReasonDuplicateID = "duplicate"

// RemoveRequest asks the leader to remove a node. Force allows the removal even if the remaining
// voters would lack a quorum.
type RemoveRequest struct {
	ID    string `json:"id"`
	Force bool   `json:"force,omitempty"`
}

// handleRemove serves a removal request on the leader.
func (m *Manager) handleRemove(ctx context.Context, request RemoveRequest) error {
	r, health, err := m.raftAndHealthIfLeader()
	if err != nil {
		return err
	}
	if err := health.awaitFirstPoll(ctx); err != nil {
		return err
	}

	if err := m.removePeerOrResign(ctx, r, health, request); err != nil {
		return err
	}
	if request.ID != m.cfg.ID {
		return nil
	}

	// This node has transferred leadership. The caller must ask the new leader itself: this node stops
	// as soon as it is removed, so it could not relay the reply.
	return job.ErrNotLeader
}

// removePeerOrResign removes the requested server. If that server is this node, the method only
// transfers leadership. The caller must then ask the new leader to remove this node.
func (m *Manager) removePeerOrResign(ctx context.Context, r *raft.Raft, health *peerHealth, request RemoveRequest) error {
	release, err := m.lockConfigChanges(ctx)
	if err != nil {
		return err
	}
	defer release()

	conf := RaftServers(r)
	if _, ok := FindServer(conf, request.ID); !ok {
		return memberNotFoundError(request.ID)
	}
	if err := m.checkRemovable(health, conf, request); err != nil {
		return err
	}

	if request.ID == m.cfg.ID {
		_, err := m.transferTo(ctx, r, health, "")
		return err
	}

	if m.cfg.Handover != nil && health.alive(request.ID) {
		if err := m.cfg.Handover.Drain(ctx, request.ID, true); err != nil {
			m.log.WarnContext(ctx, "could not drain a node before its removal", obs.PeerNode(request.ID), obs.Err(err))
		}
		if err := context.Cause(ctx); err != nil {
			return err
		}
		// Other nodes may have failed during the drain.
		if err := m.checkRemovable(health, conf, request); err != nil {
			return err
		}
	}
	return m.removeServer(ctx, r, health, request.ID)
}

func memberNotFoundError(id string) error {
	return job.Errorf(job.NotFound, "member_not_found", "node %s is not a member of this cluster", id).
		WithHint("list the members with `orrery cluster members`")
}

// checkRemovable returns an error if a server must not be removed. The last voter can never be
// removed. A removal that would leave the cluster without a quorum is allowed only if request.Force is
// set.
func (m *Manager) checkRemovable(health *peerHealth, conf []api.Server, request RemoveRequest) error {
	if s, _ := FindServer(conf, request.ID); !s.Voter {
		return nil
	}

	remaining, alive, unresponsive := m.countVotersExcluding(health, conf, request.ID)
	switch {
	case remaining == 0:
		return job.Errorf(job.Conflict, "last_voter", "node %s is the only voter and cannot be removed", request.ID).
			WithHint("add another node first, and wait until it is a voter")
	case alive < quorumSize(remaining) && !request.Force:
		return job.Errorf(job.Conflict, "no_quorum",
			"without node %s, only %d of the %d remaining voters would be reachable, so the cluster would lose its quorum",
			request.ID, alive, remaining).
			WithHint("first restart %s or add other nodes, or force the removal", strings.Join(unresponsive, ", "))
	}
	return nil
}

// countVotersExcluding returns the number of voters other than id, how many of those voters are
// alive, and the IDs of those that are unresponsive.
func (m *Manager) countVotersExcluding(health *peerHealth, conf []api.Server, id string) (remaining, alive int, unresponsive []string) {
	for _, s := range conf {
		switch {
		case !s.Voter || s.ID == id:
			continue
		case s.ID == m.cfg.ID || health.alive(s.ID):
			alive++
		default:
			unresponsive = append(unresponsive, s.ID)
		}
		remaining++
	}
	return remaining, alive, unresponsive
}

func quorumSize(voters int) int { return voters/2 + 1 }

// removeServer removes another server from the configuration and notifies it. The caller must hold
// the lock from lockConfigChanges.
func (m *Manager) removeServer(ctx context.Context, r *raft.Raft, health *peerHealth, id string) error {
	if m.cfg.SaveMembers != nil {
		m.cfg.SaveMembers(ctx)
	}

	// Check this first, because the leader forgets the server's health once it has been removed.
	alive := health.alive(id)
	if err := configChangeError(r.RemoveServer(raft.ServerID(id), 0, configChangeTimeout).Error()); err != nil {
		return err
	}
	m.log.InfoContext(ctx, "node removed", obs.PeerNode(id))

	if alive {
		_, err := peers.CallJSONWithin[struct{}](ctx, removalNotifyTimeout, m.cfg.Peers, id,
			MethodNotifyRemoved, m.cfg.Machine.ClusterID())
		if err != nil {
			// Failing to notify the node is harmless. When the removed node loses contact with the
			// leader, it sends a join request, and learns about its removal from the response.
			m.log.DebugContext(ctx, "could not notify the removed node", obs.PeerNode(id), obs.Err(err))
		}
	}
	return nil
}

// handleRemovalNotice handles the leader's notice that this node was removed, by stopping this node
// permanently. It rejects a notice from another cluster.
func (m *Manager) handleRemovalNotice(clusterID string) error {
	if localCluster := m.cfg.Machine.ClusterID(); localCluster != "" && localCluster != clusterID {
		return job.Errorf(job.Conflict, codeForeignCluster, "node %s belongs to cluster %s", m.cfg.ID, localCluster)
	}
	return m.markRemovedAndStop(clusterID)
}

// markRemovedAndStop records that this node was removed, and stops the node permanently. The
// argument is the value to record: either the ID of the cluster that removed the node, or
// removalReasonDuplicateID.
func (m *Manager) markRemovedAndStop(mark string) error {
	if err := m.cfg.LogStore.Set(logstore.KeyRemovedFromCluster, []byte(mark)); err != nil {
		return fmt.Errorf("record that this node was removed: %w", err)
	}
	m.node.Fail(removalError(mark))
	return nil
}

func removalError(mark string) error {
	if mark == removalReasonDuplicateID {
		return errDuplicateID
	}
	return ErrRemoved
}

// CheckRemoved returns ErrRemoved or errDuplicateID if the log store records that this node was
// removed or is a duplicate. Such a node must not start.
func (m *Manager) CheckRemoved() error {
	mark, err := m.cfg.LogStore.StringOrEmpty(logstore.KeyRemovedFromCluster)
	if err == nil && mark != "" {
		return removalError(mark)
	}
	return err
}
