package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// A heartbeat or hello lists the attempts that an agent has. This file compares those lists with
// the attempts that the agent should have, and ends the ones that are provably missing.

// handleHeartbeat reconciles the agent's attempts, and renews its lease once a majority has
// confirmed that this node is still the leader.
func (t *term) handleHeartbeat(env wire.Envelope, hb *wire.Heartbeat, now time.Duration, fx *effects) {
	a := t.agents.byKey[job.Key(env.Agent)]
	if a == nil || !a.connected || a.session != env.Session {
		if row := t.agents.unannouncedRows[job.Key(env.Agent)]; row != nil && row.Session == env.Session && !row.Status.Offline() {
			return // it has overtaken the announcement of its session to this new leader
		}
		fx.closeSession(env, &wire.Error{Code: "unknown_session", Message: "the leader does not know this session; connect again"})
		return
	}
	t.sequence.skipPast(a, hb.Seen)
	if a.isStalled(hb.Seen, now) {
		fx.closeSession(env, &wire.Error{Code: "stalled", Message: "for as long as its lease the agent has not seen what it was given; seen must be the greatest number that it was sent"})
		t.closeSession(a, job.AgentDisconnected, fx)
		return
	}
	t.auditAgent(a)
	t.retryRegistration(a, fx)
	a.gauges = hb.Gauges
	t.placement.handleGaugeChange(a)
	t.sendStopOrderIfDue(a, fx)
	t.resendTwin(a, fx)
	drop := t.reconcileHeldAttempts(a, hb.Held, hb.Outbox, now, fx)
	a.seq.seenSeq = hb.Seen
	for _, att := range a.attempts {
		att.omittedDeadline = 0 // the answer renews the lease also of what is on its way
		switch {
		case att.resultDeadline > now, !t.attempts.provenMissing(att, hb.Seen):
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
	if hb.Seen < a.seq.welcomeSeq {
		return // it cannot be by an agent that was welcomed to this session
	}
	session, seq, seen := env.Session, hb.Seq, hb.Seen
	t.confirms.add(func(now time.Duration, fx *effects) {
		if a.connected && a.session == session {
			a.lease.acceptOffer(seen)
			t.leases.renew(a, now)
			a.lease.lastHeartbeatAckAt = max(now, 1)
			fx.send(a, wire.Message{Beat: &wire.Beat{Seq: seq, Drop: drop, Number: t.sequence.nextForMessage(a, now)}})
		}
	})
}

// reconcileHeldAttempts acknowledges the attempts that the agent lists, and returns those that it must
// drop. Results in its outbox are never dropped, because each is answered when it arrives.
func (t *term) reconcileHeldAttempts(a *agent, held, outbox []wire.HeldAttempt, now time.Duration, fx *effects) (drop []wire.HeldAttempt) {
	t.attempts.beginHeldList(a)
	for _, x := range held {
		att := t.attempts.findOwned(a, x.Job, x.Fence)
		if att == nil {
			drop = append(drop, x)
			continue
		}
		t.attempts.markListed(a, att)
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
		if att.phase != phaseRunning && now-att.startedAt >= t.scheduler.cfg.RecordStartAfter {
			t.recordStart(att, fx)
		}
	}
	for _, x := range outbox {
		if att := t.attempts.findOwned(a, x.Job, x.Fence); att != nil {
			t.attempts.markListed(a, att)
			att.transition(onDequeued)
		}
	}
	return drop
}

// rebindAttempts ties what the agent has kept to its new session, and ends what it certainly
// has not kept. For the rest its first heartbeat over the session tells: this hello may
// be older than a session that has ended already.
func (t *term) rebindAttempts(a *agent, env wire.Envelope, now time.Duration, fx *effects) (drop []wire.HeldAttempt) {
	drop = t.reconcileHeldAttempts(a, env.SessionUp.Held, env.SessionUp.Outbox, now, fx)
	for _, x := range env.SessionUp.Outbox {
		if att := t.attempts.findOwned(a, x.Job, x.Fence); att != nil {
			att.resultDeadline = now + t.settings.Lease.Duration()
		}
	}
	reached, foreign := t.attempts.splitByOwnership(a, env.UnackedDispatches)
	drop = append(drop, foreign...)
	for _, att := range a.attempts {
		switch {
		case att.lastListID == t.attempts.lastListID:
			if att.timeoutAt != 0 {
				att.timeoutAt = max(att.timeoutAt, now+t.settings.CancelGrace.Duration())
			}
		case att.phase.finishing(), att.phase == phaseUnsent:
			continue
		case !env.Reannounced && t.expireIfOmitted(att, now, fx):
			continue
		case env.Reannounced || !t.attempts.provenMissing(att, env.SessionUp.Seen):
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
		t.attempts.armTimer(att)
	}
	return drop
}

// expireIfOmitted notes that a hello does not list an attempt, and ends that when hellos have left it out for a whole lease: they
// renew only what they list. Else a process that dies before its first heartbeat, again and again, would keep what was
// given to those before it for ever. It reports whether the attempt was ended.
func (t *term) expireIfOmitted(att *attempt, now time.Duration, fx *effects) bool {
	if att.omittedDeadline == 0 {
		att.omittedDeadline = max(att.agent.lease.expiresAt, now+att.lease)
	}
	if now < att.omittedDeadline {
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

// revokeUndelivered takes back what a session that has ended did not bring to the agent any
// more: its node knows.
func (t *term) revokeUndelivered(a *agent, env *wire.Envelope, fx *effects) {
	reached, _ := t.attempts.splitByOwnership(a, env.UnackedDispatches)
	for _, att := range a.attempts {
		if att.session == env.Session && !reached[att] && att.transition(onUndelivered) {
			t.revoke(att, "the agent disconnected before the dispatch reached it", fx)
		}
	}
}

// revokeAfterBye takes back what an agent that has left had not been given when it said goodbye:
// it begins nothing any more.
func (t *term) revokeAfterBye(a *agent, env *wire.Envelope, fx *effects) {
	if !a.byeReceived || a.session != env.Session {
		return
	}
	for _, att := range a.attempts {
		if att.session == env.Session && !att.phase.acknowledged() && att.phase != phaseUnsent {
			t.revoke(att, "the agent left before it received the dispatch", fx)
		}
	}
}
