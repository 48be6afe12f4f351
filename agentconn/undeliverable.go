package agentconn

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// If a dispatch cannot be delivered, the node sends the leader a reject on the agent's behalf, so
// that the job can be reassigned immediately.
//
// Until the reject arrives, the leader may assume that the dispatch was lost and send it again. The
// node must not deliver a dispatch that it has already rejected. It therefore records each rejected
// dispatch and drops any duplicates, until it knows that the leader has received the reject.

// The rejectReason constants explain why a node rejected a dispatch. The other constants are the
// limits of closedSessionCache.
const (
	rejectReasonQueueFull    = "the node's send queue for the agent is full because the agent is reading too slowly"
	rejectReasonUnencodable  = "the node cannot encode the dispatch in the agent's wire format"
	rejectReasonDisconnected = "the agent disconnected from the node"
	closedSessionTTL         = time.Minute // how long a closed session is cached
	maxClosedSessions        = 4096        // maximum number of cached sessions
	maxClosedSessionAttempts = 1 << 16     // limit on the total number of attempts and reject messages in the cache
)

// undeliverableDispatches tracks the dispatches that the node has rejected on the agent's behalf.
// It is guarded by session.mu.
type undeliverableDispatches struct {
	// heartbeatSeqAtReject maps each rejected attempt to the sequence number of the agent's last
	// heartbeat before the rejection. See pruneBeforeHeartbeat.
	heartbeatSeqAtReject map[attemptKey]uint64
	// unsentRejects are the rejects that have not been sent to the leader yet.
	unsentRejects []wire.Message
	// warningLogged limits the logging of undeliverable dispatches. queueReject sets it after
	// logging a warning, and logs no further warnings while it is set. takeSendQueue clears it when
	// the next batch is written to the agent.
	warningLogged bool
}

// queueReject queues a reject for an undeliverable dispatch, to be sent by sendQueuedRejects. s.mu
// must be held.
func (s *session) queueReject(d *wire.Dispatch, reason string) {
	a := attemptKey{d.Job, d.Fence}
	if s.undeliverableDispatches.heartbeatSeqAtReject == nil {
		s.undeliverableDispatches.heartbeatSeqAtReject = make(map[attemptKey]uint64)
	}
	s.undeliverableDispatches.heartbeatSeqAtReject[a] = s.heartbeats.lastReceivedSeq
	s.undeliverableDispatches.unsentRejects = append(s.undeliverableDispatches.unsentRejects, wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Reason: reason}})
	s.hub.metrics.dispatchesRejected.Inc()
	if !s.undeliverableDispatches.warningLogged {
		s.undeliverableDispatches.warningLogged = true
		s.hub.log.Warn("returning undeliverable dispatches to the leader", obs.Agent(s.agentKey), obs.Session(s.id), obs.Reason(reason))
	}
}

// rejectUnencodableDispatch handles a dispatch that could not be encoded for the agent, by sending
// the leader a reject. It does nothing if d is nil.
func (s *session) rejectUnencodableDispatch(d *wire.Dispatch) {
	if d == nil {
		return
	}
	s.mu.Lock()
	s.attempts.untrack(wire.HeldAttempt{Job: d.Job, Fence: d.Fence})
	s.queueReject(d, rejectReasonUnencodable)
	s.mu.Unlock()
	s.sendQueuedRejects()
}

// pruneBeforeHeartbeat stops tracking rejected dispatches once the leader is known to have received
// the rejections. Call it when the leader acknowledges the heartbeat with sequence number seq. The
// acknowledgment proves that the leader has received every reject message sent before that
// heartbeat.
func (d *undeliverableDispatches) pruneBeforeHeartbeat(seq uint64) {
	for a, beat := range d.heartbeatSeqAtReject {
		if beat < seq {
			delete(d.heartbeatSeqAtReject, a)
		}
	}
}

