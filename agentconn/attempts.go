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
	jobID job.ID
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
	states map[attemptKey]attemptState
	// unverifiedClaims are the attempts in states that only the agent has mentioned. They were neither
	// dispatched in this session nor listed in its hello.
	unverifiedClaims map[attemptKey]struct{}
	// recentlyReleased is a ring buffer of the last attempts that the agent released, whose results
	// may still arrive again. nextReleasedRingIndex is the next slot to overwrite. unknownAttemptCount
	// counts the unverified attempts that are not in the buffer.
	recentlyReleased      []attemptKey
	nextReleasedRingIndex int
	unknownAttemptCount   int
}

// trackAttempts updates what the agent has by what it says. It returns false when that cannot be
// true.
func (s *session) trackAttempts(msgs []wire.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts.unknownAttemptCount = 0
	for i := range msgs {
		if h := msgs[i].Heartbeat; h != nil {
			s.heartbeats.lastReceivedSeq = h.Seq
			now := time.Now()
			if now.Sub(s.lastHeartbeatAt) < minHeartbeatInterval {
				s.pendingPenalty++
			}
			s.lastHeartbeatAt = now
		}
		s.attempts.updateFromMessage(&msgs[i])
	}
	s.pendingPenalty += unknownAttemptPenalty * s.attempts.unknownAttemptCount
	return len(s.attempts.states) <= maxTrackedAttempts
}

func (t *attemptTracker) updateFromMessage(m *wire.Message) {
	if t.states == nil {
		t.states = make(map[attemptKey]attemptState)
	}
	switch {
	case m.Ack != nil:
		a := attemptKey{m.Ack.Job, m.Ack.Fence}
		t.markUnverifiedIfUnknown(a)
		if h := t.states[a]; h == 0 || h == attemptDispatched {
			t.states[a] = attemptQueued
		}
	case m.Result != nil:
		a := attemptKey{m.Result.Job, m.Result.Fence}
		t.markUnverifiedIfUnknown(a)
		t.states[a] = attemptResultPending
	case m.Start != nil:
		a := attemptKey{m.Start.Job, m.Start.Fence}
		t.markUnverifiedIfUnknown(a)
		if t.states[a] != attemptResultPending {
			t.states[a] = attemptRunning
		}
	case m.Reject != nil:
		t.release(wire.HeldAttempt{Job: m.Reject.Job, Fence: m.Reject.Fence})
	case m.Heartbeat != nil:
		for a, h := range t.states {
			if h == attemptQueued || h == attemptRunning {
				t.states[a] = attemptUnlisted // until the leader has drawn its conclusions
			}
		}
		for _, h := range m.Heartbeat.HeldAttempts {
			t.markUnverifiedIfUnknown(attemptKey{h.Job, h.Fence})
		}
		t.markHeld(m.Heartbeat.HeldAttempts)
		t.markResultsPending(m.Heartbeat.UnackedResults)
	case m.Hello != nil:
		t.markHeld(m.Hello.HeldAttempts)
		t.markResultsPending(m.Hello.UnackedResults)
	}
}

// markResultsPending adds attempts whose results the agent lists. The leader does not deny those
// that are not the agent's, but refuses their results.
func (t *attemptTracker) markResultsPending(list []wire.HeldAttempt) {
	for _, h := range list {
		a := attemptKey{h.Job, h.Fence}
		t.markUnverifiedIfUnknown(a)
		t.states[a] = attemptResultPending
	}
}

// markUnverifiedIfUnknown marks an attempt as claimed if it is not known yet.
func (t *attemptTracker) markUnverifiedIfUnknown(a attemptKey) {
	if t.states[a] == 0 {
		if t.unverifiedClaims == nil {
			t.unverifiedClaims = make(map[attemptKey]struct{})
		}
		t.unverifiedClaims[a] = struct{}{}
		if !slices.Contains(t.recentlyReleased, a) {
			t.unknownAttemptCount++
		}
	}
}

// isAssigned reports whether the attempt was given to the agent: in this session, or the leader
// has not denied it since the agent listed it in its hello.
func (t *attemptTracker) isAssigned(a attemptKey) bool {
	_, unverified := t.unverifiedClaims[a]
	return t.states[a] != 0 && !unverified
}

