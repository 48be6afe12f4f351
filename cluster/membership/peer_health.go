package membership

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
)

const (
	// PollInterval is how often the leader asks every server how it stands, and PollTimeout
	// how long it waits for an answer.
	PollInterval = 250 * time.Millisecond
	PollTimeout  = time.Second
	// LivenessTimeout is how long after its last answer a server counts as alive.
	LivenessTimeout = 2 * time.Second
	// maxConcurrentPolls bounds the questions that are under way.
	maxConcurrentPolls = 32
	// appliedHistoryLen is how many polls ago the "moment ago" was at which a new node must have
	// caught up with what was applied then.
	appliedHistoryLen = 4
)

// Follower is another server as the leader saw it at most a moment ago.
type Follower struct {
	api.Server
	// LastReport is its newest answer and LastContact when that came; zero: not in this term.
	LastReport  StatusReport
	LastContact time.Time
	// FirstPolledAt is when the leader began to ask it.
	FirstPolledAt time.Time
	// Alive is true when it has answered lately.
	Alive bool
	// LagEntries is how many entries the follower has yet to apply. AppliedEntriesPerSecond is a moving
	// average of its speed.
	LagEntries              uint64
	AppliedEntriesPerSecond float64
}

// peerHealth is what the leader knows of the other servers in one term. It is rebuilt by
// asking them, so nothing in it outlives the term.
type peerHealth struct {
	termStart     time.Time
	firstPollDone chan struct{} // closed when everybody was asked once
	pollSemaphore chan struct{} // capacity maxConcurrentPolls, one for each question under way
	pollWG        sync.WaitGroup

	mu                   sync.Mutex
	stateByServerID      map[string]*peerState
	leaderAppliedHistory [appliedHistoryLen]uint64 // by the leader, one per poll, oldest first
	pollCount            int
}

// peerState is one server, under the lock of peerHealth.
type peerState struct {
	api.Server
	pollInFlight            bool
	firstPolledAt           time.Time // when it was first asked
	lastContact             time.Time
	respondingSince         time.Time // since when it has answered every time; zero when it has not
	missedPolls             int       // questions since its last answer
	lastReport              StatusReport
	appliedEntriesPerSecond float64
}

func newPeerHealth() *peerHealth {
	return &peerHealth{
		termStart: time.Now(), firstPollDone: make(chan struct{}), pollSemaphore: make(chan struct{}, maxConcurrentPolls), stateByServerID: map[string]*peerState{},
	}
}

// Followers returns what the leader knows of the other servers, by id; nil while this
// node doesn't lead.
func (m *Manager) Followers() []Follower {
	h := m.peerHealth.Load()
	if h == nil {
		return nil
	}
	return h.followers(m.node.LastAppliedCommandIndex())
}

