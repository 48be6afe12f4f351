package membership

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/obs"
)

const (
	// promotionStablePeriod is how long a node must respond to every poll before it is promoted to
	// voter.
	promotionStablePeriod = 2 * time.Second
	// nonVoterCleanupAfter caps how long a non-voter may be unresponsive before the leader removes
	// it.
	nonVoterCleanupAfter = time.Hour
	// reconcilerLogInterval is the shortest time between two log messages about the same node.
	reconcilerLogInterval = 5 * time.Second
)

// StartReconciler starts polling and reconciling the members for one term as leader. The returned
// function stops the reconciler and waits for it to finish.
func (m *Manager) StartReconciler(ctx context.Context, r *raft.Raft) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	h := newPeerHealth()
	if m.cfg.Peers == nil {
		close(h.firstPollDone)
	}
	m.peerHealth.Store(h)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if m.cfg.Peers == nil {
			t := reconciler{manager: m, raft: r, health: h, lastLoggedByNode: map[string]loggedMessage{}}
			t.updateOwnAddress(ctx)
			return
		}
		polled := make(chan struct{})
		go func() {
			defer close(polled)
			m.pollLoop(ctx, r, h)
		}()
		m.reconcileLoop(ctx, r, h)
		<-polled
	}()
	return func() {
		cancel()
		<-done
		m.peerHealth.CompareAndSwap(h, nil)
	}
}

// reconciler runs on the leader. It promotes non-voters that have caught up, removes dead servers
// and migrates the schema. It is used by a single goroutine.
type reconciler struct {
	manager          *Manager
	raft             *raft.Raft
	health           *peerHealth
	lastLoggedByNode map[string]loggedMessage
}

// loggedMessage records the last message logged about a node, so that repeats can be suppressed.
type loggedMessage struct {
	message  string
	loggedAt time.Time
}

