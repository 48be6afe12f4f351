package agentconn

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Limits of closedSessionCache.
const (
	closedSessionTTL  = time.Minute
	maxClosedSessions = 4096
)

const rejectReasonDisconnected = "the agent disconnected from the node"

// closedSessionCache keeps the final envelopes of recently closed sessions, so that they can be
// resent. If a CloseSessionError were lost, the leader would keep dispatching to a session that no
// longer exists.
type closedSessionCache struct {
	mu       sync.Mutex
	sessions []closedSession // ordered by closedAt
}

type closedSession struct {
	finalEnvelope wire.Envelope
	closedAt      time.Time
}

// add caches the final envelope of a session.
func (c *closedSessionCache) add(env wire.Envelope, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions = append(c.sessions, closedSession{env, now})
	c.evictExpired(now)
}

// evictExpired evicts expired sessions, and the oldest sessions beyond maxClosedSessions.
func (c *closedSessionCache) evictExpired(now time.Time) {
	for len(c.sessions) > 0 {
		isExpired := now.Sub(c.sessions[0].closedAt) >= closedSessionTTL
		if !isExpired && len(c.sessions) <= maxClosedSessions {
			return
		}
		c.sessions[0] = closedSession{}
		c.sessions = c.sessions[1:]
	}
}

// finalEnvelopes returns the cached envelopes, oldest first.
func (c *closedSessionCache) finalEnvelopes(now time.Time) []wire.Envelope {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictExpired(now)

	var envelopes []wire.Envelope
	for i := range c.sessions {
		envelopes = append(envelopes, c.sessions[i].finalEnvelope)
	}
	return envelopes
}

// handleUnknownSession handles an envelope that is addressed to a closed session. If the envelope
// contains no dispatches, it is ignored.
//
// Otherwise handleUnknownSession resends the session's final envelope, so that the leader stops
// dispatching to the session. The final envelope may not be cached, for example after a restart. In
// that case the leader receives an unknown_session error and a reject for each dispatch.
func (h *Hub) handleUnknownSession(env *wire.Envelope) {
	final := wire.Envelope{
		Session:           env.Session,
		Node:              h.cfg.NodeID,
		Agent:             env.Agent,
		Reannounced:       true,
		CloseSessionError: &wire.Error{Code: "unknown_session", Message: rejectReasonDisconnected},
	}
	for i := range env.Messages {
		if d := env.Messages[i].Dispatch; d != nil {
			final.Messages = append(final.Messages, wire.Message{Reject: &wire.Reject{
				Job:    d.Job,
				Fence:  d.Fence,
				Reason: rejectReasonDisconnected,
			}})
		}
	}
	if len(final.Messages) == 0 {
		return
	}

	for _, known := range h.closedSessions.finalEnvelopes(time.Now()) {
		if known.Session == env.Session {
			final = known
			break
		}
	}
	h.cfg.SendToLeader([]wire.Envelope{final})
}
