package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leaderTracker holds this node's view of the current leader and notifies waiters when it changes.
type leaderTracker struct {
	mu              sync.Mutex
	leaderID        string // "" while no leader is known
	leaderChangedAt time.Time
	changed         chan struct{}     // closed at the next change
	onChange        []func(id string) // does not change once Run is called
}

func newLeaderTracker() *leaderTracker {
	return &leaderTracker{leaderChangedAt: time.Now(), changed: make(chan struct{})}
}

// current returns the leader's ID and a channel that is closed when the leader changes, or when
// this node starts or stops accepting proposals.
func (l *leaderTracker) current() (id string, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leaderID, l.changed
}

// setLeader records the leader's ID and reports whether it changed.
func (l *leaderTracker) setLeader(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaderID == id {
		return false
	}
	l.leaderID = id
	l.leaderChangedAt = time.Now()
	l.wakeLocked()
	return true
}

// notifyWaiters wakes goroutines that are waiting for a leader. It is called when this node starts
// or ends a term as leader.
func (l *leaderTracker) notifyWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked()
}

func (l *leaderTracker) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Leader returns the ID of the current leader as seen by this node, or "" if there is none. Just
// after this node wins an election, Leader may return this node's ID even though the node does not
// accept proposals yet.
func (n *Node) Leader() string {
	id, _ := n.leaderTracker.current()
	return id
}

// LeaderlessFor returns how long this node has been without a leader, or zero if it has one.
func (n *Node) LeaderlessFor() time.Duration {
	l := n.leaderTracker
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaderID != "" {
		return 0
	}
	return time.Since(l.leaderChangedAt)
}

// OnLeaderChange registers f to be called with the new leader's ID, or with "" if there is no
// leader. Calls are made in order from one goroutine, and short-lived leaders may be skipped. The
// function f must not block. OnLeaderChange must be called before Run.
func (n *Node) OnLeaderChange(f func(id string)) {
	n.leaderTracker.onChange = append(n.leaderTracker.onChange, f)
}

// watchLeader keeps n.leaderTracker and n.forwarder up to date until ctx is cancelled.
func (n *Node) watchLeader(ctx context.Context, r *raft.Raft) {
	// Raft drops observations while this channel is full. That is harmless, because an observation
	// only wakes the loop below, which then asks Raft for the current leader.
	seen := make(chan raft.Observation, 1)
	const blocking = false
	observer := raft.NewObserver(seen, blocking, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	r.RegisterObserver(observer)
	defer r.DeregisterObserver(observer)

	defer n.forwarder.Wait()
	stopForwarding := func() {}
	for {
		_, id := r.LeaderWithID()
		if n.leaderTracker.setLeader(string(id)) {
			stopForwarding()
			if id != "" && string(id) != n.cfg.ID {
				stopForwarding = n.forwarder.Follow(ctx, string(id))
			}
			for _, f := range n.leaderTracker.onChange {
				f(string(id))
			}
		}

		select {
		case <-ctx.Done():
			stopForwarding()
			return
		case <-seen:
		}
	}
}
