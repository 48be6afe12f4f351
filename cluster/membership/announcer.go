package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// announceInterval is how often a node checks whether it needs to send a join request.
	// announceTimeout is the timeout for one such request.
	announceInterval = time.Second
	announceTimeout  = 15 * time.Second
	// leaderlessCheckDelay is how long a member goes without a leader before it asks other nodes
	// whether it is still a member.
	leaderlessCheckDelay = 3 * time.Second
	// reannounceDelayAfterJoin is how long an admitted node waits for log entries before it sends
	// another join request.
	reannounceDelayAfterJoin = 5 * time.Second
)

// joinRequester sends join requests until the cluster lists this node at its current address.
type joinRequester struct {
	manager            *Manager
	raft               *raft.Raft
	leaderLastSeenAt   time.Time // last time that a leader was known
	nextAnnounceAt     time.Time // earliest time of the next join request
	membershipRecorded bool      // true once logstore.KeyWasMember has been stored
	announcing         bool      // a join request has been needed since this node was last registered
}

// RunAnnouncer keeps this node registered in the cluster at its current address, until ctx is done.
func (m *Manager) RunAnnouncer(ctx context.Context, r *raft.Raft) {
	if m.cfg.Peers == nil || m.cfg.Address == "" {
		return
	}

	requester := joinRequester{manager: m, raft: r, leaderLastSeenAt: time.Now()}
	for {
		if err := requester.announceIfNeeded(ctx); err != nil && ctx.Err() == nil {
			m.node.Fail(err)
			return
		}
		if !ctxutil.Sleep(ctx, announceInterval) {
			return
		}
	}
}

// announceIfNeeded runs one round of the announcer. It checks for copied nodes, records whether this
// node has joined, and sends a join request if announceReason returns a reason for sending one. If
// announceIfNeeded returns an error, the node stops.
func (jr *joinRequester) announceIfNeeded(ctx context.Context) error {
	m := jr.manager
	if err := jr.recordMembership(); err != nil {
		return err
	}

	// Two processes have the same node ID only if a data directory was copied. If this process is
	// the newer one and the cluster has a single member, assume that this process is the copy and
	// stop it. In a larger cluster, the leader decides which process is the copy. See
	// checkDuplicateID.
	if m.cfg.Conflicts.HasOlderClone() && len(RaftServers(jr.raft)) == 1 {
		return jr.stopAsRemoved(removalReasonDuplicateID)
	}

	jr.reportSecondGroup(ctx)

	// A non-voter has not finished joining. Store that, so that this node keeps sending join requests
	// after its promotion, until the leader replies that the join is complete.
	self, isMember := FindServer(RaftServers(jr.raft), m.cfg.ID)
	if isMember && !self.Voter && m.storedJoinPendingReason.Load() == nil {
		if err := m.setJoinPendingReason(reasonNotVoter); err != nil {
			return err
		}
	}

	reason := jr.announceReason()
	if reason == "" {
		if jr.announcing {
			m.log.InfoContext(ctx, "this node is a member of the cluster", obs.Addr(m.cfg.Address))
			jr.announcing = false
		}
		return nil
	}

	if time.Now().Before(jr.nextAnnounceAt) {
		return nil
	}
	jr.announcing = true
	return jr.requestJoin(ctx, reason)
}

// reportSecondGroup checks whether the cluster has split into two groups. This happens when a node
// starts from an old copy of a data directory and other nodes join it. Only the leader runs this
// check.
//
// The other group has its own leader, so its nodes do not reveal themselves by asking to join. This
// leader therefore polls each seed node that has never been a member. It records a conflict if the
// node has this cluster's ID but follows another leader.
func (jr *joinRequester) reportSecondGroup(ctx context.Context) {
	m := jr.manager
	if !m.node.IsLeader() || m.cfg.SeedNodeIDs == nil || m.cfg.WasMember == nil {
		return
	}

	for _, id := range m.cfg.SeedNodeIDs() {
		if _, isMember := FindServer(RaftServers(jr.raft), id); isMember || m.cfg.WasMember(id) {
			continue
		}

		timeoutCtx, cancel := context.WithTimeout(ctx, PollTimeout)
		report, err := m.fetchStatus(timeoutCtx, id)
		hasOtherLeader := report.Leader != "" && report.Leader != m.cfg.ID
		if err == nil && report.ClusterID == m.cfg.Machine.ClusterID() && hasOtherLeader {
			// This call records a conflict if a quorum confirms that the other node is not a member.
			_ = m.rejectFormerMember(timeoutCtx, jr.raft, id, report.Address)
		}
		cancel()
	}
}

