package relay

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// resyncRetryInterval is the delay between attempts to resynchronize after a dropped message.
const resyncRetryInterval = 200 * time.Millisecond

// announceRequestWait is how long a node waits for a new leader to request its sessions. Announcing them
// before the request would announce them twice.
const announceRequestWait = 2 * time.Second

// leadershipView is this node's view of the current leader.
type leadershipView struct {
	leaderID string // empty if unknown
	term     uint64
	isLocal  bool // this node is the leader
}

// handleAnnounceRequest handles a request from the leader to announce all of this node's sessions.
// It schedules the announcement, which the Run method then sends. A request from an earlier term is
// ignored.
func (r *Relay) handleAnnounceRequest(from string, body []byte) {
	term, n := binary.Uvarint(body)
	r.mu.Lock()
	if n <= 0 || term < r.highestTerm || r.isLeader {
		r.mu.Unlock()
		return
	}

	r.leaderID = from
	r.highestTerm = term
	r.needsAnnounceToLeader = true
	r.lastRequester = from
	r.announceNotBefore = time.Time{}
	r.publishLeadership()
	r.mu.Unlock()
	chanutil.Notify(r.resyncNow)
}

// publishLeadership updates r.leadershipSnapshot. r.mu must be held.
func (r *Relay) publishLeadership() {
	view := &leadershipView{leaderID: r.leaderID, term: r.highestTerm, isLocal: r.isLeader}
	if r.isLeader {
		view.leaderID = r.nodeID
	}
	r.leadershipSnapshot.Store(view)
}

// LeaderChanged records the ID of the new leader, or "" if there is none. If another node has become
// the leader, it schedules an announcement of this node's sessions. Unless that leader has already
// requested them, the announcement waits up to announceRequestWait for the request.
func (r *Relay) LeaderChanged(id string) {
	r.mu.Lock()
	if id != "" && id != r.leaderID {
		if id != r.nodeID {
			r.needsAnnounceToLeader = true
		}
		r.announceNotBefore = time.Time{}
		if id != r.lastRequester {
			r.announceNotBefore = time.Now().Add(announceRequestWait)
		}
	}
	r.leaderID = id
	r.publishLeadership()
	r.mu.Unlock()
	chanutil.Notify(r.resyncNow)
}

// BeginTerm records that this node has become the leader for the given term. It asks every node to
// announce its sessions. The caller must call the returned function when the term is over.
func (r *Relay) BeginTerm(term uint64) (end func()) {
	r.mu.Lock()
	r.isLeader = true
	r.highestTerm = max(term, r.highestTerm)
	r.needsAnnounceToLeader = true
	r.lastRequester = r.nodeID
	r.announceNotBefore = time.Time{}
	r.publishLeadership()
	r.mu.Unlock()
	chanutil.Notify(r.resyncNow)

	for _, node := range r.peerIDs() {
		if node != r.nodeID {
			r.requestSessionAnnounce(node)
		}
	}

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.isLeader = false
		clear(r.nodesNeedingResync)
		// If the next leader is already known, it must learn about this node's sessions.
		if r.leaderID != "" && r.leaderID != r.nodeID {
			r.needsAnnounceToLeader = true
		}
		r.publishLeadership()
		chanutil.Notify(r.resyncSoon)
	}
}

// requestSessionAnnounce asks a node to announce its sessions.
func (r *Relay) requestSessionAnnounce(node string) {
	view := r.leadershipSnapshot.Load()
	if !view.isLocal {
		return
	}
	if !r.mesh.Send(node, methodRequestAnnounce, binary.AppendUvarint(nil, view.term)) {
		r.markNodeNeedsResync(node)
	}
}

// onLinkUp handles a new connection to another node. Messages may have been lost when the previous
// connection broke. If this node is the leader, onLinkUp arranges for the other node to announce
// its sessions again. If the other node is the leader, this node announces its own sessions again.
func (r *Relay) onLinkUp(node string) {
	r.mu.Lock()
	switch {
	case r.isLeader:
		r.nodesNeedingResync[node] = true
	case node == r.leaderID:
		r.needsAnnounceToLeader = true
	}
	r.mu.Unlock()
	chanutil.Notify(r.resyncNow)
}

// scheduleAnnounceToLeader schedules an announcement of this node's sessions to the leader.
func (r *Relay) scheduleAnnounceToLeader() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.needsAnnounceToLeader {
		r.needsAnnounceToLeader = true
		chanutil.Notify(r.resyncSoon)
	}
}

// markNodeNeedsResync schedules a request for a node to announce its sessions.
func (r *Relay) markNodeNeedsResync(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isLeader && !r.nodesNeedingResync[node] {
		r.nodesNeedingResync[node] = true
		chanutil.Notify(r.resyncSoon)
	}
}

// Run resynchronizes sessions after dropped messages, until ctx ends.
func (r *Relay) Run(ctx context.Context) error {
	retry := time.NewTimer(0)
	defer retry.Stop()
	var current announcement
	defer current.stop()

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
		if r.sendPendingAnnouncements(ctx, &current) {
			retry.Reset(resyncRetryInterval)
		}
	}
}

// sendPendingAnnouncements sends the messages that resynchronize sessions. A follower announces its
// sessions to the leader. The leader asks other nodes to announce their sessions. If the link to a
// node is down, the message for that node stays pending. The method returns true if the caller
// should try again later.
func (r *Relay) sendPendingAnnouncements(ctx context.Context, current *announcement) bool {
	r.mu.Lock()
	view := *r.leadershipSnapshot.Load()
	isLeaderReachable := r.canReachLeader(view.leaderID)
	shouldAnnounce := r.needsAnnounceToLeader && isLeaderReachable && !time.Now().Before(r.announceNotBefore)
	if shouldAnnounce {
		r.needsAnnounceToLeader = false
	}

	var nodes []string
	// The leader keeps a node pending until its link is up. A node that no longer leads just forgets them all.
	for node := range r.nodesNeedingResync {
		if !view.isLocal || r.mesh.Connected(node) {
			nodes = append(nodes, node)
			delete(r.nodesNeedingResync, node)
		}
	}
	r.mu.Unlock()

	if view.isLocal {
		for _, node := range nodes {
			r.requestSessionAnnounce(node)
		}
	}
	if shouldAnnounce {
		current.restart(ctx, r.hub.ReannounceSessions)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	isAnnouncementPending := r.needsAnnounceToLeader && view.leaderID != ""
	return isAnnouncementPending || len(r.nodesNeedingResync) > 0
}

// canReachLeader reports whether the given leader is this node or is connected to it. It returns false
// if the leader is unknown.
func (r *Relay) canReachLeader(leaderID string) bool {
	if r.isLocal(leaderID) {
		return leaderID == r.nodeID
	}
	return r.mesh.Connected(leaderID)
}

// announcement announces a node's sessions in the background. With a large fleet that takes seconds,
// during which the leader can change again. restart therefore cancels the announcement in progress, so
// that the new leader does not have to wait for it.
type announcement struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (a *announcement) restart(ctx context.Context, announce func(context.Context)) {
	a.stop()
	ctx, a.cancel = context.WithCancel(ctx)
	a.running.Go(func() { announce(ctx) })
}

func (a *announcement) stop() {
	if a.cancel != nil {
		a.cancel()
		a.running.Wait()
	}
}
