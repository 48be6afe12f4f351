package scheduler

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// A lease is the time during which an agent may be silent and keep its attempts.
// It belongs to the agent, covers all that it holds, and is renewed by each
// heartbeat. The agent counts from when it sent the heartbeat, the leader from when
// it came in, and the agent stops its work a margin before: so when the lease ends
// here, the work has ended there. A job may ask for a longer lease of its own.
// What the agent counts by may differ from what is in force: see grant.go.

// renewLease starts the lease anew, by what the agent may count.
func (t *term) renewLease(a *agent, now time.Duration) {
	a.renewedAt, a.renewedAtWall = now, time.Now()
	a.leaseEnd = max(a.leaseEnd, now+a.grantedLease)
	t.timers.Set(&a.leaseTimer, a.leaseEnd)
}

// expire implements expirer: the agent was silent for longer than its lease, or
// than the longer lease of one of its jobs.
func (a *agent) expire(t *term, now time.Duration, fx *effects) {
	if now < a.leaseEnd {
		t.timers.Set(&a.leaseTimer, a.leaseEnd)
		return
	}
	lease := a.leaseEnd - a.renewedAt
	if a.left {
		a.leaseExpired = true // nobody misses it
		delete(t.storedAgents, a.key)
	}
	if !a.leaseExpired {
		a.leaseExpired = true
		t.log.Warn("agent lost", obs.Agent(a.id), obs.Session(a.session), obs.Count(len(a.attempts)))
		if a.connected {
			fx.closeSession(a.envelope(), &wire.Error{Code: "lease_expired", Message: fmt.Sprintf("nothing was heard of the agent for %s", lease)})
			t.disconnect(a, fx)
		}
		delete(t.storedAgents, a.key)
		t.recheckSticky(a)
		a.recordGone(job.AgentLost, fx)
	}
	var next time.Duration
	for _, att := range a.attempts {
		end := a.renewedAt + max(lease, att.lease)
		switch {
		case att.phase.finishing():
		case end <= now:
			t.markLost(att, fmt.Sprintf("nothing was heard of agent %s for %s", a.id, max(lease, att.lease)), fx)
		case next == 0 || end < next:
			next = end
		}
	}
	if next != 0 {
		t.timers.Set(&a.leaseTimer, next)
	}
	if len(a.attempts) == 0 {
		t.removeAgentIfGone(a)
	}
}

// removeAgentIfGone forgets an agent that has been gone for longer than its lease and has
// nothing any more.
func (t *term) removeAgentIfGone(a *agent) {
	if t.agents[a.key] == a && !a.connected {
		t.timers.Stop(&a.leaseTimer)
		t.disableAgent(a)
		delete(t.agents, a.key)
	}
}

// ownedAttempt returns the attempt that an agent names, nil when it is not the agent's.
func (t *term) ownedAttempt(a *agent, id job.ID, fence job.Fence) *attempt {
	att := t.attempts[id]
	if att == nil || att.fence != fence || att.agent != a {
		return nil
	}
	return att
}

// reconcileHeld compares what the agent says it has with what it should have: those that it
// names are acknowledged, those held that are not its own are returned. Nobody needs
// to say that of a result: it is answered when it comes.
func (t *term) reconcileHeld(a *agent, held, outbox []wire.HeldAttempt, now time.Duration, fx *effects) (drop []wire.HeldAttempt) {
	t.lastListID++
	a.lastListID = t.lastListID
	for _, x := range held {
		att := t.ownedAttempt(a, x.Job, x.Fence)
		if att == nil {
			drop = append(drop, x)
			continue
		}
		t.markListed(a, att)
		if att.overdueReason != "" {
			drop = append(drop, x)
			continue
		}
		if x.Waiting {
			att.transition(onQueued)
		}
		if x.Waiting || att.phase.finishing() {
			continue
		}
		t.markStarted(att, now, now)
		if att.phase != phaseRunning && now-att.startedAt >= t.s.cfg.StartAfter {
			t.recordStart(att, fx)
		}
	}
	for _, x := range outbox {
		if att := t.ownedAttempt(a, x.Job, x.Fence); att != nil {
			t.markListed(a, att)
			att.transition(onDequeued)
		}
	}
	return drop
}