// recordMembership stores logstore.KeyWasMember once this node has become a member. From then on,
// the node can no longer join a cluster as a new node.
func (jr *joinRequester) recordMembership() error {
	m := jr.manager
	if jr.membershipRecorded || !m.isAppliedMember(m.cfg.ID) {
		return nil
	}

	jr.membershipRecorded = true
	if id, err := m.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember); err != nil || id != "" {
		return err
	}
	return m.cfg.LogStore.Set(logstore.KeyWasMember, []byte(m.cfg.ID))
}

// announceReason returns the reason why this node must send a join request, or "" if there is none.
func (jr *joinRequester) announceReason() string {
	m := jr.manager
	if leader, _ := m.node.CurrentLeader(); leader != "" {
		jr.leaderLastSeenAt = time.Now()
	}

	self, isMember := FindServer(RaftServers(jr.raft), m.cfg.ID)
	switch {
	case !isMember:
		return "it is not a member yet"
	case m.storedJoinPendingReason.Load() != nil:
		return "it has not finished joining"
	case jr.raft.State() == raft.Leader:
		return "" // the leader corrects its own address in updateOwnAddress
	case self.Address != m.cfg.Address:
		return fmt.Sprintf("the cluster has its old address %s", self.Address)
	case time.Since(jr.leaderLastSeenAt) >= leaderlessCheckDelay:
		return "it has no contact with a leader"
	}
	return ""
}

// requestJoin sends a join request to each known node in turn until one accepts it.
func (jr *joinRequester) requestJoin(ctx context.Context, announceReason string) error {
	m := jr.manager
	request, err := jr.joinRequest()
	if err != nil {
		return err
	}

	// failure is the reason to log if no node accepts. Each failed request replaces it.
	failure := "no other node is known; specify one with --join"
	for _, id := range jr.nodesToAsk() {
		timeoutCtx, cancel := context.WithTimeout(ctx, announceTimeout)
		var reply JoinReply
		if id == m.cfg.ID {
			reply, err = m.handleJoin(timeoutCtx, request)
		} else {
			reply, err = peers.CallJSON[JoinReply](timeoutCtx, m.cfg.Peers, id, methodJoin, request)
		}
		cancel()

		switch {
		case err == nil:
			return jr.handleJoinReply(ctx, reply)
		case ctx.Err() != nil:
			return nil //nolint:nilerr // this node is shutting down
		}
		if fatal := jr.fatalJoinError(request, err); fatal != nil {
			return fatal
		}
		jr.recordRejection(id, err)
		failure = fmt.Sprintf("the request to node %s failed: %s", id, errorWithHint(err))
	}

	if m.repeats.Allow(announceReason + failure) {
		m.log.InfoContext(ctx, "this node cannot register with its cluster: "+announceReason, obs.Reason(failure)) //nolint:sloglint // announceReason is one of a few phrases
	}
	return nil
}

// recordRejection stores the reason why the node with the given ID rejected this node's join
// request. JoinRejection returns that reason. Network errors are not stored.
func (jr *joinRequester) recordRejection(id string, err error) {
	_, responded := errors.AsType[*job.Error](err)
	switch {
	case errors.Is(err, job.ErrNotLeader):
		jr.manager.joinRejection.Store(new("node " + id + " is running, but its cluster has no leader to admit this node; start any members that are stopped; " +
			"if a majority of the members have lost their data, empty nodes cannot replace them: see `orrery cluster recover --help` and /docs/operations/disaster-recovery"))
	case responded:
		jr.manager.joinRejection.Store(new(fmt.Sprintf("node %s rejected the join request and reported: %s", id, errorWithHint(err))))
	}
}

