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
	a := announcer{manager: m, raft: r, leaderLastSeenAt: time.Now()}
	tick := time.NewTicker(announceInterval)
	defer tick.Stop()
	for {
		if err := a.announceIfNeeded(ctx); err != nil && ctx.Err() == nil {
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
	m := an.manager
	_, conf := m.cfg.Machine.Configuration()
	if conf == nil || !slices.ContainsFunc(raft.DecodeConfiguration(conf).Servers, func(s raft.Server) bool { return string(s.ID) == m.cfg.ID }) {
		return nil
	}
	an.membershipRecorded = true
	if id, err := m.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember); err != nil || id != "" {
		return err
	}
	return m.cfg.LogStore.Set(logstore.KeyWasMember, []byte(m.cfg.ID))
}

// announceReason says why this node must speak with the cluster, "" when it need not.
func (an *announcer) announceReason() string {
	m := an.manager
	if leader, _ := m.node.CurrentLeader(); leader != "" {
		an.leaderLastSeenAt = time.Now()
	}
	s, member := FindServer(Servers(an.raft), m.cfg.ID)
	if member && !s.Voter {
		m.storedJoinPendingReason.CompareAndSwap(nil, new(reasonNotVoter))
	}
	switch {
	case !member:
		return "it is no member yet"
	case m.storedJoinPendingReason.Load() != nil:
		return "it has not finished joining"
	case an.raft.State() == raft.Leader:
		return "" // see updateOwnAddress
	case s.Address != m.cfg.Address:
		return fmt.Sprintf("the cluster knows it at %s", s.Address)
	case time.Since(an.leaderLastSeenAt) >= leaderlessCheckDelay:
		return "it hears of no leader"
	}
	return ""
}

// announce tells the first node that listens who and where this one is.
func (an *announcer) announce(ctx context.Context, announceReason string) error {
	m := an.manager
	j, err := an.joinRequest()
	if err != nil {
		return err
	}
	reason := "no other node is known: name one with --join"
	for _, id := range an.nodesToAsk() {
		timeoutCtx, cancel := context.WithTimeout(ctx, announceTimeout)
		r, err := peers.CallJSON[JoinReply](timeoutCtx, m.cfg.Peers, id, MethodJoin, j)
		cancel()
		switch {
		case err == nil:
			an.handleJoinReply(ctx, r)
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
		m.log.InfoContext(ctx, "this node is not in touch with its cluster: "+announceReason, obs.Reason(reason)) //nolint:sloglint // one of a few sentences
	}
	return nil
}

// handleJoinReply handles the leader's reply. A joining node keeps asking until nothing is pending.
func (an *announcer) handleJoinReply(ctx context.Context, reply JoinReply) {
	m := an.manager
	switch {
	case reply.Voter && m.storedJoinPendingReason.Load() == nil:
		an.nextAnnounceAt = time.Now().Add(reannounceDelayAfterJoin)
		if an.shouldLog("admitted by " + reply.LeaderID) {
			m.log.InfoContext(ctx, "the cluster knows this node, which waits for entries", obs.Leader(reply.LeaderID), obs.Cluster(reply.ClusterID))
		}
	case reply.PendingReason == "":
		m.storedJoinPendingReason.Store(nil)
	default:
		m.storedJoinPendingReason.Store(&reply.PendingReason)
		if an.shouldLog(reply.PendingReason) {
			m.log.InfoContext(ctx, "this node is joining the cluster", obs.Leader(reply.LeaderID), obs.Cluster(reply.ClusterID), obs.Reason(reply.PendingReason))
		}
	}
}

// joinRequest describes this node to the cluster.
func (an *announcer) joinRequest() (JoinRequest, error) {
	m := an.manager
	memberID, err := m.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember)
	return JoinRequest{
		ID: m.cfg.ID, ProcessInstanceID: m.instanceID, Address: m.cfg.Address, HTTPAddress: m.cfg.HTTPAddress, ClusterID: m.cfg.Machine.ClusterID(), NeverJoined: memberID == "",
		Version: m.cfg.Version, MaxSchemaVersion: m.cfg.NewestSchemaVersion,
	}, err
}

// nodesToAsk returns whom to ask: the leader, the members as this node knows them, and
// whoever else may know the cluster.
func (an *announcer) nodesToAsk() (ids []string) {
	m := an.manager
	add := func(id string) {
		if id != "" && id != m.cfg.ID && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	leader, _ := m.node.CurrentLeader()
	add(leader)
	for _, s := range Servers(an.raft) {
		add(s.ID)
	}
	if m.cfg.SeedNodeIDs != nil {
		for _, id := range m.cfg.SeedNodeIDs() {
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