// reconcileLoop runs the reconciler's steps every PollInterval until ctx is done.
func (m *Manager) reconcileLoop(ctx context.Context, r *raft.Raft, h *peerHealth) {
	t := reconciler{manager: m, raft: r, health: h, lastLoggedByNode: map[string]loggedMessage{}}
	if h.awaitFirstPoll(ctx) != nil {
		return
	}
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	for {
		for _, step := range []func(context.Context){t.updateOwnAddress, t.promoteCaughtUpNonVoter, t.removeDeadServer, t.migrateSchema} {
			if ctx.Err() == nil && m.node.IsLeader() {
				step(ctx)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// withChangeLock calls the given function while holding the membership change lock, unless ctx is
// done first.
func (r *reconciler) withChangeLock(ctx context.Context, do func() error) error {
	release, err := r.manager.lockConfigChanges(ctx)
	if err != nil {
		return err
	}
	defer release()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return do()
}

// warn logs a rate-limited warning about a failure. It logs nothing if ctx is done, because
// failures are expected once this node's term as leader has ended.
func (r *reconciler) warn(ctx context.Context, msg, id string, err error) {
	if ctx.Err() == nil && r.shouldLog(id, msg+err.Error()) {
		r.manager.log.WarnContext(ctx, msg, obs.PeerNode(id), obs.Err(err)) //nolint:sloglint // constant at every caller
	}
}

// shouldLog reports whether to log msg about the node with the given ID. For each node, it allows
// one message per reconcilerLogInterval. If msg repeats the previous message, the wait is at least
// a minute.
func (r *reconciler) shouldLog(id, msg string) bool {
	last := r.lastLoggedByNode[id]
	if since := time.Since(last.loggedAt); since < reconcilerLogInterval || last.message == msg && since < time.Minute {
		return false
	}
	r.lastLoggedByNode[id] = loggedMessage{message: msg, loggedAt: time.Now()}
	return true
}

// updateOwnAddress corrects the leader's own address in the Raft configuration if it has changed.
func (r *reconciler) updateOwnAddress(ctx context.Context) {
	m := r.manager
	s, ok := FindServer(RaftServers(r.raft), m.cfg.ID)
	if !ok || m.cfg.Address == "" || s.Address == m.cfg.Address {
		return
	}
	err := r.withChangeLock(ctx, func() error {
		oldAddress := s.Address
		s.Address = m.cfg.Address
		if err := m.addOrMoveServer(ctx, r.raft, r.health, s); err != nil {
			return err
		}
		m.log.InfoContext(ctx, "node address changed", obs.PeerNode(s.ID), obs.Addr(s.Address), obs.PreviousValue(oldAddress))
		return nil
	})
	if err != nil {
		r.warn(ctx, "cannot record this node's address", s.ID, err)
	}
}

// promoteCaughtUpNonVoter promotes at most one non-voter that has caught up.
func (r *reconciler) promoteCaughtUpNonVoter(ctx context.Context) {
	m := r.manager
	for _, s := range RaftServers(r.raft) {
		if s.Voter {
			continue
		}
		reason := r.health.promotionBlocker(s.ID, m.cfg.ID, m.cfg.Machine.SchemaVersion())
		if reason != "" {
			if _, known := r.lastLoggedByNode[s.ID]; !known {
				r.lastLoggedByNode[s.ID] = loggedMessage{loggedAt: time.Now()} // log nothing yet; most nodes catch up within reconcilerLogInterval
			} else if r.shouldLog(s.ID, reason) {
				m.log.InfoContext(ctx, "node is catching up and is not a voter yet", obs.PeerNode(s.ID), obs.Reason(reason))
			}
			continue
		}
		err := r.withChangeLock(ctx, func() error {
			current, ok := FindServer(RaftServers(r.raft), s.ID)
			if !ok || current.Voter || r.health.promotionBlocker(s.ID, m.cfg.ID, m.cfg.Machine.SchemaVersion()) != "" {
				return nil // the node's state changed while the reconciler waited for the lock
			}
			if err := r.removeDisplacedServers(ctx, current.Address); err != nil {
				return err
			}
			current.Voter = true
			if err := m.writeServerConfig(r.raft, current); err != nil {
				return err
			}
			m.log.InfoContext(ctx, "node has caught up and is now a voter", obs.PeerNode(s.ID))
			return nil
		})
		if err != nil {
			r.warn(ctx, "cannot promote node to voter", s.ID, err)
		}
		return
	}
}

// removeDisplacedServers removes the unresponsive servers whose address a new node has taken over
// (see placeholderAddress). Call it after the new node has caught up, but before the node is promoted
// to voter. Removing first keeps the promotion from increasing the quorum size.
func (r *reconciler) removeDisplacedServers(ctx context.Context, address string) error {
	for _, old := range RaftServers(r.raft) {
		if old.Address != placeholderAddress(old.ID, address) || r.health.alive(old.ID) {
			continue
		}
		if err := r.manager.checkRemovable(r.health, RaftServers(r.raft), RemoveRequest{ID: old.ID}); err != nil {
			return err
		}
		r.manager.log.InfoContext(ctx, "retiring a member because a new node has replaced it", obs.PeerNode(old.ID), obs.Addr(address))
		if err := r.manager.removeServer(ctx, r.raft, r.health, old.ID); err != nil {
			return err
		}
	}
	return nil
}

// promotionBlocker returns the reason why server id cannot be promoted to voter, or "" if it can.
func (h *peerHealth) promotionBlocker(id, self string, schema int) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	goal, now := h.leaderAppliedHistory[0], h.leaderAppliedHistory[appliedHistoryLen-1]
	switch {
	case s == nil || s.lastContact.IsZero():
		return "it has not responded yet"
	case !s.alive():
		return "it has stopped responding"
	case s.lastReport.SnapshotProgress != nil:
		p := s.lastReport.SnapshotProgress
		return fmt.Sprintf("it has received %s of a %s snapshot", obs.FormatBytes(p.Bytes), obs.FormatBytes(p.Size))
	case s.lastReport.Stopping:
		return "it is shutting down"
	case s.lastReport.DiskProblem != "":
		return "it has a disk problem: " + s.lastReport.DiskProblem
	case s.lastReport.MaxSchemaVersion < schema:
		return fmt.Sprintf("it runs version %s, which supports schema versions only up to %d", s.lastReport.Version, s.lastReport.MaxSchemaVersion)
	case s.lastReport.ClusterID == "" || h.pollCount < appliedHistoryLen || s.lastReport.AppliedIndex < goal:
		return fmt.Sprintf("it has applied %d%% of the log", s.lastReport.AppliedIndex*100/max(now, s.lastReport.AppliedIndex, 1))
	case s.lastReport.Leader != self || s.lastReport.SinceLeaderContact > LivenessTimeout:
		return "it is not in contact with the leader"
	case s.respondingSince.IsZero() || time.Since(s.respondingSince) < promotionStablePeriod:
		return "it started responding only recently"
	}
	return ""
}

// removeDeadServer removes servers that have been unresponsive for too long, one at a time. It
// removes a voter only if both of these conditions hold:
//   - At least MinVotersAfterCleanup voters would remain.
//   - A majority of the remaining voters are alive.
func (r *reconciler) removeDeadServer(ctx context.Context) {
	m := r.manager
	if r.deadNodeCleanupAfter() < 0 {
		return
	}
	for _, s := range RaftServers(r.raft) {
		if s.ID == m.cfg.ID || !r.isDead(s) {
			continue
		}
		err := r.withChangeLock(ctx, func() error {
			conf := RaftServers(r.raft)
			current, ok := FindServer(conf, s.ID)
			if !ok || !r.isDead(current) {
				return nil
			}
			if remaining, alive, _ := m.countVotersExcluding(r.health, conf, s.ID); current.Voter && (remaining < m.cfg.MinVotersAfterCleanup || alive < quorumSize(remaining)) {
				return nil
			}
			m.log.WarnContext(ctx, "removing a node that has been unresponsive for too long", obs.PeerNode(s.ID), obs.Elapsed(r.health.unresponsiveFor(s.ID)))
			return m.removeServer(ctx, r.raft, r.health, s.ID)
		})
		if err != nil {
			r.warn(ctx, "cannot remove dead node", s.ID, err)
			return
		}
	}
}

// deadNodeCleanupAfter returns how long a voter must be unresponsive before it is removed. A
// negative value disables removal.
func (r *reconciler) deadNodeCleanupAfter() time.Duration {
	cfg := &r.manager.cfg
	return cmp.Or(cfg.DeadNodeCleanupAfter, cfg.Machine.Settings().EffectiveSettings().RemoveDeadNodeAfter.Duration())
}

// isDead reports whether a server has been unresponsive for long enough to be removed.
func (r *reconciler) isDead(s api.Server) bool {
	limit := r.deadNodeCleanupAfter()
	if !s.Voter {
		limit = min(limit, nonVoterCleanupAfter)
	}
	return r.health.unresponsiveFor(s.ID) >= limit
}

// migrateSchema migrates the schema to the newest version that every server supports. It does
// nothing unless all servers are alive.
func (r *reconciler) migrateSchema(ctx context.Context) {
	m := r.manager
	have := m.cfg.Machine.SchemaVersion()
	to := m.cfg.NewestSchemaVersion
	if have >= to {
		return
	}
	for _, f := range m.Followers() {
		switch {
		case !f.Alive:
			if r.shouldLog("schema", f.ID) {
				m.log.InfoContext(ctx, "schema migration is waiting for a node that is not responding", obs.PeerNode(f.ID))
			}
			return
		case f.LastReport.MaxSchemaVersion <= have:
			if r.shouldLog("schema", f.ID) {
				m.log.InfoContext(ctx, "schema migration is waiting for a node that runs an older version", obs.PeerNode(f.ID))
			}
			return
		}
		to = min(to, f.LastReport.MaxSchemaVersion)
	}
	if err := m.node.MigrateSchema(ctx, to); err != nil {
		r.warn(ctx, "schema migration failed", m.cfg.ID, err)
		return
	}
	m.log.InfoContext(ctx, "migrated the schema to a newer version that all nodes support", obs.SchemaVersion(to))
}