// handleJoinReply handles the leader's reply. A joining node repeats its request until the reply
// has no PendingReason.
func (jr *joinRequester) handleJoinReply(ctx context.Context, reply JoinReply) error {
	m := jr.manager
	m.joinRejection.Store(nil)
	alreadyJoined := reply.Voter && m.storedJoinPendingReason.Load() == nil
	if alreadyJoined {
		// Only the leader's log entries are missing. Give them time to arrive before asking again.
		jr.nextAnnounceAt = time.Now().Add(reannounceDelayAfterJoin)
		if m.repeats.Allow("admitted by " + reply.LeaderID) {
			m.log.InfoContext(ctx, "the leader has admitted this node; waiting for log entries",
				obs.Leader(reply.LeaderID), obs.Cluster(reply.ClusterID))
		}
		return nil
	}

	if reply.PendingReason != "" && m.repeats.Allow(reply.PendingReason) {
		m.log.InfoContext(ctx, "this node is joining the cluster",
			obs.Leader(reply.LeaderID), obs.Cluster(reply.ClusterID), obs.Reason(reply.PendingReason))
	}
	return m.setJoinPendingReason(reply.PendingReason)
}

func (jr *joinRequester) joinRequest() (JoinRequest, error) {
	m := jr.manager
	memberID, err := m.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember)
	return JoinRequest{
		ID:                m.cfg.ID,
		ProcessInstanceID: m.instanceID,
		Address:           m.cfg.Address,
		ClusterID:         m.cfg.Machine.ClusterID(),
		NeverJoined:       memberID == "",
		Version:           m.cfg.Version,
		MaxSchemaVersion:  m.cfg.NewestSchemaVersion,
	}, err
}

// nodesToAsk returns the nodes to send a join request to: first the leader, then the members in the
// local configuration, then the seed nodes.
func (jr *joinRequester) nodesToAsk() (ids []string) {
	m := jr.manager
	if m.node.IsLeader() {
		// The leader asks itself: it can be elected before it has finished joining, and there may be no
		// other member to ask.
		return []string{m.cfg.ID}
	}

	add := func(id string) {
		if id != "" && id != m.cfg.ID && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}

	leader, _ := m.node.CurrentLeader()
	add(leader)
	for _, s := range RaftServers(jr.raft) {
		add(s.ID)
	}
	if m.cfg.SeedNodeIDs != nil {
		for _, id := range m.cfg.SeedNodeIDs() {
			add(id)
		}
	}
	return ids
}

// fatalJoinError returns the error that must stop this node after a rejected join request, or nil
// if the node may retry.
func (jr *joinRequester) fatalJoinError(request JoinRequest, err error) error {
	rejection, ok := errors.AsType[*job.Error](err)
	if !ok {
		return nil
	}

	switch rejection.Code {
	case codeNodeRemoved:
		return jr.stopAsRemoved(request.ClusterID)
	case codeDuplicateNode:
		// This process runs on a copy of another node's data directory. Record permanently that the
		// copy must not run. Otherwise, the copy could be restarted while the original node is
		// down. It would then take the original's place with a stale log.
		return jr.stopAsRemoved(removalReasonDuplicateID)
	case codeSchemaTooNew:
		if request.NeverJoined {
			return errors.New(errorWithHint(err))
		}
	}
	return nil
}

// stopAsRemoved calls markRemovedAndStop, and returns the error that ends the announcer. It never returns nil.
func (jr *joinRequester) stopAsRemoved(mark string) error {
	if err := jr.manager.markRemovedAndStop(mark); err != nil {
		return err
	}
	return removalError(mark)
}

// errorWithHint returns the message of err, followed by its hint if it has one.
func errorWithHint(err error) string {
	if e, ok := errors.AsType[*job.Error](err); ok && e.Hint != "" {
		return e.Message + "; " + e.Hint
	}
	return err.Error()
}
