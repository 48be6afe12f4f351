package relay

import (
	"context"
	"encoding/binary"
	"time"
)

// resyncRetryInterval is the delay between attempts to resynchronize after a dropped message.
const resyncRetryInterval = 200 * time.Millisecond

// leadership is this node's view of the current leader.
type leadership struct {
	leader  string // empty if unknown
	term    uint64
	isLocal bool // this node leads
}

// handleAnnounceRequest schedules the announcement of all sessions that the leader requested.
func (r *Relay) handleAnnounceRequest(from string, body []byte) {
	term, n := binary.Uvarint(body)
	r.mu.Lock()
	if n <= 0 || term < r.term || r.isLeader {
		r.mu.Unlock()
		return
	}
	r.leader, r.term, r.needsResync = from, term, true
	r.publishLeadership()
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// publishLeadership updates r.leadershipSnapshot. r.mu must be held.
func (r *Relay) publishLeadership() {
	l := &leadership{leader: r.leader, term: r.term, isLocal: r.isLeader}
	if r.isLeader {
		l.leader = r.nodeID
	}
	r.leadership.Store(l)
}

// LeaderChanged records the ID of the new leader, or "" if there is none.
func (r *Relay) LeaderChanged(id string) {
	r.mu.Lock()
	r.leader = id
	r.needsResync = r.needsResync || id != "" && id != r.nodeID
	r.publishLeadership()
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// BeginTerm starts a term in which this node leads, and asks every node to announce its sessions.
// The caller must call end when the term is over.
func (r *Relay) BeginTerm(term uint64) (end func()) {
	r.mu.Lock()
	r.isLeader, r.term, r.needsResync = true, max(term, r.term), false
	r.publishLeadership()
	r.mu.Unlock()
	r.hub.LeaderChanged()
	for _, node := range r.peerIDs() {
		if node != r.nodeID {
			r.requestAnnounce(node)
		}
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.isLeader = false
		clear(r.nodesNeedingResync)
		r.needsResync = r.needsResync || r.leader != "" && r.leader != r.nodeID
		r.publishLeadership()
		notifyNonBlocking(r.resyncSoon)
	}
}

// requestAnnounce asks a node to announce its sessions.
func (r *Relay) requestAnnounce(node string) {
	l := r.leadership.Load()
	if l.isLocal && !r.mesh.Send(node, methodAnnounce, binary.AppendUvarint(nil, l.term)) {
		r.markNodeNeedsResync(node)
	}
}

// onLinkUp handles a new connection to a node. The previous connection may have lost messages.
func (r *Relay) onLinkUp(node string) {
	r.mu.Lock()
	switch {
	case r.isLeader:
		r.nodesNeedingResync[node] = true
	case node == r.leader:
		r.needsResync = true
	}
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// markNeedsResync schedules an announcement of this node's sessions to the leader.
func (r *Relay) markNeedsResync() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.needsResync {
		r.needsResync = true
		notifyNonBlocking(r.resyncSoon)
	}
}

// markNodeNeedsResync schedules a request for a node to announce its sessions.
func (r *Relay) markNodeNeedsResync(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isLeader && !r.nodesNeedingResync[node] {
		r.nodesNeedingResync[node] = true
		notifyNonBlocking(r.resyncSoon)
	}
}

// Run resynchronizes sessions after dropped messages, until ctx ends.
func (r *Relay) Run(ctx context.Context) error {
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.resyncSoon:
			retry.Reset(resyncRetryInterval)
			continue
		case <-r.resyncNow:
		case <-retry.C:
		}
		if r.resync() {
			retry.Reset(resyncRetryInterval)
		}
	}
}

// resync sends the pending announcements and requests whose links are up. It reports whether any
// remain.
func (r *Relay) resync() bool {
	r.mu.Lock()
	l := *r.leadership.Load()
	announce := r.needsResync && l.leader != "" && (l.leader == r.nodeID || r.mesh != nil && r.mesh.Connected(l.leader))
	if announce {
		r.needsResync = false
	}
	var nodes []string
	for node := range r.nodesNeedingResync {
		if !l.isLocal || r.mesh.Connected(node) {
			nodes = append(nodes, node)
			delete(r.nodesNeedingResync, node)
		}
	}
	r.mu.Unlock()
	if announce {
		r.hub.LeaderChanged()
	}
	if l.isLocal {
		for _, node := range nodes {
			r.requestAnnounce(node)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.needsResync && l.leader != "" || len(r.nodesNeedingResync) > 0
}

// notifyNonBlocking signals c unless a signal is already pending.
func notifyNonBlocking(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
