package agentconn

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// A dispatch that does not reach the agent is handed back to the leader, with a reject such as
// the agent might have sent: the job goes to another agent at once. The leader may send a
// dispatch twice, when it believes that the first was lost. So the node remembers what it has
// refused, and does not give the second to the agent, until the leader certainly knows of
// the reject.

// Why a dispatch is refused.
const (
	rejectReasonQueueFull    = "the node has no room for more dispatches to the agent, which does not read fast enough"
	rejectReasonUnencodable  = "the node cannot write the dispatch in the format that the agent has chosen"
	rejectReasonDisconnected = "the agent's connection to the node has ended"
	closedSessionTTL         = time.Minute // how long the end of a session is remembered
	maxClosedSessions        = 4096        // and of how many
	maxClosedSessionAttempts = 1 << 16     // with so many attempts and rejects in all
)

// undeliverableDispatches are the dispatches that were handed back. session.mu guards them.
type undeliverableDispatches struct {
	// heartbeatSeqAtReject is the agent's last heartbeat before each.
	heartbeatSeqAtReject map[attemptKey]uint64
	// unsentRejects are rejects that the leader has not been sent yet.
	unsentRejects []wire.Message
	// warningLogged means that it was logged since the writer has last taken the queue.
	warningLogged bool
}

// queueReject queues a reject for a dispatch that does not reach the agent; s.mu is held. sendQueuedRejects
// sends it.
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
		s.hub.log.Warn("dispatches handed back to the leader", obs.Agent(s.agentKey), obs.Session(s.id), obs.Reason(reason))
	}
}

// rejectUnencodableDispatch hands back a dispatch that the writer could not write.
func (s *session) rejectUnencodableDispatch(d *wire.Dispatch) {
	if d == nil {
		return
	}
	s.mu.Lock()
	s.attempts.release(wire.HeldAttempt{Job: d.Job, Fence: d.Fence})
	s.queueReject(d, rejectReasonUnencodable)
	s.mu.Unlock()
	s.sendQueuedRejects()
}

// pruneBeforeHeartbeat forgets what was refused before a heartbeat that the leader has answered: the
// rejects were sent before it.
func (d *undeliverableDispatches) pruneBeforeHeartbeat(seq uint64) {
	for a, beat := range d.heartbeatSeqAtReject {
		if beat < seq {
			delete(d.heartbeatSeqAtReject, a)
		}
	}
}

// sendQueuedRejects sends the queued rejects to the leader, if they have not been sent meanwhile.
func (s *session) sendQueuedRejects() {
	s.upstreamMu.Lock()
	defer s.upstreamMu.Unlock()
	if out := s.takeAndTrackQueuedRejects(); len(out) > 0 && !s.closeSentToLeader {
		s.sendToLeader(wire.Envelope{Messages: out})
	}
}

// takeAndTrackQueuedRejects returns the queued rejects, and has them repeated like the agent's own;
// s.upstreamMu is held.
func (s *session) takeAndTrackQueuedRejects() []wire.Message {
	out := s.takeQueuedRejects()
	if len(out) > 0 {
		s.rejectTracker.trackAndInsertUnacked(out, s.lastAckedHeartbeat())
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

// closedSessionCache remembers how sessions have ended. If a CloseSessionError got lost, the leader would keep a
// session that no longer exists, and what it sends there would be lost.
type closedSessionCache struct {
	mu                sync.Mutex
	sessions          []closedSession // ordered by closedAt
	totalAttemptCount int             // attempts and rejects in them
}

type closedSession struct {
	finalEnvelope wire.Envelope
	closedAt      time.Time
}

func (s *closedSession) attemptCount() int {
	return len(s.finalEnvelope.UnackedDispatches) + len(s.finalEnvelope.Messages)
}

// add remembers the last envelope of a session.
func (c *closedSessionCache) add(env wire.Envelope, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := closedSession{env, now}
	c.sessions = append(c.sessions, s)
	c.totalAttemptCount += s.attemptCount()
	c.trim(now)
}

// trim forgets what is old or too much.
func (c *closedSessionCache) trim(now time.Time) {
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

// finalEnvelopes returns those that are remembered, oldest first.
func (c *closedSessionCache) finalEnvelopes(now time.Time) []wire.Envelope {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trim(now)
	var all []wire.Envelope
	for i := range c.sessions {
		all = append(all, c.sessions[i].finalEnvelope)
	}
	return all
}

// handleUnknownSession answers envelopes for a session that no longer exists, if they have dispatches.
// The leader gets the session's CloseSessionError again. If the node has forgotten it, as after a restart,
// it gets a CloseSessionError that says so, with rejects for these dispatches.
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
