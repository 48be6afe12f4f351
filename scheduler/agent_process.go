package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// An agent ID belongs to one process at a time. Accepting another process ends the previous one's
// attempts without waiting for their leases, so the leader rejects it while the previous process is
// connected, or has attempts and is probably alive and reconnecting.

// waitingProcessTTL is how long a rejected process counts as waiting. The SDKs retry at least every 10 seconds.
const waitingProcessTTL = 30 * time.Second

// redialGrace is how long a process that has closed its own connection keeps an ID that another is waiting for.
const redialGrace = 3 * time.Second

// agentIDClaim is the state of the competition for an agent's ID. Its deadlines are on the term's clock.
type agentIDClaim struct {
	// keptUntil is when the registered process starts to need a connection to keep the ID.
	keptUntil time.Duration
	// contestedUntil is when the last rejected process stops counting as waiting.
	contestedUntil time.Duration
	contestedSince job.Time
}

// keepAgentID gives the agent's process one base lease in which to reconnect. Reconnecting does not
// end that period, because an agent may abandon several connections during one failover.
func (t *leaderTerm) keepAgentID(a *agent) {
	a.idClaim.keptUntil = t.clock.now() + t.settings.Lease.Duration()
}

// keepAgentIDAfterClose decides how long a process keeps its ID after its session has ended with the given code.
func (t *leaderTerm) keepAgentIDAfterClose(a *agent, code string) {
	now := t.clock.now()
	switch {
	case code != wire.CodeClosed && code != wire.CodeLost:
		// The node ended the session, as when it shuts down, so the process is still running its jobs.
		t.keepAgentID(a)
	case now < a.idClaim.contestedUntil && !a.byeReceived:
		// A killed process closes its socket, and its replacement should not wait. But so does a live one
		// that abandons a stalled node, and its next hello must not lose a race against the waiting process.
		a.idClaim.keptUntil = max(a.idClaim.keptUntil, now+redialGrace)
	}
}

// claimAgentID returns an error if env opens a session under an ID that another process is using.
func (t *leaderTerm) claimAgentID(env *wire.Envelope, now time.Duration) *wire.Error {
	if env.OpenSessionHello == nil || env.Reannounced {
		return nil // openSession never lets a reannounced session replace another
	}
	a := t.agents.byKey[model.Key(env.Agent)]
	if a == nil || a.registration.Process == env.OpenSessionHello.Process {
		return nil
	}

	var problem string
	switch {
	case a.connected():
		problem = "another process is connected to node " + a.nodeID
	case now < a.idClaim.keptUntil && t.mayStillRunAttempts(a, env.OpenSessionHello):
		problem = fmt.Sprintf("an earlier process has %s left to reconnect", (a.idClaim.keptUntil - now).Round(time.Second))
	default:
		a.idClaim = agentIDClaim{}
		return nil
	}

	if now >= a.idClaim.contestedUntil {
		a.idClaim.contestedSince = t.scheduler.machine.Now()
		t.log.Warn("a process is waiting for an agent ID that is in use",
			obs.Agent(a.id), obs.Session(env.Session), obs.Node(env.Node))
	}
	a.idClaim.contestedUntil = now + waitingProcessTTL
	return &wire.Error{
		Code:    wire.CodeAgentIDInUse,
		Message: fmt.Sprintf("agent ID %s is in use: %s; wait for the ID, or give each process its own", a.id, problem),
	}
}

// mayStillRunAttempts reports whether the agent's registered process could be running attempts, given
// another process's hello. If that hello lists the result of one of the attempts, its sender has locked
// the registered process's outbox, which proves that the registered process has exited.
func (t *leaderTerm) mayStillRunAttempts(a *agent, hello *wire.Hello) bool {
	inheritedOutbox := slices.ContainsFunc(hello.UnackedResults, func(result wire.AssignedAttempt) bool {
		return t.attempts.findOwnedByAgent(a, result.Job, result.Fence) != nil
	})
	return len(a.attempts) > 0 && !inheritedOutbox
}

// ContestedAgentIDs returns the agents whose ID a second process is waiting for, and when each wait
// started. The result is nil on a follower.
func (s *Scheduler) ContestedAgentIDs() map[model.Key]job.Time {
	t := s.loadedTerm()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	contested, now := map[model.Key]job.Time{}, t.clock.now()
	for key, a := range t.agents.byKey {
		if now < a.idClaim.contestedUntil {
			contested[key] = a.idClaim.contestedSince
		}
	}
	return contested
}
