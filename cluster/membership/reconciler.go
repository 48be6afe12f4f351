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
	// promotionStablePeriod is how long a node must have answered every question before it gets a
	// vote.
	promotionStablePeriod = 2 * time.Second
	// nonVoterCleanupAfter is after how long a silent node goes that never became a voter.
	nonVoterCleanupAfter = time.Hour
	// reconcilerLogInterval is the shortest time between two log messages about the same node.
	reconcilerLogInterval = 5 * time.Second
)

// StartReconciler looks after the members for as long as this node leads, and returns what
// ends that and waits.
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

// reconciler brings the members to what they should be, as long as this node leads: who has
// caught up gets a vote, who has been silent for long is removed. One goroutine uses it.
type reconciler struct {
	manager          *Manager
	raft             *raft.Raft
	health           *peerHealth
	lastLoggedByNode map[string]loggedMessage // what was logged of whom
}

// loggedMessage is the last line about a node, so that the log does not repeat itself.
type loggedMessage struct {
	message  string
	loggedAt time.Time
}

// reconcileLoop promotes, cleans up and migrates until ctx ends.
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

// withChangeLock does one thing to the members, if it is still wanted by then.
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

// warn logs what has gone wrong, unless it is only that the term is over.
func (r *reconciler) warn(ctx context.Context, msg, id string, err error) {
	if ctx.Err() == nil && r.shouldLog(id, msg+err.Error()) {
		r.manager.log.WarnContext(ctx, msg, obs.PeerNode(id), obs.Err(err)) //nolint:sloglint // constant at every caller
	}
}

// shouldLog reports whether it is time to log something of a node.
func (r *reconciler) shouldLog(id, msg string) bool {
	last := r.lastLoggedByNode[id]
	if since := time.Since(last.loggedAt); since < reconcilerLogInterval || last.message == msg && since < time.Minute {
		return false
	}
	r.lastLoggedByNode[id] = loggedMessage{message: msg, loggedAt: time.Now()}
	return true
}

// updateOwnAddress brings this node's own address in the configuration up to date.
func (r *reconciler) updateOwnAddress(ctx context.Context) {
	m := r.manager
	s, ok := FindServer(Servers(r.raft), m.cfg.ID)
	if !ok || m.cfg.Address == "" || s.Address == m.cfg.Address {
		return
	}
	err := r.withChangeLock(ctx, func() error {
		oldAddress := s.Address
		s.Address = m.cfg.Address
		if err := m.addOrMoveServer(ctx, r.raft, r.health, s); err != nil {
			return err
		}
		m.log.InfoContext(ctx, "the address of a node has changed", obs.PeerNode(s.ID), obs.Addr(s.Address), obs.PreviousValue(oldAddress))
		return nil
	})
	if err != nil {
		r.warn(ctx, "the address of this node could not be recorded", s.ID, err)
	}
}

// promoteCaughtUpNonVoter gives a node its vote that has caught up, one at a time.
func (r *reconciler) promoteCaughtUpNonVoter(ctx context.Context) {
	m := r.manager
	for _, s := range Servers(r.raft) {
		if s.Voter {
			continue
		}
		reason := r.health.promotionBlocker(s.ID, m.cfg.ID, m.cfg.Machine.SchemaVersion())
		if reason != "" {
			if _, known := r.lastLoggedByNode[s.ID]; !known {
				r.lastLoggedByNode[s.ID] = loggedMessage{loggedAt: time.Now()} // most need only a moment
			} else if r.shouldLog(s.ID, reason) {
				m.log.InfoContext(ctx, "a node catches up and has no vote yet", obs.PeerNode(s.ID), obs.Reason(reason))
			}
			continue
		}
		err := r.withChangeLock(ctx, func() error {
			current, ok := FindServer(Servers(r.raft), s.ID)
			if !ok || current.Voter || r.health.promotionBlocker(s.ID, m.cfg.ID, m.cfg.Machine.SchemaVersion()) != "" {
				return nil // removed, or gone, while this waited
			}
			if err := r.removeDisplacedServers(ctx, current.Address); err != nil {
				return err
			}
			current.Voter = true
			if err := m.writeServerConfig(r.raft, current); err != nil {
				return err
			}
			m.log.InfoContext(ctx, "a node has caught up and is a voter now", obs.PeerNode(s.ID))
			return nil
		})
		if err != nil {
			r.warn(ctx, "a node could not be made a voter", s.ID, err)
		}
		return
	}
}

