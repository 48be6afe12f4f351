package agent

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// sessionLease tracks how long the agent may keep working without contact with the leader.
//
// The leader renews the lease when it receives a heartbeat, and the agent cannot know that exact
// time. To be safe, the agent measures the lease from an earlier time: the moment that it sent the
// last acknowledged heartbeat. All times come from the agent's leaseClock.
type sessionLease struct {
	// duration, safetyMargin and heartbeatInterval come from the latest welcome message.
	duration, safetyMargin, heartbeatInterval time.Duration
	// renewedAt is the start of the current lease. It is the time when the agent sent the last
	// heartbeat or hello message that the cluster acknowledged. It is zero until the first welcome
	// message arrives.
	renewedAt time.Time
	// previousGrant is the last lease granted before the cluster shortened the lease duration. The
	// change does not affect that lease, which stays valid until its original expiry.
	previousGrant leaseGrant
	// heartbeatSeq is the sequence number of the last heartbeat sent.
	heartbeatSeq      uint64
	unackedHeartbeats []sentHeartbeat
	lastHeartbeatAt   time.Time
}

// leaseGrant is a lease as it was granted at one point in time.
type leaseGrant struct {
	grantedAt              time.Time
	duration, safetyMargin time.Duration
}

// expiresAt returns the time by which an attempt must stop. This is the end of the lease minus a
// safety margin. The lease lasts for g.duration or for the job's own lease duration (the argument),
// whichever is longer.
func (g *leaseGrant) expiresAt(own time.Duration) time.Time {
	length := max(own, g.duration)
	// Capping the margin leaves at least half of a short lease for work.
	return g.grantedAt.Add(length - min(g.safetyMargin, length/2))
}

type sentHeartbeat struct {
	seq    uint64
	sentAt time.Time
}

// maxUnackedHeartbeats limits the length of sessionLease.unackedHeartbeats. If a heartbeat is
// evicted from that list, its acknowledgement no longer renews the lease.
const maxUnackedHeartbeats = 64

// startSession resets the lease after a welcome message. The sent argument is the time at which the
// agent sent its hello message.
func (l *sessionLease) startSession(length, margin, heartbeat time.Duration, sent time.Time) {
	l.duration = length
	l.safetyMargin = margin
	l.heartbeatInterval = heartbeat
	l.unackedHeartbeats = l.unackedHeartbeats[:0]
	l.lastHeartbeatAt = sent
	if sent.After(l.renewedAt) {
		l.renewedAt = sent
	}
}

// recordHeartbeat records a heartbeat that is about to be sent and returns its sequence number.
func (l *sessionLease) recordHeartbeat(now time.Time) uint64 {
	l.heartbeatSeq++
	if len(l.unackedHeartbeats) == maxUnackedHeartbeats {
		l.unackedHeartbeats = slices.Delete(l.unackedHeartbeats, 0, 1)
	}
	l.unackedHeartbeats = append(l.unackedHeartbeats, sentHeartbeat{l.heartbeatSeq, now})
	l.lastHeartbeatAt = now
	return l.heartbeatSeq
}

// handleAck renews the lease after the heartbeat with the given sequence number is acknowledged.
// The renewed lease starts at the time that the heartbeat was sent. If the heartbeat is not in
// unackedHeartbeats, handleAck does nothing.
func (l *sessionLease) handleAck(seq uint64) {
	for i, heartbeat := range l.unackedHeartbeats {
		if heartbeat.seq == seq {
			if heartbeat.sentAt.After(l.renewedAt) {
				l.renewedAt = heartbeat.sentAt
			}
			// Discard the earlier heartbeats too, because their acknowledgments could not extend the lease
			// further.
			l.unackedHeartbeats = slices.Delete(l.unackedHeartbeats, 0, i+1)
			return
		}
	}
}

// oldestUnackedSentAt returns when the oldest unacknowledged heartbeat was sent.
func (l *sessionLease) oldestUnackedSentAt() (time.Time, bool) {
	if len(l.unackedHeartbeats) == 0 {
		return time.Time{}, false
	}
	return l.unackedHeartbeats[0].sentAt, true
}

// updateDurations applies new durations without starting a new session. A node sends another
// welcome message on the same connection when the leader or the lease setting changes.
//
// updateDurations discards the unacknowledged heartbeats, because a new leader may never
// acknowledge them. If the new duration is shorter, the lease that was already granted keeps its
// original expiry. The shorter duration applies only to later renewals.
func (l *sessionLease) updateDurations(length, margin, heartbeat time.Duration) {
	// If the duration is shortened twice, keep the grant that expires later.
	current := l.currentGrant()
	isShortened := length < l.duration
	if isShortened && current.expiresAt(0).After(l.previousGrant.expiresAt(0)) {
		l.previousGrant = current
	}

	l.duration = length
	l.safetyMargin = margin
	l.heartbeatInterval = heartbeat
	l.unackedHeartbeats = l.unackedHeartbeats[:0]
}

func (l *sessionLease) currentGrant() leaseGrant {
	return leaseGrant{l.renewedAt, l.duration, l.safetyMargin}
}

// expiresAt returns the time by which an attempt must stop. It computes the expiry under both the
// current lease and previousGrant, and returns the later one. The argument is the lease duration
// from the job's spec.
func (l *sessionLease) expiresAt(own time.Duration) time.Time {
	current := l.currentGrant()
	end := current.expiresAt(own)
	if previousEnd := l.previousGrant.expiresAt(own); !l.previousGrant.grantedAt.IsZero() && previousEnd.After(end) {
		end = previousEnd
	}
	return end
}

// validAt reports whether the lease allows an attempt to start or keep running at the given time.
// The "own" argument is the lease duration from the job's spec.
func (l *sessionLease) validAt(own time.Duration, now time.Time) bool {
	return !l.renewedAt.IsZero() && now.Before(l.expiresAt(own))
}

// hasValidLease reports whether the agent, or any of its attempts, still has a lease to lose.
func (e *executor) hasValidLease() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	var longest time.Duration
	e.forEachAttempt(func(at *attempt) { longest = max(longest, at.leaseDuration) })
	return e.lease.validAt(longest, e.now())
}

// extendLeases applies the leases that have grown. The caller holds e.mu.
func (e *executor) extendLeases(leases []wire.AttemptLease) {
	for _, l := range leases {
		if at := e.findAttempt(l.Job, l.Fence); at != nil && at.phase != phaseFinished {
			at.leaseDuration = max(at.leaseDuration, durationFromMillis(l.LeaseMillis))
		}
	}
}

func (e *executor) leaseDuration() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lease.duration
}

// leaseRemaining returns the time left on an attempt's lease, and a channel that is closed when the
// lease is renewed or revoked.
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

// notifyLeaseChange wakes the goroutines that are waiting for a lease to change. The caller holds
// e.mu.
func (e *executor) notifyLeaseChange() {
	if e.leaseChanged != nil {
		close(e.leaseChanged)
		e.leaseChanged = nil
	}
}