// markListed notes that the newest list has an attempt.
func (t *term) markListed(a *agent, att *attempt) {
	att.lastListID, att.session, att.omittedUntil = t.lastListID, a.session, 0
	t.acknowledge(att)
}

// handleHeartbeat takes the agent's lists, and renews the lease of everything that it holds
// once it is certain that this node still led when the heartbeat was read.
func (t *term) handleHeartbeat(env wire.Envelope, hb *wire.Heartbeat, now time.Duration, fx *effects) {
	a := t.agents[job.Key(env.Agent)]
	if a == nil || !a.connected || a.session != env.Session {
		if row := t.storedAgents[job.Key(env.Agent)]; row != nil && row.Session == env.Session && !row.Status.Offline() {
			return // it has overtaken the announcement of its session to this new leader
		}
		fx.closeSession(env, &wire.Error{Code: "unknown_session", Message: "the leader does not know this session; connect again"})
		return
	}
	t.skipSeqPast(a, hb.Seen)
	if t.isStalled(a, hb.Seen, now) {
		fx.closeSession(env, &wire.Error{Code: "stalled", Message: "for as long as its lease the agent has not seen what it was given; seen must be the greatest number that it was sent"})
		t.closeSession(a, job.AgentDisconnected, fx)
		return
	}
	t.auditAgent(a)
	t.retryRecording(a, fx)
	a.gauges = hb.Gauges
	t.gaugesChanged(a)
	t.executeOrder(a, fx)
	t.resendTwin(a, fx)
	drop := t.reconcileHeld(a, hb.Held, hb.Outbox, now, fx)
	a.seenSeq = hb.Seen
	for _, att := range a.attempts {
		att.omittedUntil = 0 // the answer renews the lease also of what is on its way
		switch {
		case att.outboxUntil > now, !t.provenMissing(att, hb.Seen):
		case t.finishIfOverdue(att, fx):
		case att.phase.acknowledged():
			t.noteDeliveryFailure(att, failureLost, now)
			t.markLost(att, "the agent no longer has the attempt", fx)
		case att.session == a.session && att.ackBy != 0:
			att.transition(onUnlisted)
		default:
			t.noteDeliveryFailure(att, failureUnacked, now)
			t.revoke(att, "the agent did not acknowledge the dispatch and does not have it", fx)
		}
	}
	if hb.Seen < a.welcomeSeq {
		return // it cannot be by an agent that was welcomed to this session
	}
	session, seq, seen := env.Session, hb.Seq, hb.Seen
	t.whenConfirmed(func(now time.Duration, fx *effects) {
		if a.connected && a.session == session {
			if seen >= a.offerSeq {
				a.grantedLease = a.offeredLease
			}
			t.renewLease(a, now)
			a.lastBeatAck = max(now, 1)
			fx.send(a, wire.Message{Beat: &wire.Beat{Seq: seq, Drop: drop, Number: t.seqForMessage(a, now)}})
		}
	})
}

// isStalled reports whether a heartbeat tells of an agent that has not taken what it was sent
// for as long as its lease, or does not say so: nothing could ever be missing from its lists.
func (t *term) isStalled(a *agent, seen uint64, now time.Duration) bool {
	if seen >= a.unseenSeq {
		a.unseenSeq = 0
	}
	return a.unseenSeq != 0 && a.unseenSince+a.grantedLease < now
}

// seqForMessage returns the number of a message to an agent.
func (t *term) seqForMessage(a *agent, now time.Duration) uint64 {
	n := t.nextSeq(a)
	if a.unseenSeq == 0 {
		a.unseenSeq, a.unseenSince = n, now
	}
	return n
}

// provenMissing reports whether the newest list proves that the agent does not have an
// attempt: the list does not name it, and when it was made the agent had seen its
// dispatch, or something that came after it.
func (t *term) provenMissing(att *attempt, seen uint64) bool {
	if att.lastListID == t.lastListID || att.phase.finishing() || att.phase == phaseUnsent {
		return false
	}
	return att.seq != 0 && att.seq <= seen
}

