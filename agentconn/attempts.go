package agentconn

import (
	"cmp"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// attemptKey names one. A fence alone doesn't: one entry of the log dispatches many
// jobs.
type attemptKey struct {
	job   job.ID
	fence job.Fence
}

// attemptState is how an agent has an attempt.
type attemptState uint8

const (
	attemptQueued attemptState = iota + 1 // acknowledged, not begun
	attemptRunning
	attemptResultPending // in its outbox: sent, and not acknowledged by the leader
	attemptDispatched    // the dispatch was written to the socket, and nothing heard since
	attemptUnlisted      // the agent had it, and no longer lists it
)

// maxTrackedAttempts bounds what is remembered of one agent, far above what the largest
// one has been given: its slots, as many waiting, and results on their way.
const maxTrackedAttempts = 1 << 17

// maxRecentlyReleased bounds how many are remembered that an agent no longer has.
const maxRecentlyReleased = 256

// attemptTracker is what a node knows of the attempts that an agent has. session.mu guards it.
type attemptTracker struct {
	state map[attemptKey]attemptState
	// unverified are those of state that only the agent has spoken of: they were neither given
	// to it in this session, nor in its hello.
	unverified map[attemptKey]struct{}
	// recentlyReleased are the last ones that the agent no longer has, as many as may be on their way once
	// more; at is the place of the next one. strange counts claims that are not among them.
	recentlyReleased []attemptKey
	releasedNext     int
	unknownClaims    int
}

// trackAttempts updates what the agent has by what it says. It returns false when that cannot be
// true.
func (s *session) trackAttempts(msgs []wire.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts.unknownClaims = 0
	for i := range msgs {
		if h := msgs[i].Heartbeat; h != nil {
			s.heartbeats.lastReceived = h.Seq
			now := time.Now()
			if now.Sub(s.lastHeartbeatAt) < minHeartbeatInterval {
				s.penalty++
			}
			s.lastHeartbeatAt = now
		}
		s.attempts.track(&msgs[i])
	}
	s.penalty += unknownAttemptPenalty * s.attempts.unknownClaims
	return len(s.attempts.state) <= maxTrackedAttempts
}

func (l *attemptTracker) track(m *wire.Message) {
	if l.state == nil {
		l.state = make(map[attemptKey]attemptState)
	}
	switch {
	case m.Ack != nil:
		a := attemptKey{m.Ack.Job, m.Ack.Fence}
		l.markUnverified(a)
		if h := l.state[a]; h == 0 || h == attemptDispatched {
			l.state[a] = attemptQueued
		}
	case m.Result != nil:
		a := attemptKey{m.Result.Job, m.Result.Fence}
		l.markUnverified(a)
		l.state[a] = attemptResultPending
	case m.Start != nil:
		a := attemptKey{m.Start.Job, m.Start.Fence}
		l.markUnverified(a)
		if l.state[a] != attemptResultPending {
			l.state[a] = attemptRunning
		}
	case m.Reject != nil:
		l.release(wire.HeldAttempt{Job: m.Reject.Job, Fence: m.Reject.Fence})
	case m.Heartbeat != nil:
		for a, h := range l.state {
			if h == attemptQueued || h == attemptRunning {
				l.state[a] = attemptUnlisted // until the leader has drawn its conclusions
			}
		}
		for _, h := range m.Heartbeat.Held {
			l.markUnverified(attemptKey{h.Job, h.Fence})
		}
		l.markHeld(m.Heartbeat.Held)
		l.markResultsPending(m.Heartbeat.Outbox)
	case m.Hello != nil:
		l.markHeld(m.Hello.Held)
		l.markResultsPending(m.Hello.Outbox)
	}
}

// markResultsPending adds attempts whose results the agent lists. The leader does not deny those
// that are not the agent's, but refuses their results.
func (l *attemptTracker) markResultsPending(list []wire.HeldAttempt) {
	for _, h := range list {
		a := attemptKey{h.Job, h.Fence}
		l.markUnverified(a)
		l.state[a] = attemptResultPending
	}
}

// markUnverified marks an attempt as claimed if it is not known yet.
func (l *attemptTracker) markUnverified(a attemptKey) {
	if l.state[a] == 0 {
		if l.unverified == nil {
			l.unverified = make(map[attemptKey]struct{})
		}
		l.unverified[a] = struct{}{}
		if !slices.Contains(l.recentlyReleased, a) {
			l.unknownClaims++
		}
	}
}

// isAssigned reports whether the attempt was given to the agent: in this session, or the leader
// has not denied it since the agent listed it in its hello.
func (l *attemptTracker) isAssigned(a attemptKey) bool {
	_, claimed := l.unverified[a]
	return l.state[a] != 0 && !claimed
}

// markDispatched marks an attempt whose dispatch is about to be written to the agent.
func (l *attemptTracker) markDispatched(a attemptKey) {
	delete(l.unverified, a)
	if l.state[a] == 0 {
		l.state[a] = attemptDispatched
	}
}

// markHeld adds attempts that the agent lists. Some may be there with their results already.
func (l *attemptTracker) markHeld(list []wire.HeldAttempt) {
	for _, h := range list {
		a := attemptKey{h.Job, h.Fence}
		switch {
		case l.state[a] == attemptResultPending:
		case h.Waiting:
			l.state[a] = attemptQueued
		default:
			l.state[a] = attemptRunning
		}
	}
}

// release removes attempts that the agent no longer has.
func (l *attemptTracker) release(list ...wire.HeldAttempt) {
	for _, h := range list {
		a := attemptKey{h.Job, h.Fence}
		if _, claimed := l.unverified[a]; !claimed && l.state[a] == attemptResultPending {
			l.rememberReleased(a)
		}
		delete(l.state, a)
		delete(l.unverified, a)
	}
}

// rememberReleased keeps an attempt whose result the agent may send once more.
func (l *attemptTracker) rememberReleased(a attemptKey) {
	if len(l.recentlyReleased) < maxRecentlyReleased {
		l.recentlyReleased = append(l.recentlyReleased, a)
		return
	}
	l.recentlyReleased[l.releasedNext] = a
	l.releasedNext = (l.releasedNext + 1) % maxRecentlyReleased
}

// attemptSnapshot is what the agent has, for a leader that doesn't know.
type attemptSnapshot struct {
	held, outbox []wire.HeldAttempt
	// unackedDispatches are dispatches that are on their way to it, or were and it does not list.
	unackedDispatches []wire.HeldAttempt
	// welcomed means that the agent has got its welcome.
	welcomed bool
	// dispatchNumber is the highest number that the agent can have seen in this session.
	dispatchNumber uint64
}

func (s *session) snapshotAttempts() (all attemptSnapshot) {
	s.mu.Lock()
	all.welcomed, all.dispatchNumber = s.welcomed, s.heartbeats.dispatchNumber
	for a, h := range s.attempts.state {
		x := wire.HeldAttempt{Job: a.job, Fence: a.fence, Waiting: h == attemptQueued}
		switch h {
		case attemptResultPending:
			all.outbox = append(all.outbox, x)
		case attemptDispatched, attemptUnlisted:
			all.unackedDispatches = append(all.unackedDispatches, x)
		default:
			all.held = append(all.held, x)
		}
	}
	for i := range s.queue.msgs {
		if d := s.queue.msgs[i].Dispatch; d != nil && s.attempts.state[attemptKey{d.Job, d.Fence}] == 0 {
			all.unackedDispatches = append(all.unackedDispatches, wire.HeldAttempt{Job: d.Job, Fence: d.Fence})
		}
	}
	s.mu.Unlock()
	sortHeld(all.held)
	sortHeld(all.outbox)
	sortHeld(all.unackedDispatches)
	return all
}

// usesDispatchNumbers reports whether the agent was sent a number to tell of in its lists.
func (s *session) usesDispatchNumbers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats.numbersRequired
}

// lastAckedHeartbeat is the last heartbeat that the leader has answered.
func (s *session) lastAckedHeartbeat() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats.lastAcked
}

// deliveredAttempts lists every attempt that the agent may have got and has not handed back,
// when nothing more is written to it.
func (s *session) deliveredAttempts() (list []wire.HeldAttempt) {
	s.mu.Lock()
	for a := range s.attempts.state {
		list = append(list, wire.HeldAttempt{Job: a.job, Fence: a.fence})
	}
	s.mu.Unlock()
	sortHeld(list)
	return list
}

func sortHeld(list []wire.HeldAttempt) {
	slices.SortFunc(list, func(a, b wire.HeldAttempt) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Fence, b.Fence))
	})
}
