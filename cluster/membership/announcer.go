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
	// postAdmitDelay is how long a node that was admitted waits for the first entries
	// before it asks again.
	postAdmitDelay = 5 * time.Second
)

// announcer sees to it that the cluster knows this node, at its right address.
type announcer struct {
	m              *Manager
	raft           *raft.Raft
	lastLeaderSeen time.Time // when there was a leader
	nextAnnounce   time.Time // when to announce again at the earliest
	joinedBefore   bool      // logstore.KeyWasMember is set
	lastLogged     loggedMessage
}

// RunAnnouncer makes sure that the cluster knows this node and its address, until ctx ends.
func (m *Manager) RunAnnouncer(ctx context.Context, r *raft.Raft) {
	if m.cfg.Peers == nil || m.cfg.Address == "" {
		return
	}
	b := announcer{m: m, raft: r, lastLeaderSeen: time.Now()}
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
func (b *announcer) announceIfNeeded(ctx context.Context) error {
	if err := b.recordMembership(); err != nil {
		return err
	}
	// With other members, the leader decides which process is the copy: see checkDuplicateID.
	if b.m.cfg.Conflicts.HasOlderClone() && len(Servers(b.raft)) == 1 {
		return cmp.Or(b.m.stopPermanently(removedAsDuplicate), ErrDuplicateID)
	}
	reason := b.announceReason()
	if reason == "" {
		if b.lastLogged.message != "" {
			b.m.log.InfoContext(ctx, "this node is a member of the cluster", obs.Addr(b.m.cfg.Address))
			b.lastLogged = loggedMessage{}
		}
		return nil
	}
	if time.Now().Before(b.nextAnnounce) {
		return nil
	}
	return b.announce(ctx, reason)
}

// recordMembership notes, once and for all, that this node is a member: from then on it can't
// join as a fresh one.
func (b *announcer) recordMembership() error {
	if b.joinedBefore {
		return nil
	}
	n := b.m
	_, conf := n.cfg.Machine.Configuration()
	if conf == nil || !slices.ContainsFunc(raft.DecodeConfiguration(conf).Servers, func(s raft.Server) bool { return string(s.ID) == n.cfg.ID }) {
		return nil
	}
	b.joinedBefore = true
	if id, err := n.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember); err != nil || id != "" {
		return err
	}
	return n.cfg.LogStore.Set(logstore.KeyWasMember, []byte(n.cfg.ID))
}

// announceReason says why this node must speak with the cluster, "" when it need not.
func (b *announcer) announceReason() string {
	n := b.m
	if leader, _ := n.node.CurrentLeader(); leader != "" {
		b.lastLeaderSeen = time.Now()
	}
	s, member := FindServer(Servers(b.raft), n.cfg.ID)
	if member && !s.Voter {
		n.joinPending.CompareAndSwap(nil, new(reasonNotVoter))
	}
	switch {
	case !member:
		return "it is no member yet"
	case n.joinPending.Load() != nil:
		return "it has not finished joining"
	case b.raft.State() == raft.Leader:
		return "" // see updateOwnAddress
	case s.Address != n.cfg.Address:
		return fmt.Sprintf("the cluster knows it at %s", s.Address)
	case time.Since(b.lastLeaderSeen) >= leaderlessCheckDelay:
		return "it hears of no leader"
	}
	return ""
}

// announce tells the first node that listens who and where this one is.
func (b *announcer) announce(ctx context.Context, announceReason string) error {
	n := b.m
	j, err := b.joinRequest()
	if err != nil {
		return err
	}
	reason := "no other node is known: name one with --join"
	for _, id := range b.nodesToAsk() {
		timeoutCtx, cancel := context.WithTimeout(ctx, announceTimeout)
		a, err := peers.CallJSON[JoinReply](timeoutCtx, n.cfg.Peers, id, MethodJoin, j)
		cancel()
		switch {
		case err == nil:
			b.handleJoinReply(ctx, a)
			return nil
		case ctx.Err() != nil:
			return nil //nolint:nilerr // this node stops
		}
		if fatal := b.fatalJoinError(j, err); fatal != nil {
			return fatal
		}
		reason = fmt.Sprintf("node %s answers: %s", id, errorWithHint(err))
	}
	if b.shouldLog(announceReason + reason) {
		n.log.InfoContext(ctx, "this node is not in touch with its cluster: "+announceReason, obs.Reason(reason)) //nolint:sloglint // one of a few sentences
	}
	return nil
}

// handleJoinReply handles the leader's reply. A joining node keeps asking until nothing is pending.
func (b *announcer) handleJoinReply(ctx context.Context, reply JoinReply) {
	n := b.m
	switch {
	case reply.Voter && n.joinPending.Load() == nil:
		b.nextAnnounce = time.Now().Add(postAdmitDelay)
		if b.shouldLog("admitted by " + reply.Leader) {
			n.log.InfoContext(ctx, "the cluster knows this node, which waits for entries", obs.Leader(reply.Leader), obs.Cluster(reply.Cluster))
		}
	case reply.PendingReason == "":
		n.joinPending.Store(nil)
	default:
		n.joinPending.Store(&reply.PendingReason)
		if b.shouldLog(reply.PendingReason) {
			n.log.InfoContext(ctx, "this node is joining the cluster", obs.Leader(reply.Leader), obs.Cluster(reply.Cluster), obs.Reason(reply.PendingReason))
		}
	}
}

// joinRequest describes this node to the cluster.
func (b *announcer) joinRequest() (JoinRequest, error) {
	n := b.m
	memberID, err := n.cfg.LogStore.StringOrEmpty(logstore.KeyWasMember)
	return JoinRequest{
		ID: n.cfg.ID, Instance: n.instanceID, Address: n.cfg.Address, HTTP: n.cfg.HTTP, Cluster: n.cfg.Machine.ClusterID(), NeverJoined: memberID == "",
		Version: n.cfg.Version, Schema: n.cfg.NewestSchema,
	}, err
}

// nodesToAsk returns whom to ask: the leader, the members as this node knows them, and
// whoever else may know the cluster.
func (b *announcer) nodesToAsk() (ids []string) {
	n := b.m
	add := func(id string) {
		if id != "" && id != n.cfg.ID && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	leader, _ := n.node.CurrentLeader()
	add(leader)
	for _, s := range Servers(b.raft) {
		add(s.ID)
	}
	if n.cfg.SeedNodes != nil {
		for _, id := range n.cfg.SeedNodes() {
			add(id)
		}
	}
	return ids
}

// fatalJoinError returns the error with which this node must end after a refusal, nil when it
// may try again.
func (b *announcer) fatalJoinError(j JoinRequest, err error) error {
	e, ok := errors.AsType[*job.Error](err)
	if !ok {
		return nil
	}
	switch e.Code {
	case codeRemoved:
		if err := b.m.stopPermanently(j.Cluster); err != nil {
			return err
		}
		return ErrRemoved
	case codeDuplicate:
		// Permanent, or a restarted copy would take over with its stale log when the original is down.
		return cmp.Or(b.m.stopPermanently(removedAsDuplicate), ErrDuplicateID)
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
func (b *announcer) shouldLog(msg string) bool {
	const repeatInterval = 30 * time.Second
	if b.lastLogged.message == msg && time.Since(b.lastLogged.at) < repeatInterval {
		return false
	}
	b.lastLogged = loggedMessage{message: msg, at: time.Now()}
	return true
}