// rebindAttempts ties what the agent has kept to its new session, and ends what it certainly
// has not kept. For the rest its first heartbeat over the session tells: this hello may
// be older than a session that has ended already.
func (t *term) rebindAttempts(a *agent, env wire.Envelope, now time.Duration, fx *effects) (drop []wire.HeldAttempt) {
	drop = t.reconcileHeld(a, env.SessionUp.Held, env.SessionUp.Outbox, now, fx)
	for _, x := range env.SessionUp.Outbox {
		if att := t.ownedAttempt(a, x.Job, x.Fence); att != nil {
			att.outboxUntil = now + t.settings.Lease.Duration()
		}
	}
	reached, foreign := t.partitionHeld(a, env.UnackedDispatches)
	drop = append(drop, foreign...)
	for _, att := range a.attempts {
		switch {
		case att.lastListID == t.lastListID:
			if att.timeoutAt != 0 {
				att.timeoutAt = max(att.timeoutAt, now+t.settings.CancelGrace.Duration())
			}
		case att.phase.finishing(), att.phase == phaseUnsent:
			continue
		case !env.Reannounced && t.expireIfOmitted(att, now, fx):
			continue
		case env.Reannounced || !t.provenMissing(att, env.SessionUp.Seen):
			// What was sent over this connection, perhaps by the leader before, may have
			// been lost on its way to the node.
			if !att.phase.acknowledged() && att.session == a.session {
				if reached[att] {
					att.transition(onReachedNode)
				} else {
					att.transition(onLostInTransit)
				}
				t.startAckTimeout(att, now)
			}
		case att.phase.acknowledged():
			t.markLost(att, "the agent connected again without the attempt", fx)
			continue
		default:
			t.revoke(att, "the agent connected again and never received the dispatch", fx)
			continue
		}
		t.armAttemptTimer(att)
	}
	return drop
}

// expireIfOmitted notes that a hello does not list an attempt, and ends that when hellos have left it out for a whole lease: they
// renew only what they list. Else a process that dies before its first heartbeat, again and again, would keep what was
// given to those before it for ever. It reports whether the attempt was ended.
func (t *term) expireIfOmitted(att *attempt, now time.Duration, fx *effects) bool {
	if att.omittedUntil == 0 {
		att.omittedUntil = max(att.agent.leaseEnd, now+att.lease)
	}
	if now < att.omittedUntil {
		return false
	}
	att.session = att.agent.session // it counts against whichever process is there
	t.noteDeliveryFailure(att, failureLost, now)
	t.markLost(att, "for as long as its lease the agent has connected again and again without the attempt", fx)
	return true
}

// startAckTimeout gives the agent its time to acknowledge a dispatch, if it does not run yet.
func (t *term) startAckTimeout(att *attempt, now time.Duration) {
	if att.sentAt == 0 {
		att.sentAt, att.ackBy = max(now, 1), now+t.settings.AckTimeout.Duration()
	}
}

// partitionHeld returns the agent's attempts among those that are listed, and what of the list
// is not its own.
func (t *term) partitionHeld(a *agent, list []wire.HeldAttempt) (own map[*attempt]bool, foreign []wire.HeldAttempt) {
	own = make(map[*attempt]bool, len(list))
	for _, x := range list {
		if att := t.ownedAttempt(a, x.Job, x.Fence); att != nil {
			own[att] = true
		} else {
			foreign = append(foreign, x)
		}
	}
	return own, foreign
}

// revokeUndelivered takes back what a session that has ended did not bring to the agent any
// more: its node knows.
func (t *term) revokeUndelivered(a *agent, env *wire.Envelope, fx *effects) {
	reached, _ := t.partitionHeld(a, env.UnackedDispatches)
	for _, att := range a.attempts {
		if att.session == env.Session && !reached[att] && att.transition(onUndelivered) {
			t.revoke(att, "the agent disconnected before the dispatch reached it", fx)
		}
	}
}

// revokeAfterBye takes back what an agent that has left had not been given when it said goodbye:
// it begins nothing any more.
func (t *term) revokeAfterBye(a *agent, env *wire.Envelope, fx *effects) {
	if !a.left || a.session != env.Session {
		return
	}
	for _, att := range a.attempts {
		if att.session == env.Session && !att.phase.acknowledged() && att.phase != phaseUnsent {
			t.revoke(att, "the agent left before it received the dispatch", fx)
		}
	}
}
