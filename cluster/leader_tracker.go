package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leaderTracker is who leads, as far as this node knows, and who wants to hear of it.
type leaderTracker struct {
	mu              sync.Mutex
	leaderID        string // "" while no leader is known
	leaderChangedAt time.Time
	changed         chan struct{} // closed at the next change
	onChange        []func(id string)
}

func newLeaderTracker() *leaderTracker {
	return &leaderTracker{leaderChangedAt: time.Now(), changed: make(chan struct{})}
}

// current returns the leader and what is closed when that, or the state of its term, may
// have changed.
func (l *leaderTracker) current() (id string, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leaderID, l.changed
}

// leaderlessDuration is for how long no leader has been known; false while one is.
func (l *leaderTracker) leaderlessDuration() (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.leaderChangedAt), l.leaderID == ""
}

// setLeader takes note of the leader. It reports whether it is another one than before.
func (l *leaderTracker) setLeader(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaderID == id {
		return false
	}
	l.leaderID, l.leaderChangedAt = id, time.Now()
	l.wakeLocked()
	return true
}

// notifyWaiters wakes whoever waits for a leader: this node has begun or ended a term.
func (l *leaderTracker) notifyWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked()
}

func (l *leaderTracker) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *leaderTracker) changeCallbacks() []func(string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.onChange
}

// Leader is the id of the node that leads as far as this one knows, "" for none. It
// may be this node a moment before it takes proposals.
func (n *Node) Leader() string {
	id, _ := n.leaderTracker.current()
	return id
}

// OnLeaderChange has f called whenever another leader is known, with "" when none is, in
// order and by one goroutine; a leader that was followed at once by another may be
// left out. f must not wait. It is called before Run.
func (n *Node) OnLeaderChange(f func(id string)) {
	n.leaderTracker.mu.Lock()
	defer n.leaderTracker.mu.Unlock()
	n.leaderTracker.onChange = append(n.leaderTracker.onChange, f)
}

// watchLeader keeps n.leaderTracker up to date until ctx ends.
func (n *Node) watchLeader(ctx context.Context, r *raft.Raft) {
	// One waiting observation suffices: what counts is read after it.
	seen := make(chan raft.Observation, 1)
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	for {
		_, id := r.LeaderWithID()
		if n.leaderTracker.setLeader(string(id)) {
			other := string(id)
			if other == n.cfg.ID || n.cfg.Peers == nil {
				other = ""
			}
			n.forwarder.SetLeader(other)
			if string(id) == n.cfg.ID {
				n.forwarder.OnLocalLeadership()
			}
			for _, f := range n.leaderTracker.changeCallbacks() {
				f(string(id))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-seen:
		}
	}
}