// sendQueuedRejects sends any queued rejects to the leader.
func (s *session) sendQueuedRejects() {
	s.upstreamMu.Lock()
	defer s.upstreamMu.Unlock()
	if out := s.takeAndTrackQueuedRejects(); len(out) > 0 && !s.closeSentToLeader {
		s.sendToLeader(wire.Envelope{Messages: out})
	}
}

// takeAndTrackQueuedRejects empties the queue of reject messages and returns them. It also adds
// them to the unackedRejects, which resends them just as it resends the rejects that come from the
// agent. The caller must hold s.upstreamMu.
func (s *session) takeAndTrackQueuedRejects() []wire.Message {
	out := s.takeQueuedRejects()
	if len(out) > 0 {
		s.unackedRejects.trackAndInsertUnacked(out, s.lastAckedHeartbeat())
	}
	return out
}

// takeQueuedRejects empties the queue of rejects and returns them.
func (s *session) takeQueuedRejects() []wire.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.undeliverableDispatches.unsentRejects
	s.undeliverableDispatches.unsentRejects = nil
	return out
}

// closedSessionCache keeps the final envelopes of recently closed sessions, so that they can be
// resent. If a CloseSessionError were lost, the leader would keep dispatching to a session that no
// longer exists.
type closedSessionCache struct {
	mu                sync.Mutex
	sessions          []closedSession // ordered by closedAt
	totalAttemptCount int             // total number of attempts and reject messages in the cached sessions
}

type closedSession struct {
	finalEnvelope wire.Envelope
	closedAt      time.Time
}

func (s *closedSession) attemptCount() int {
	return len(s.finalEnvelope.UnackedDispatches) + len(s.finalEnvelope.Messages)
}

// add caches the final envelope of a session.
func (c *closedSessionCache) add(env wire.Envelope, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := closedSession{env, now}
	c.sessions = append(c.sessions, s)
	c.totalAttemptCount += s.attemptCount()
	c.evictExpired(now)
}

// evictExpired evicts expired sessions. It also evicts the oldest sessions until the cache is within its
// limits. The newest session is kept even if it alone exceeds maxClosedSessionAttempts.
func (c *closedSessionCache) evictExpired(now time.Time) {
	n := 0
	for rest := len(c.sessions); rest > 0; rest-- {
		if old := &c.sessions[n]; now.Sub(old.closedAt) < closedSessionTTL && rest <= maxClosedSessions && (c.totalAttemptCount <= maxClosedSessionAttempts || rest == 1) {
			break
		}
		c.totalAttemptCount -= c.sessions[n].attemptCount()
		n++
	}
	clear(c.sessions[:n])
	c.sessions = c.sessions[n:]
}

// finalEnvelopes returns the cached envelopes, oldest first.
func (c *closedSessionCache) finalEnvelopes(now time.Time) []wire.Envelope {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictExpired(now)
	var all []wire.Envelope
	for i := range c.sessions {
		all = append(all, c.sessions[i].finalEnvelope)
	}
	return all
}

// handleUnknownSession handles an envelope that is addressed to a closed session. If the envelope
// contains no dispatches, it is ignored.
//
// Otherwise handleUnknownSession resends the session's final envelope, so that the leader stops
// dispatching to the session. The final envelope may not be cached, for example after a restart. In
// that case the leader receives an unknown_session error and a reject for each dispatch.
func (h *Hub) handleUnknownSession(env *wire.Envelope) {
	late := wire.Envelope{
		Session: env.Session, Node: h.cfg.NodeID, Agent: env.Agent, Reannounced: true,
		CloseSessionError: &wire.Error{Code: "unknown_session", Message: rejectReasonDisconnected},
	}
	for i := range env.Messages {
		if d := env.Messages[i].Dispatch; d != nil {
			late.Messages = append(late.Messages, wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Reason: rejectReasonDisconnected}})
		}
	}
	if len(late.Messages) == 0 {
		return
	}
	for _, known := range h.closedSessions.finalEnvelopes(time.Now()) {
		if known.Session == env.Session {
			late = known
			break
		}
	}
	h.cfg.SendToLeader([]wire.Envelope{late})
}
