package membership

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// PollInterval is how often the leader requests the status of every server, and PollTimeout is
	// how long it waits for a response.
	PollInterval = 250 * time.Millisecond
	PollTimeout  = time.Second
	// livenessTimeout is how long a server counts as alive after its last response.
	livenessTimeout = 2 * time.Second
	// appliedHistoryLen is the number of samples that the leader keeps of its own applied index.
	// The leader takes one sample per poll, so the oldest is about one second old. A new node has
	// caught up when its applied index reaches that oldest sample.
	appliedHistoryLen = 4
)

// Follower is the leader's view of another server, as of the latest poll.
type Follower struct {
	api.Server
	// LastReport is the server's latest response, and LastContact is when it arrived. Both are zero
	// if the server has not responded in this term.
	LastReport  StatusReport
	LastContact time.Time
	// FirstPolledAt is when the leader started polling the server.
	FirstPolledAt time.Time
	// Alive is true if the server's last response is no older than livenessTimeout.
	Alive bool
	// LagEntries is how many entries the follower has yet to apply.
	LagEntries uint64
	// LagAtLastContact is the lag at the latest successful poll. It does not grow between polls.
	LagAtLastContact uint64
}

// peerHealth holds the results of the leader's status polls. Each term starts with a new
// peerHealth.
type peerHealth struct {
	firstPollDone  chan struct{}             // closed when every server has been polled once
	migrationDueAt atomic.Pointer[time.Time] // see Manager.MigrationTime; nil if no migration is scheduled

	mu                   sync.Mutex
	stateByServerID      map[string]*peerState
	leaderAppliedHistory [appliedHistoryLen]uint64 // the leader's applied index at each recent poll, oldest first
	pollCount            int
}

// peerState holds the poll results for one server. It is guarded by peerHealth.mu.
type peerState struct {
	Follower        // except Alive and LagEntries, which depend on the time
	pollInFlight    bool
	respondingSince time.Time // when the current streak of successful polls began; zero after a failure
	missedPolls     int       // consecutive failed polls
}

func newPeerHealth() *peerHealth {
	return &peerHealth{
		firstPollDone:   make(chan struct{}),
		stateByServerID: map[string]*peerState{},
	}
}

// Followers returns the leader's view of the other servers, sorted by ID. It returns nil if this
// node is not the leader.
func (m *Manager) Followers() []Follower {
	h := m.peerHealth.Load()
	if h == nil {
		return nil
	}

	applied := m.node.LastAppliedCommandIndex()
	followers := h.followers()
	for i, f := range followers {
		followers[i].LagEntries = applied - min(applied, f.LastReport.AppliedIndex)
	}
	return followers
}

// followers is like Manager.Followers, but leaves LagEntries zero.
func (h *peerHealth) followers() []Follower {
	h.mu.Lock()
	defer h.mu.Unlock()

	followers := make([]Follower, 0, len(h.stateByServerID))
	for _, s := range h.stateByServerID {
		f := s.Follower
		f.Alive = s.alive()
		followers = append(followers, f)
	}

	slices.SortFunc(followers, func(a, b Follower) int { return cmp.Compare(a.ID, b.ID) })
	return followers
}

func (s *peerState) alive() bool {
	return time.Since(s.LastContact) < livenessTimeout
}

// alive reports whether the last response from server id is no older than livenessTimeout.
func (h *peerHealth) alive(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	return s != nil && s.alive()
}

// unresponsiveFor returns the time since the server's last response. If the server has not
// responded in this term, it returns the time since the first poll.
//
// It returns zero until the server has missed minMissedPolls consecutive polls. Elapsed time alone
// is not enough: if the leader's own process is suspended for a long time, every server looks
// unresponsive when the leader resumes.
func (h *peerHealth) unresponsiveFor(id string) time.Duration {
	const minMissedPolls = 20

	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	if s == nil || s.missedPolls < minMissedPolls {
		return 0
	}
	// If the server has never responded, LastContact is zero, so the time since the first poll is smaller.
	return min(time.Since(s.FirstPolledAt), time.Since(s.LastContact))
}

