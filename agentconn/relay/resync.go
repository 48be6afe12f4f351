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
	if n <= 0 || term < r.term || r.leading {
		r.mu.Unlock()
		return
	}
	r.leader, r.term, r.stale = from, term, true
	r.publishLeadership()
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// publishLeadership updates r.leadership. r.mu must be held.
func (r *Relay) publishLeadership() {
	l := &leadership{leader: r.leader, term: r.term, isLocal: r.leading}
	if r.leading {
		l.leader = r.node
	}
	r.leadership.Store(l)
}

// LeaderChanged records the ID of the new leader, or "" if there is none.
func (r *Relay) LeaderChanged(id string) {
	r.mu.Lock()
	r.leader = id
	r.stale = r.stale || id != "" && id != r.node
	r.publishLeadership()
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// BeginTerm starts a term in which this node leads, and asks every node to announce its sessions.
// The caller must call end when the term is over.
func (r *Relay) BeginTerm(term uint64) (end func()) {
	r.mu.Lock()
	r.leading, r.term, r.stale = true, max(term, r.term), false
	r.publishLeadership()
	r.mu.Unlock()
	r.hub.LeaderChanged()
	for _, node := range r.peerIDs() {
		if node != r.node {
			r.requestAnnounce(node)
		}
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.leading = false
		clear(r.staleNodes)
		r.stale = r.stale || r.leader != "" && r.leader != r.node
		r.publishLeadership()
		notifyNonBlocking(r.resyncSoon)
	}
}

// requestAnnounce asks a node to announce its sessions.
func (r *Relay) requestAnnounce(node string) {
	l := r.leadership.Load()
	if l.isLocal && !r.mesh.Send(node, methodAnnounce, binary.AppendUvarint(nil, l.term)) {
		r.markNodeStale(node)
	}
}

// onLinkUp handles a new connection to a node. The previous connection may have lost messages.
func (r *Relay) onLinkUp(node string) {
	r.mu.Lock()
	switch {
	case r.leading:
		r.staleNodes[node] = true
	case node == r.leader:
		r.stale = true
	}
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// markStale schedules an announcement of this node's sessions to the leader.
func (r *Relay) markStale() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stale {
		r.stale = true
		notifyNonBlocking(r.resyncSoon)
	}
}

// markNodeStale schedules a request for a node to announce its sessions.
func (r *Relay) markNodeStale(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading && !r.staleNodes[node] {
		r.staleNodes[node] = true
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
	announce := r.stale && l.leader != "" && (l.leader == r.node || r.mesh != nil && r.mesh.Connected(l.leader))
	if announce {
		r.stale = false
	}
	var nodes []string
	for node := range r.staleNodes {
		if !l.isLocal || r.mesh.Connected(node) {
			nodes = append(nodes, node)
			delete(r.staleNodes, node)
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
	return r.stale && l.leader != "" || len(r.staleNodes) > 0
}

// notifyNonBlocking signals c unless a signal is already pending.
func notifyNonBlocking(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
