package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/obs"
)

const (
	// announceInterval is how often a node looks whether the cluster knows it, and tries
	// to tell it otherwise; announceTimeout bounds one try.
	announceInterval = time.Second
	announceTimeout  = 15 * time.Second
	// leaderlessCheckDelay is after how long without a leader a member asks the others whether
	// it still is one.
	leaderlessCheckDelay = 3 * time.Second
	// reannounceDelayAfterJoin is how long a node that was admitted waits for the first entries
	// before it asks again.
	reannounceDelayAfterJoin = 5 * time.Second
)

// announcer sees to it that the cluster knows this node, at its right address.
type announcer struct {
	manager            *Manager
	raft               *raft.Raft
	leaderLastSeenAt   time.Time // when there was a leader
	nextAnnounceAt     time.Time // when to announce again at the earliest
	membershipRecorded bool      // logstore.KeyWasMember is set
	lastLogged         loggedMessage
}

// RunAnnouncer makes sure that the cluster knows this node and its address, until ctx ends.
func (m *Manager) RunAnnouncer(ctx context.Context, r *raft.Raft) {
	if m.cfg.Peers == nil || m.cfg.Address == "" {
		return
	}
	b := announcer{manager: m, raft: r, leaderLastSeenAt: time.Now()}
	tick := time.NewTicker(announceInterval)
	defer tick.Stop()
	for {
		if err := b.announceIfNeeded(ctx); err != nil && ctx.Err() == nil {
			m.node.Fail(err)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// announceIfNeeded announces this node if the cluster doesn't know it as it is. Its errors end the
// node.
func (an *announcer) announceIfNeeded(ctx context.Context) error {
	if err := an.recordMembership(); err != nil {
		return err
	}
	// With other members, the leader decides which process is the copy: see checkDuplicateID.
	if an.manager.cfg.Conflicts.HasOlderClone() && len(Servers(an.raft)) == 1 {
		return cmp.Or(an.manager.markRemovedAndStop(removalReasonDuplicateID), ErrDuplicateID)
	}
	reason := an.announceReason()
	if reason == "" {
		if an.lastLogged.message != "" {
			an.manager.log.InfoContext(ctx, "this node is a member of the cluster", obs.Addr(an.manager.cfg.Address))
			an.lastLogged = loggedMessage{}
		}
		return nil
	}
	if time.Now().Before(an.nextAnnounceAt) {
		return nil
	}
	return an.announce(ctx, reason)
}

// recordMembership notes, once and for all, that this node is a member: from then on it can't
// join as a fresh one.
func (an *announcer) recordMembership() error {
	if an.membershipRecorded {
		return nil
	}
	n := an.manager
	_, conf := n.cfg.Machine.Configuration()
	if conf == nil || !slices.ContainsFunc(raft.DecodeConfiguration(conf).Servers, func(s raft.Server) bool { return string(s.ID) == n.cfg.ID }) {
		return nil
	}
	an.membershipRecorded = true
	if id, err := n.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember); err != nil || id != "" {
		return err
	}
	return n.cfg.LogStore.Set(logstore.KeyWasMember, []byte(n.cfg.ID))
}

// announceReason says why this node must speak with the cluster, "" when it need not.
func (an *announcer) announceReason() string {
	n := an.manager
	if leader, _ := n.node.CurrentLeader(); leader != "" {
		an.leaderLastSeenAt = time.Now()
	}
	s, member := FindServer(Servers(an.raft), n.cfg.ID)
	if member && !s.Voter {
		n.storedJoinPendingReason.CompareAndSwap(nil, new(reasonNotVoter))
	}
	switch {
	case !member:
		return "it is no member yet"
	case n.storedJoinPendingReason.Load() != nil:
		return "it has not finished joining"
	case an.raft.State() == raft.Leader:
		return "" // see updateOwnAddress
	case s.Address != n.cfg.Address:
		return fmt.Sprintf("the cluster knows it at %s", s.Address)
	case time.Since(an.leaderLastSeenAt) >= leaderlessCheckDelay:
		return "it hears of no leader"
	}
	return ""
}

// announce tells the first node that listens who and where this one is.
func (an *announcer) announce(ctx context.Context, announceReason string) error {
	n := an.manager
	j, err := an.joinRequest()
	if err != nil {
		return err
	}
	reason := "no other node is known: name one with --join"
	for _, id := range an.nodesToAsk() {
		timeoutCtx, cancel := context.WithTimeout(ctx, announceTimeout)
		a, err := peers.CallJSON[JoinReply](timeoutCtx, n.cfg.Peers, id, MethodJoin, j)
		cancel()
		switch {
		case err == nil:
			an.handleJoinReply(ctx, a)
			return nil
		case ctx.Err() != nil:
			return nil //nolint:nilerr // this node stops
		}
		if fatal := an.fatalJoinError(j, err); fatal != nil {
			return fatal
		}
		reason = fmt.Sprintf("node %s answers: %s", id, errorWithHint(err))
	}
	if an.shouldLog(announceReason + reason) {
		n.log.InfoContext(ctx, "this node is not in touch with its cluster: "+announceReason, obs.Reason(reason)) //nolint:sloglint // one of a few sentences
	}
	return nil
}

// handleJoinReply handles the leader's reply. A joining node keeps asking until nothing is pending.
func (an *announcer) handleJoinReply(ctx context.Context, reply JoinReply) {
	n := an.manager
	switch {
	case reply.Voter && n.storedJoinPendingReason.Load() == nil:
		an.nextAnnounceAt = time.Now().Add(reannounceDelayAfterJoin)
		if an.shouldLog("admitted by " + reply.LeaderID) {
			n.log.InfoContext(ctx, "the cluster knows this node, which waits for entries", obs.Leader(reply.LeaderID), obs.Cluster(reply.ClusterID))
		}
	case reply.PendingReason == "":
		n.storedJoinPendingReason.Store(nil)
	default:
		n.storedJoinPendingReason.Store(&reply.PendingReason)
		if an.shouldLog(reply.PendingReason) {
			n.log.InfoContext(ctx, "this node is joining the cluster", obs.Leader(reply.LeaderID), obs.Cluster(reply.ClusterID), obs.Reason(reply.PendingReason))
		}
	}
}

// joinRequest describes this node to the cluster.
func (an *announcer) joinRequest() (JoinRequest, error) {
	n := an.manager
	memberID, err := n.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember)
	return JoinRequest{
		ID: n.cfg.ID, ProcessInstanceID: n.instanceID, Address: n.cfg.Address, HTTPAddress: n.cfg.HTTPAddress, ClusterID: n.cfg.Machine.ClusterID(), NeverJoined: memberID == "",
		Version: n.cfg.Version, MaxSchemaVersion: n.cfg.NewestSchemaVersion,
	}, err
}

// nodesToAsk returns whom to ask: the leader, the members as this node knows them, and
// whoever else may know the cluster.
func (an *announcer) nodesToAsk() (ids []string) {
	n := an.manager
	add := func(id string) {
		if id != "" && id != n.cfg.ID && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	leader, _ := n.node.CurrentLeader()
	add(leader)
	for _, s := range Servers(an.raft) {
		add(s.ID)
	}
	if n.cfg.SeedNodeIDs != nil {
		for _, id := range n.cfg.SeedNodeIDs() {
			add(id)
		}
	}
	return ids
}

// fatalJoinError returns the error with which this node must end after a refusal, nil when it
// may try again.
func (an *announcer) fatalJoinError(j JoinRequest, err error) error {
	e, ok := errors.AsType[*job.Error](err)
	if !ok {
		return nil
	}
	switch e.Code {
	case codeNodeRemoved:
		if err := an.manager.markRemovedAndStop(j.ClusterID); err != nil {
			return err
		}
		return ErrRemoved
	case codeDuplicateNode:
		// Permanent, or a restarted copy would take over with its stale log when the original is down.
		return cmp.Or(an.manager.markRemovedAndStop(removalReasonDuplicateID), ErrDuplicateID)
	case codeSchemaTooNew:
		if j.NeverJoined {
			return errors.New(errorWithHint(err))
		}
	}
	return nil
}

// errorWithHint is an error with what to do about it.
func errorWithHint(err error) string {
	if e, ok := errors.AsType[*job.Error](err); ok && e.Hint != "" {
		return e.Message + "; " + e.Hint
	}
	return err.Error()
}

// shouldLog reports whether it is time to log something.
func (an *announcer) shouldLog(msg string) bool {
	const repeatInterval = 30 * time.Second
	if an.lastLogged.message == msg && time.Since(an.lastLogged.loggedAt) < repeatInterval {
		return false
	}
	an.lastLogged = loggedMessage{message: msg, loggedAt: time.Now()}
	return true
}