func (h *peerHealth) followers(applied uint64) []Follower {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := make([]Follower, 0, len(h.stateByServerID))
	for _, s := range h.stateByServerID {
		list = append(list, s.toFollower(applied))
	}
	slices.SortFunc(list, func(a, b Follower) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

func (s *peerState) toFollower(applied uint64) Follower {
	f := Follower{Server: s.Server, LastReport: s.lastReport, LastContact: s.lastContact, FirstPolledAt: s.firstPolledAt, AppliedEntriesPerSecond: s.appliedEntriesPerSecond, Alive: s.alive()}
	if applied > s.lastReport.AppliedIndex {
		f.LagEntries = applied - s.lastReport.AppliedIndex
	}
	return f
}

func (s *peerState) alive() bool {
	return !s.lastContact.IsZero() && time.Since(s.lastContact) < LivenessTimeout
}

// alive reports whether a server has answered lately.
func (h *peerHealth) alive(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	return s != nil && s.alive()
}

// unresponsiveFor returns for how long a server has said nothing, counted from the beginning of
// the term at the earliest. Zero as long as it was asked only a few times: this node
// may have been stopped itself.
func (h *peerHealth) unresponsiveFor(id string) time.Duration {
	const minMissedPolls = 20
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	if s == nil || s.missedPolls < minMissedPolls {
		return 0
	}
	since := s.firstPolledAt
	if s.lastContact.After(since) {
		since = s.lastContact
	}
	return time.Since(since)
}

// awaitFirstPoll waits until every server was asked once in this term.
func (h *peerHealth) awaitFirstPoll(ctx context.Context) error {
	select {
	case <-h.firstPollDone:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pollLoop asks all servers, as often as PollInterval, until ctx ends.
func (m *Manager) pollLoop(ctx context.Context, r *raft.Raft, h *peerHealth) {
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	var round sync.WaitGroup
	for first := true; ; first = false {
		for _, id := range h.beginPoll(Servers(r), m.cfg.ID, m.node.LastAppliedCommandIndex()) {
			round.Add(1)
			h.pollWG.Go(func() {
				defer round.Done()
				m.pollPeer(ctx, h, id)
			})
		}
		if first {
			round.Wait()
			close(h.firstPollDone)
		}
		select {
		case <-ctx.Done():
			h.pollWG.Wait()
			return
		case <-tick.C:
		}
	}
}

// PollAll asks all servers how far they are. Followers doesn't tell: it may be from before
// the log was cut, and between two terms there is none.
func (m *Manager) PollAll(ctx context.Context, r *raft.Raft) []Follower {
	h := newPeerHealth()
	for _, id := range h.beginPoll(Servers(r), m.cfg.ID, 0) {
		h.pollWG.Go(func() { m.pollPeer(ctx, h, id) })
	}
	h.pollWG.Wait()
	return h.followers(0)
}

// beginPoll takes note of the configuration and of what the leader has applied, and returns
// whom to ask now.
func (h *peerHealth) beginPoll(conf []api.Server, self string, applied uint64) (ids []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	copy(h.leaderAppliedHistory[:], h.leaderAppliedHistory[1:])
	h.leaderAppliedHistory[appliedHistoryLen-1] = applied
	h.pollCount++
	for id := range h.stateByServerID {
		if !slices.ContainsFunc(conf, func(s api.Server) bool { return s.ID == id }) {
			delete(h.stateByServerID, id)
		}
	}
	for _, s := range conf {
		if s.ID == self {
			continue
		}
		state := h.stateByServerID[s.ID]
		if state == nil {
			state = &peerState{firstPolledAt: time.Now()}
			h.stateByServerID[s.ID] = state
		}
		state.Server = s
		if !state.pollInFlight {
			state.pollInFlight = true
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (m *Manager) pollPeer(ctx context.Context, h *peerHealth, id string) {
	rep, err := StatusReport{}, error(job.ErrNotLeader)
	select {
	case h.pollSemaphore <- struct{}{}:
		timeoutCtx, cancel := context.WithTimeout(ctx, PollTimeout)
		rep, err = peers.CallJSON[StatusReport](timeoutCtx, m.cfg.Peers, id, MethodStatus, struct{}{})
		cancel()
		<-h.pollSemaphore
	case <-ctx.Done():
	}
	clusterID := m.cfg.Machine.ClusterID()
	h.recordReport(id, rep, err == nil && rep.ID == id && (rep.ClusterID == "" || rep.ClusterID == clusterID))
}

// recordReport takes note of an answer.
func (h *peerHealth) recordReport(id string, rep StatusReport, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stateByServerID[id]
	if s == nil {
		return // removed meanwhile
	}
	s.pollInFlight = false
	if !ok {
		s.respondingSince = time.Time{}
		s.missedPolls++
		return
	}
	now := time.Now()
	if took := now.Sub(s.lastContact).Seconds(); !s.lastContact.IsZero() && took > 0 && rep.AppliedIndex >= s.lastReport.AppliedIndex {
		const weight = 0.3 // of the newest of the measurements
		s.appliedEntriesPerSecond += weight * (float64(rep.AppliedIndex-s.lastReport.AppliedIndex)/took - s.appliedEntriesPerSecond)
	}
	if s.respondingSince.IsZero() {
		s.respondingSince = now
	}
	s.lastContact, s.lastReport, s.missedPolls = now, rep, 0
}

// Servers returns the members of raft's configuration.
func Servers(r *raft.Raft) (list []api.Server) {
	for _, s := range r.GetConfiguration().Configuration().Servers {
		list = append(list, api.Server{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return list
}

// FindServer returns the server with an id.
func FindServer(list []api.Server, id string) (api.Server, bool) {
	i := slices.IndexFunc(list, func(s api.Server) bool { return s.ID == id })
	if i < 0 {
		return api.Server{}, false
	}
	return list[i], true
}