// markDispatched marks an attempt whose dispatch is about to be written to the agent.
func (t *attemptTracker) markDispatched(a attemptKey) {
	delete(t.unverifiedClaims, a)
	if t.states[a] == 0 {
		t.states[a] = attemptDispatched
	}
}

// markHeld adds attempts that the agent lists. Some may be there with their results already.
func (t *attemptTracker) markHeld(list []wire.HeldAttempt) {
	for _, h := range list {
		a := attemptKey{h.Job, h.Fence}
		switch {
		case t.states[a] == attemptResultPending:
		case h.NotStarted:
			t.states[a] = attemptQueued
		default:
			t.states[a] = attemptRunning
		}
	}
}

// release removes attempts that the agent no longer has.
func (t *attemptTracker) release(list ...wire.HeldAttempt) {
	for _, h := range list {
		a := attemptKey{h.Job, h.Fence}
		if _, unverified := t.unverifiedClaims[a]; !unverified && t.states[a] == attemptResultPending {
			t.rememberReleased(a)
		}
		delete(t.states, a)
		delete(t.unverifiedClaims, a)
	}
}

// rememberReleased keeps an attempt whose result the agent may send once more.
func (t *attemptTracker) rememberReleased(a attemptKey) {
	if len(t.recentlyReleased) < maxRecentlyReleased {
		t.recentlyReleased = append(t.recentlyReleased, a)
		return
	}
	t.recentlyReleased[t.nextReleasedRingIndex] = a
	t.nextReleasedRingIndex = (t.nextReleasedRingIndex + 1) % maxRecentlyReleased
}

// attemptSnapshot is what the agent has, for a leader that doesn't know.
type attemptSnapshot struct {
	queuedOrRunningAttempts, pendingResults []wire.HeldAttempt
	// unackedDispatches are dispatches that are on their way to it, or were and it does not list.
	unackedDispatches []wire.HeldAttempt
	// welcomed means that the agent has got its welcome.
	welcomed bool
	// highestDispatchNumber is the highest number that the agent can have seen in this session.
	highestDispatchNumber uint64
}

func (s *session) snapshotAttempts() (all attemptSnapshot) {
	s.mu.Lock()
	all.welcomed, all.highestDispatchNumber = s.welcomeSent, s.heartbeats.highestDispatchNumber
	for a, h := range s.attempts.states {
		x := wire.HeldAttempt{Job: a.jobID, Fence: a.fence, NotStarted: h == attemptQueued}
		switch h {
		case attemptResultPending:
			all.pendingResults = append(all.pendingResults, x)
		case attemptDispatched, attemptUnlisted:
			all.unackedDispatches = append(all.unackedDispatches, x)
		default:
			all.queuedOrRunningAttempts = append(all.queuedOrRunningAttempts, x)
		}
	}
	for i := range s.sendQueue.msgs {
		if d := s.sendQueue.msgs[i].Dispatch; d != nil && s.attempts.states[attemptKey{d.Job, d.Fence}] == 0 {
			all.unackedDispatches = append(all.unackedDispatches, wire.HeldAttempt{Job: d.Job, Fence: d.Fence})
		}
	}
	s.mu.Unlock()
	sortHeldAttempts(all.queuedOrRunningAttempts)
	sortHeldAttempts(all.pendingResults)
	sortHeldAttempts(all.unackedDispatches)
	return all
}

// usesDispatchNumbers reports whether the agent was sent a number to tell of in its lists.
func (s *session) usesDispatchNumbers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats.dispatchNumbersRequired
}

// lastAckedHeartbeat is the last heartbeat that the leader has answered.
func (s *session) lastAckedHeartbeat() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats.lastAckedSeq
}

// listTrackedAttempts lists every attempt that the agent may have got and has not handed back,
// when nothing more is written to it.
func (s *session) listTrackedAttempts() (list []wire.HeldAttempt) {
	s.mu.Lock()
	for a := range s.attempts.states {
		list = append(list, wire.HeldAttempt{Job: a.jobID, Fence: a.fence})
	}
	s.mu.Unlock()
	sortHeldAttempts(list)
	return list
}

func sortHeldAttempts(list []wire.HeldAttempt) {
	slices.SortFunc(list, func(a, b wire.HeldAttempt) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Fence, b.Fence))
	})
}
