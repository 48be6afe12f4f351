package agentconn

import (
	"cmp"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// attemptKey identifies an attempt. The fencing token alone is not enough, because it is a log
// index, and one log entry can dispatch many jobs.
type attemptKey struct {
	jobID job.ID
	fence job.Fence
}

// attemptState is the state of an attempt on its agent, as observed by this node.
type attemptState uint8

const (
	attemptUntracked attemptState = iota // the attempt has no entry in attemptTracker.states
	attemptQueued                        // acknowledged but not started
	attemptRunning
	attemptResultPending // the agent sent the result, and the leader has not acknowledged it
	attemptDispatched    // written to the socket but not yet acknowledged by the agent
	attemptUnlisted      // the attempt was queued or running, but the latest heartbeat did not list it
)

// maxTrackedAttempts is the maximum number of attempts tracked per agent. It is far more than a
// well-behaved agent needs. Such an agent holds at most one running and one queued attempt per
// slot, plus the attempts whose results are unacknowledged.
const maxTrackedAttempts = 1 << 17

// attemptTracker tracks the attempts that an agent holds. It is guarded by session.mu.
type attemptTracker struct {
	states map[attemptKey]attemptState
	// unverifiedClaims holds attempts that the agent has mentioned but that this node cannot
	// confirm as the agent's own. An attempt is confirmed only if it was dispatched in this
	// session, or if the agent's hello message listed it as assigned.
	unverifiedClaims map[attemptKey]struct{}
	// masks has an entry for each attempt whose secrets have been determined. The entry is nil if the
	// attempt has no secrets.
	masks map[attemptKey]*attemptMask
}

// trackAttempts updates the tracked attempts from the agent's messages. It returns false if the agent
// claims more than maxTrackedAttempts attempts.
func (s *session) trackAttempts(msgs []wire.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	for i := range msgs {
		s.attempts.updateFromMessage(&msgs[i])
		s.resume.observe(&msgs[i], now)
	}
	return len(s.attempts.states) <= maxTrackedAttempts
}

func (t *attemptTracker) updateFromMessage(m *wire.Message) {
	if t.states == nil {
		t.states = make(map[attemptKey]attemptState)
	}

	switch {
	case m.Ack != nil:
		key := attemptKey{m.Ack.Job, m.Ack.Fence}
		t.markUnverifiedIfUnknown(key)
		if state := t.states[key]; state == attemptUntracked || state == attemptDispatched {
			t.states[key] = attemptQueued
		}
	case m.Result != nil:
		key := attemptKey{m.Result.Job, m.Result.Fence}
		t.markUnverifiedIfUnknown(key)
		t.states[key] = attemptResultPending
	case m.Start != nil:
		key := attemptKey{m.Start.Job, m.Start.Fence}
		t.markUnverifiedIfUnknown(key)
		if t.states[key] != attemptResultPending {
			t.states[key] = attemptRunning
		}
	case m.Reject != nil:
		t.untrack(wire.AssignedAttempt{Job: m.Reject.Job, Fence: m.Reject.Fence})
	case m.Heartbeat != nil:
		// The heartbeat lists every attempt that the agent holds. Mark them all as unlisted, and let the
		// calls below restore those that it lists. The others stay tracked, because the leader has not
		// processed this heartbeat yet.
		for key, state := range t.states {
			if state == attemptQueued || state == attemptRunning {
				t.states[key] = attemptUnlisted
			}
		}
		for _, assigned := range m.Heartbeat.AssignedAttempts {
			t.markUnverifiedIfUnknown(attemptKey{assigned.Job, assigned.Fence})
		}
		t.markAssigned(m.Heartbeat.AssignedAttempts)
		t.markResultsPending(m.Heartbeat.UnackedResults)
	case m.Hello != nil:
		t.markAssigned(m.Hello.AssignedAttempts)
		t.markResultsPending(m.Hello.UnackedResults)
	}
}

// markResultsPending records the attempts for which the agent claims to have an unacknowledged
// result.
//
// If an attempt is not tracked yet, it is marked as unverified, so isAssigned returns false for it.
// The attempt might really belong to another agent, and nothing else would correct the false claim:
// the leader would reject the result without revoking the attempt.
func (t *attemptTracker) markResultsPending(attempts []wire.AssignedAttempt) {
	for _, attempt := range attempts {
		key := attemptKey{attempt.Job, attempt.Fence}
		t.markUnverifiedIfUnknown(key)
		t.states[key] = attemptResultPending
	}
}

// markUnverifiedIfUnknown marks an attempt as unverified if it is not tracked yet.
func (t *attemptTracker) markUnverifiedIfUnknown(key attemptKey) {
	if t.states[key] == attemptUntracked {
		t.markUnverified(key)
	}
}

func (t *attemptTracker) markUnverified(key attemptKey) {
	if t.unverifiedClaims == nil {
		t.unverifiedClaims = make(map[attemptKey]struct{})
	}
	t.unverifiedClaims[key] = struct{}{}
}

// isAssigned reports whether the attempt belongs to the agent. An attempt is assigned in two cases:
//   - It was dispatched in this session.
//   - The agent's hello message listed it as assigned.
//
// The assignment ends when the attempt is released, for example because the leader revoked it.
func (t *attemptTracker) isAssigned(key attemptKey) bool {
	_, unverified := t.unverifiedClaims[key]
	return t.states[key] != attemptUntracked && !unverified
}

// markDispatched marks an attempt whose dispatch is about to be written to the agent.
func (t *attemptTracker) markDispatched(key attemptKey) {
	delete(t.unverifiedClaims, key)
	if t.states[key] == attemptUntracked {
		t.states[key] = attemptDispatched
	}
}

// markAssigned records the attempts that the agent lists as assigned. If an attempt is already in the state
// attemptResultPending, its state does not change.
func (t *attemptTracker) markAssigned(attempts []wire.AssignedAttempt) {
	for _, attempt := range attempts {
		key := attemptKey{attempt.Job, attempt.Fence}
		switch {
		case t.states[key] == attemptResultPending:
		case attempt.NotStarted:
			t.states[key] = attemptQueued
		default:
			t.states[key] = attemptRunning
		}
	}
}

// untrack stops tracking attempts that the agent no longer holds.
func (t *attemptTracker) untrack(attempts ...wire.AssignedAttempt) {
	for _, attempt := range attempts {
		key := attemptKey{attempt.Job, attempt.Fence}
		delete(t.states, key)
		delete(t.masks, key)
		delete(t.unverifiedClaims, key)
	}
}

// attemptSnapshot lists the attempts that an agent holds. The node sends this information when it
// announces the agent's session to the leader.
type attemptSnapshot struct {
	queuedOrRunningAttempts, pendingResults []wire.AssignedAttempt
	// unackedDispatches lists the attempts whose dispatch the agent has not acknowledged yet, plus
	// the attempts that were missing from its latest heartbeat.
	unackedDispatches []wire.AssignedAttempt
	// welcomed reports whether the welcome has been queued for the agent.
	welcomed bool
	// highestDispatchNumber is the highest dispatch sequence number that the agent may have
	// received in this session.
	highestDispatchNumber uint64
}

// snapshotAttempts lists the agent's attempts for an announcement. Before the welcome, it also marks
// the attempts that have a pending result as unverified. The hello may have listed such an attempt as
// assigned too, but the announcement lists it only as a result, so the leader will not check that claim.
func (s *session) snapshotAttempts() (snapshot attemptSnapshot) {
	s.mu.Lock()

	snapshot.welcomed = s.welcomeSent
	snapshot.highestDispatchNumber = s.heartbeats.highestDispatchNumber
	for key, state := range s.attempts.states {
		attempt := wire.AssignedAttempt{Job: key.jobID, Fence: key.fence, NotStarted: state == attemptQueued}
		switch state {
		case attemptResultPending:
			snapshot.pendingResults = append(snapshot.pendingResults, attempt)
			if !s.welcomeSent {
				s.attempts.markUnverified(key)
			}
		case attemptDispatched, attemptUnlisted:
			snapshot.unackedDispatches = append(snapshot.unackedDispatches, attempt)
		default:
			snapshot.queuedOrRunningAttempts = append(snapshot.queuedOrRunningAttempts, attempt)
		}
	}

	// A dispatch is not tracked until the writer takes it from the queue. List the queued ones too, or
	// the leader would assume that they will never reach the agent.
	for i := range s.sendQueue.msgs {
		if d := s.sendQueue.msgs[i].Dispatch; d != nil && s.attempts.states[attemptKey{d.Job, d.Fence}] == attemptUntracked {
			snapshot.unackedDispatches = append(snapshot.unackedDispatches, wire.AssignedAttempt{Job: d.Job, Fence: d.Fence})
		}
	}
	s.mu.Unlock()

	sortAssignedAttempts(snapshot.queuedOrRunningAttempts)
	sortAssignedAttempts(snapshot.pendingResults)
	sortAssignedAttempts(snapshot.unackedDispatches)
	return snapshot
}

// usesDispatchNumbers reports whether the welcome message included a dispatch sequence number. If
// it did, every heartbeat from the agent must also include a dispatch sequence number.
func (s *session) usesDispatchNumbers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats.dispatchNumbersRequired
}

// lastAckedHeartbeat returns the sequence number of the last heartbeat that the leader
// acknowledged.
func (s *session) lastAckedHeartbeat() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats.lastAckedSeq
}

// listTrackedAttempts returns every attempt that the agent may have received and has not released.
// To get a complete list, call it after the writer goroutine has stopped. Until then, the writer
// can still send dispatches, and each dispatch adds an attempt.
func (s *session) listTrackedAttempts() (attempts []wire.AssignedAttempt) {
	s.mu.Lock()
	for key := range s.attempts.states {
		attempts = append(attempts, wire.AssignedAttempt{Job: key.jobID, Fence: key.fence})
	}
	s.mu.Unlock()
	sortAssignedAttempts(attempts)
	return attempts
}

func sortAssignedAttempts(attempts []wire.AssignedAttempt) {
	slices.SortFunc(attempts, func(a, b wire.AssignedAttempt) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Fence, b.Fence))
	})
}
