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
	c := newPeerHealth()
	if m.cfg.Peers == nil {
		close(c.firstPollDone)
	}
	m.peerHealth.Store(c)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if m.cfg.Peers == nil {
			t := reconciler{manager: m, raft: r, health: c, lastLoggedByNode: map[string]loggedMessage{}}
			t.updateOwnAddress(ctx)
			return
		}
		polled := make(chan struct{})
		go func() {
			defer close(polled)
			m.pollLoop(ctx, r, c)
		}()
		m.reconcileLoop(ctx, r, c)
		<-polled
	}()
	return func() {
		cancel()
		<-done
		m.peerHealth.CompareAndSwap(c, nil)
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
func (m *Manager) reconcileLoop(ctx context.Context, r *raft.Raft, c *peerHealth) {
	t := reconciler{manager: m, raft: r, health: c, lastLoggedByNode: map[string]loggedMessage{}}
	if c.awaitFirstPoll(ctx) != nil {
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
	n := r.manager
	s, ok := FindServer(Servers(r.raft), n.cfg.ID)
	if !ok || n.cfg.Address == "" || s.Address == n.cfg.Address {
		return
	}
	err := r.withChangeLock(ctx, func() error {
		oldAddress := s.Address
		s.Address = n.cfg.Address
		if err := n.addOrMoveServer(ctx, r.raft, r.health, s); err != nil {
			return err
		}
		n.log.InfoContext(ctx, "the address of a node has changed", obs.PeerNode(s.ID), obs.Addr(s.Address), obs.PreviousValue(oldAddress))
		return nil
	})
	if err != nil {
		r.warn(ctx, "the address of this node could not be recorded", s.ID, err)
	}
}

// promoteCaughtUpNonVoter gives a node its vote that has caught up, one at a time.
func (r *reconciler) promoteCaughtUpNonVoter(ctx context.Context) {
	n := r.manager
	for _, s := range Servers(r.raft) {
		if s.Voter {
			continue
		}
		reason := r.health.promotionBlocker(s.ID, n.cfg.ID, n.cfg.Machine.SchemaVersion())
		if reason != "" {
			if _, known := r.lastLoggedByNode[s.ID]; !known {
				r.lastLoggedByNode[s.ID] = loggedMessage{loggedAt: time.Now()} // most need only a moment
			} else if r.shouldLog(s.ID, reason) {
				n.log.InfoContext(ctx, "a node catches up and has no vote yet", obs.PeerNode(s.ID), obs.Reason(reason))
			}
			continue
		}
		err := r.withChangeLock(ctx, func() error {
			current, ok := FindServer(Servers(r.raft), s.ID)
			if !ok || current.Voter || r.health.promotionBlocker(s.ID, n.cfg.ID, n.cfg.Machine.SchemaVersion()) != "" {
				return nil // removed, or gone, while this waited
			}
			if err := r.removeDisplacedServers(ctx, current.Address); err != nil {
				return err
			}
			current.Voter = true
			if err := n.writeServerConfig(r.raft, current); err != nil {
				return err
			}
			n.log.InfoContext(ctx, "a node has caught up and is a voter now", obs.PeerNode(s.ID))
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
	w := h.stateByServerID[id]
	goal, now := h.leaderAppliedHistory[0], h.leaderAppliedHistory[appliedHistoryLen-1]
	switch {
	case w == nil || w.lastContact.IsZero():
		return "it has not answered yet"
	case !w.alive():
		return "it does not answer any more"
	case w.lastReport.SnapshotProgress != nil:
		i := w.lastReport.SnapshotProgress
		return fmt.Sprintf("%s of %s received", obs.FormatBytes(i.Bytes), obs.FormatBytes(i.Size))
	case w.lastReport.Stopping:
		return "it was told to stop"
	case w.lastReport.DiskProblem != "":
		return "its disk: " + w.lastReport.DiskProblem
	case w.lastReport.MaxSchemaVersion < schema:
		return fmt.Sprintf("its version %s knows the schema only up to %d", w.lastReport.Version, w.lastReport.MaxSchemaVersion)
	case w.lastReport.ClusterID == "" || h.pollCount < appliedHistoryLen || w.lastReport.AppliedIndex < goal:
		return fmt.Sprintf("applied %d %%", w.lastReport.AppliedIndex*100/max(now, w.lastReport.AppliedIndex, 1))
	case w.lastReport.Leader != self || w.lastReport.SinceLeaderContact > LivenessTimeout:
		return "it hears nothing of the leader"
	case w.respondingSince.IsZero() || time.Since(w.respondingSince) < promotionStablePeriod:
		return "it answers only since a moment ago"
	}
	return ""
}

// removeDeadServer removes a server that has been silent for long: one at a time, while the
// others are at work, and only as far as enough voters stay.
func (r *reconciler) removeDeadServer(ctx context.Context) {
	n := r.manager
	if r.deadNodeCleanupAfter() < 0 {
		return
	}
	for _, s := range Servers(r.raft) {
		if s.ID == n.cfg.ID || !r.isDead(s) {
			continue
		}
		err := r.withChangeLock(ctx, func() error {
			conf := Servers(r.raft)
			current, ok := FindServer(conf, s.ID)
			if !ok || !r.isDead(current) {
				return nil
			}
			if remaining, alive, _ := n.countVotersExcluding(r.health, conf, s.ID); current.Voter && (remaining < n.cfg.MinVotersAfterCleanup || alive < quorumSize(remaining)) {
				return nil
			}
			n.log.WarnContext(ctx, "a node has been silent for so long that it is removed", obs.PeerNode(s.ID), obs.Elapsed(r.health.unresponsiveFor(s.ID)))
			return n.removeServer(ctx, r.raft, r.health, s.ID)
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
	n := r.manager
	have := n.cfg.Machine.SchemaVersion()
	to := n.cfg.NewestSchemaVersion
	if have >= to {
		return
	}
	for _, f := range n.Followers() {
		switch {
		case !f.Alive:
			if r.shouldLog("schema", f.ID) {
				n.log.InfoContext(ctx, "the newer schema waits for a node that does not answer", obs.PeerNode(f.ID))
			}
			return
		case f.LastReport.MaxSchemaVersion <= have:
			if r.shouldLog("schema", f.ID) {
				n.log.InfoContext(ctx, "the newer schema waits for a node with an older version", obs.PeerNode(f.ID))
			}
			return
		}
		to = min(to, f.LastReport.MaxSchemaVersion)
	}
	if err := n.node.MigrateSchema(ctx, to); err != nil {
		r.warn(ctx, "the schema could not be brought to a newer version", n.cfg.ID, err)
		return
	}
	n.log.InfoContext(ctx, "every node knows the newer schema, the database has it now", obs.SchemaVersion(to))
}
