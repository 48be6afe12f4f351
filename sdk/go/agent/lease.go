package agent

import "time"

// sessionLease is how long the agent may go on without hearing from the leader. It runs
// from the moment at which the heartbeat was sent that was answered last, because
// the leader can't have counted from an earlier one. All times are the agent's
// monotonic clock.
type sessionLease struct {
	// duration, safetyMargin and heartbeatInterval come from the latest welcome message.
	duration, safetyMargin, heartbeatInterval time.Duration
	// renewedAt is when the last heartbeat that was answered was sent; the zero Time
	// before the first welcome.
	renewedAt time.Time
	// previousGrant is what was granted before, if a shorter lease has taken its place: it holds
	// until it is over.
	previousGrant leaseGrant
	// heartbeatSeq is the sequence number of the last heartbeat sent.
	heartbeatSeq      uint64
	unackedHeartbeats []sentHeartbeat
	lastHeartbeatAt   time.Time
}

// leaseGrant is a lease that began at a moment.
type leaseGrant struct {
	grantedAt              time.Time
	duration, safetyMargin time.Duration
}

// expiresAt returns when work must have stopped whose own lease is the given one: the longer
// of that and the session's counts.
func (g *leaseGrant) expiresAt(own time.Duration) time.Time {
	length := max(own, g.duration)
	return g.grantedAt.Add(length - min(g.safetyMargin, length/2))
}

type sentHeartbeat struct {
	seq    uint64
	sentAt time.Time
}

// maxUnackedHeartbeats limits sessionLease.unackedHeartbeats. An acknowledgement of an evicted
// heartbeat does not renew the lease.
const maxUnackedHeartbeats = 64

// startSession begins a session: the hello, sent at the given time, was answered.
func (l *sessionLease) startSession(length, margin, heartbeat time.Duration, sent time.Time) {
	l.duration, l.safetyMargin, l.heartbeatInterval = length, margin, heartbeat
	l.unackedHeartbeats = l.unackedHeartbeats[:0]
	l.lastHeartbeatAt = sent
	if sent.After(l.renewedAt) {
		l.renewedAt = sent
	}
}

// recordHeartbeat numbers a heartbeat that is about to be sent.
func (l *sessionLease) recordHeartbeat(now time.Time) uint64 {
	l.heartbeatSeq++
	if len(l.unackedHeartbeats) == maxUnackedHeartbeats {
		l.unackedHeartbeats = l.unackedHeartbeats[:copy(l.unackedHeartbeats, l.unackedHeartbeats[1:])]
	}
	l.unackedHeartbeats = append(l.unackedHeartbeats, sentHeartbeat{l.heartbeatSeq, now})
	l.lastHeartbeatAt = now
	return l.heartbeatSeq
}

// handleAck takes the answer to heartbeat seq. One that was never sent in this
// session changes nothing.
func (l *sessionLease) handleAck(seq uint64) {
	for i, h := range l.unackedHeartbeats {
		if h.seq == seq {
			if h.sentAt.After(l.renewedAt) {
				l.renewedAt = h.sentAt
			}
			l.unackedHeartbeats = l.unackedHeartbeats[:copy(l.unackedHeartbeats, l.unackedHeartbeats[i+1:])]
			return
		}
	}
}

// oldestUnackedSentAt returns when the oldest heartbeat without an answer was sent.
func (l *sessionLease) oldestUnackedSentAt() (time.Time, bool) {
	if len(l.unackedHeartbeats) == 0 {
		return time.Time{}, false
	}
	return l.unackedHeartbeats[0].sentAt, true
}

// updateDurations takes a further welcome on the same connection: the leader has changed, or the
// lease. A new leader may not answer the heartbeats that went to the old one. A shorter
// lease counts from the next heartbeat on that is answered.
func (l *sessionLease) updateDurations(length, margin, heartbeat time.Duration) {
	if now := l.currentGrant(); length < l.duration && now.expiresAt(0).After(l.previousGrant.expiresAt(0)) {
		l.previousGrant = now
	}
	l.duration, l.safetyMargin, l.heartbeatInterval = length, margin, heartbeat
	l.unackedHeartbeats = l.unackedHeartbeats[:0]
}

// currentGrant is what was granted last.
func (l *sessionLease) currentGrant() leaseGrant {
	return leaseGrant{l.renewedAt, l.duration, l.safetyMargin}
}

// expiresAt returns when work must have stopped whose own lease is the given one.
func (l *sessionLease) expiresAt(own time.Duration) time.Time {
	now := l.currentGrant()
	end := now.expiresAt(own)
	if was := l.previousGrant.expiresAt(own); !l.previousGrant.grantedAt.IsZero() && was.After(end) {
		end = was
	}
	return end
}

// validAt reports whether work with that lease may be begun or go on.
func (l *sessionLease) validAt(own time.Duration, now time.Time) bool {
	return !l.renewedAt.IsZero() && now.Before(l.expiresAt(own))
}

// leaseRemaining returns for how long the attempt may still be worked on, and a channel that
// is closed when that changes otherwise than by the time that passes.
func (e *executor) leaseRemaining(at *attempt) (time.Duration, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leaseChanged == nil {
		e.leaseChanged = make(chan struct{})
	}
	if at.leaseLost || at.revoked.Load() {
		return 0, e.leaseChanged
	}
	return max(e.lease.expiresAt(at.leaseDuration).Sub(e.now()), 0), e.leaseChanged
}

// notifyLeaseChange tells those who wait for a change of a lease.
func (e *executor) notifyLeaseChange() {
	if e.leaseChanged != nil {
		close(e.leaseChanged)
		e.leaseChanged = nil
	}
}