// removeDisplacedServers removes the unresponsive servers that used to be at address, which now belongs to a
// new node that has caught up. Removing them before the promotion keeps the quorum from growing.
func (r *reconciler) removeDisplacedServers(ctx context.Context, address string) error {
	for _, old := range Servers(r.raft) {
		if old.Address != displacedAddress(old.ID, address) || r.health.alive(old.ID) {
			continue
		}
		if err := r.manager.checkRemovable(r.health, Servers(r.raft), RemoveRequest{ID: old.ID}); err != nil {
			return err
		}
		r.manager.log.InfoContext(ctx, "retiring a member because a new node has replaced it", obs.PeerNode(old.ID), obs.Addr(address))
		if err := r.manager.removeServer(ctx, r.raft, r.health, old.ID); err != nil {
			return err
		}
	}
	return nil
}

// promotionBlocker says why a server can't have a vote, "" when it can.
func (h *peerHealth) promotionBlocker(id, self string, schema int) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	goal, now := h.leaderAppliedHistory[0], h.leaderAppliedHistory[appliedHistoryLen-1]
	switch {
	case s == nil || s.lastContact.IsZero():
		return "it has not answered yet"
	case !s.alive():
		return "it does not answer any more"
	case s.lastReport.SnapshotProgress != nil:
		p := s.lastReport.SnapshotProgress
		return fmt.Sprintf("%s of %s received", obs.FormatBytes(p.Bytes), obs.FormatBytes(p.Size))
	case s.lastReport.Stopping:
		return "it was told to stop"
	case s.lastReport.DiskProblem != "":
		return "its disk: " + s.lastReport.DiskProblem
	case s.lastReport.MaxSchemaVersion < schema:
		return fmt.Sprintf("its version %s knows the schema only up to %d", s.lastReport.Version, s.lastReport.MaxSchemaVersion)
	case s.lastReport.ClusterID == "" || h.pollCount < appliedHistoryLen || s.lastReport.AppliedIndex < goal:
		return fmt.Sprintf("applied %d %%", s.lastReport.AppliedIndex*100/max(now, s.lastReport.AppliedIndex, 1))
	case s.lastReport.Leader != self || s.lastReport.SinceLeaderContact > LivenessTimeout:
		return "it hears nothing of the leader"
	case s.respondingSince.IsZero() || time.Since(s.respondingSince) < promotionStablePeriod:
		return "it answers only since a moment ago"
	}
	return ""
}

// removeDeadServer removes a server that has been silent for long: one at a time, while the
// others are at work, and only as far as enough voters stay.
func (r *reconciler) removeDeadServer(ctx context.Context) {
	m := r.manager
	if r.deadNodeCleanupAfter() < 0 {
		return
	}
	for _, s := range Servers(r.raft) {
		if s.ID == m.cfg.ID || !r.isDead(s) {
			continue
		}
		err := r.withChangeLock(ctx, func() error {
			conf := Servers(r.raft)
			current, ok := FindServer(conf, s.ID)
			if !ok || !r.isDead(current) {
				return nil
			}
			if remaining, alive, _ := m.countVotersExcluding(r.health, conf, s.ID); current.Voter && (remaining < m.cfg.MinVotersAfterCleanup || alive < quorumSize(remaining)) {
				return nil
			}
			m.log.WarnContext(ctx, "a node has been silent for so long that it is removed", obs.PeerNode(s.ID), obs.Elapsed(r.health.unresponsiveFor(s.ID)))
			return m.removeServer(ctx, r.raft, r.health, s.ID)
		})
		if err != nil {
			r.warn(ctx, "a node that is gone could not be removed", s.ID, err)
			return
		}
	}
}

// deadNodeCleanupAfter is how long a voter must have been silent to be removed, less than zero
// for never.
func (r *reconciler) deadNodeCleanupAfter() time.Duration {
	cfg := &r.manager.cfg
	return cmp.Or(cfg.DeadNodeCleanupAfter, cfg.Machine.Settings().EffectiveSettings().RemoveDeadNodeAfter.Duration())
}

// isDead reports whether a server has been silent for long enough to be removed.
func (r *reconciler) isDead(s api.Server) bool {
	limit := r.deadNodeCleanupAfter()
	if !s.Voter {
		limit = min(limit, nonVoterCleanupAfter)
	}
	return r.health.unresponsiveFor(s.ID) >= limit
}

// migrateSchema brings the schema to the newest version that every server knows.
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
				m.log.InfoContext(ctx, "the newer schema waits for a node that does not answer", obs.PeerNode(f.ID))
			}
			return
		case f.LastReport.MaxSchemaVersion <= have:
			if r.shouldLog("schema", f.ID) {
				m.log.InfoContext(ctx, "the newer schema waits for a node with an older version", obs.PeerNode(f.ID))
			}
			return
		}
		to = min(to, f.LastReport.MaxSchemaVersion)
	}
	if err := m.node.MigrateSchema(ctx, to); err != nil {
		r.warn(ctx, "the schema could not be brought to a newer version", m.cfg.ID, err)
		return
	}
	m.log.InfoContext(ctx, "every node knows the newer schema, the database has it now", obs.SchemaVersion(to))
}