// awaitFirstPoll waits until every server has been polled once in this term.
func (h *peerHealth) awaitFirstPoll(ctx context.Context) error {
	select {
	case <-h.firstPollDone:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pollLoop polls all servers every PollInterval until ctx is done.
func (m *Manager) pollLoop(ctx context.Context, r *raft.Raft, health *peerHealth) {
	m.pollRound(ctx, r, health)
	close(health.firstPollDone)

	var rounds sync.WaitGroup
	defer rounds.Wait()
	for ctxutil.Tick(ctx, PollInterval) {
		rounds.Go(func() { m.pollRound(ctx, r, health) }) // a slow server must not delay the polls of the others
	}
}

// PollAll polls all other servers once and returns the results. Use it instead of Manager.Followers
// when you need current results. Manager.Followers returns cached results, which may predate a log
// truncation, and it returns nil between two terms as leader.
func (m *Manager) PollAll(ctx context.Context, r *raft.Raft) []Follower {
	health := newPeerHealth()
	m.pollRound(ctx, r, health)
	return health.followers()
}

// beginPoll updates the set of servers from conf and records the leader's applied index. It returns
// the servers to poll. A server is omitted if its previous poll is still in flight.
func (h *peerHealth) beginPoll(conf []api.Server, self string, applied uint64) (ids []string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	copy(h.leaderAppliedHistory[:], h.leaderAppliedHistory[1:])
	h.leaderAppliedHistory[appliedHistoryLen-1] = applied
	h.pollCount++

	for id := range h.stateByServerID {
		if _, isMember := FindServer(conf, id); !isMember {
			delete(h.stateByServerID, id)
		}
	}

	for _, server := range conf {
		if server.ID == self {
			continue
		}
		state := h.stateByServerID[server.ID]
		if state == nil {
			state = &peerState{Follower: Follower{FirstPolledAt: time.Now()}}
			h.stateByServerID[server.ID] = state
		}
		state.Server = server
		if !state.pollInFlight {
			state.pollInFlight = true
			ids = append(ids, server.ID)
		}
	}
	return ids
}

// recordReport stores the result of a poll. ok is false if the poll failed.
func (h *peerHealth) recordReport(id string, report StatusReport, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	state := h.stateByServerID[id]
	if state == nil {
		return // the server was removed during the poll
	}

	state.pollInFlight = false
	if !ok {
		state.respondingSince = time.Time{}
		state.missedPolls++
		return
	}

	now, applied := time.Now(), h.leaderAppliedHistory[appliedHistoryLen-1]
	state.LagAtLastContact = applied - min(applied, report.AppliedIndex)
	if state.respondingSince.IsZero() {
		state.respondingSince = now
	}
	state.LastContact = now
	state.LastReport = report
	state.missedPolls = 0
}

// RaftServers returns the servers in Raft's current configuration.
func RaftServers(r *raft.Raft) []api.Server { return toServers(r.GetConfiguration().Configuration()) }

// FindServer returns the server that has the given ID.
func FindServer(servers []api.Server, id string) (api.Server, bool) {
	i := slices.IndexFunc(servers, func(s api.Server) bool { return s.ID == id })
	if i < 0 {
		return api.Server{}, false
	}
	return servers[i], true
}

// pollRound polls the other servers concurrently, and records the results in health.
func (m *Manager) pollRound(ctx context.Context, r *raft.Raft, health *peerHealth) {
	var polls sync.WaitGroup
	for _, id := range health.beginPoll(RaftServers(r), m.cfg.ID, m.node.LastAppliedCommandIndex()) {
		polls.Go(func() {
			report, err := m.fetchStatus(ctx, id)
			// A server that is waiting for a snapshot cannot know how far the leader has got with preparing it.
			if report.SnapshotProgress == nil {
				report.SnapshotProgress = m.node.PreparingSnapshotFor(&report)
			}

			isForeign := report.ClusterID != "" && report.ClusterID != m.cfg.Machine.ClusterID()
			// A response from another node or another cluster counts as a failed poll.
			responded := err == nil && report.ID == id && !isForeign
			health.recordReport(id, report, responded)
		})
	}
	polls.Wait()
}

func (m *Manager) fetchStatus(ctx context.Context, id string) (StatusReport, error) {
	return peers.CallJSONWithin[StatusReport](ctx, PollTimeout, m.cfg.Peers, id, methodStatus, nil)
}

// DecodeServers returns the servers in an encoded Raft configuration, which may be nil.
func DecodeServers(conf []byte) []api.Server {
	if conf == nil {
		return nil
	}
	return toServers(raft.DecodeConfiguration(conf))
}

func toServers(conf raft.Configuration) (servers []api.Server) {
	for _, s := range conf.Servers {
		servers = append(servers, api.Server{
			ID:      string(s.ID),
			Address: string(s.Address),
			Voter:   s.Suffrage == raft.Voter,
		})
	}
	return servers
}

// isAppliedMember reports whether the latest applied configuration lists the node.
func (m *Manager) isAppliedMember(id string) bool {
	_, conf := m.cfg.Machine.Configuration()
	_, isMember := FindServer(DecodeServers(conf), id)
	return isMember
}
