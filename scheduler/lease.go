package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// A lease determines how long an agent keeps its attempts without sending a heartbeat. One lease
// covers all of an agent's attempts, and each heartbeat renews it. An attempt may have a longer
// lease; see lease_growth.go.
//
// The agent measures the lease from the moment it sent the heartbeat, and stops its jobs slightly
// early. The jobs have therefore stopped by the time the lease expires on the leader.
//
// The lease duration is a cluster setting. The agent receives the duration in a welcome message,
// which is resent whenever the setting changes. The leader always assumes the longest lease that
// the agent may be using. A longer lease therefore takes effect as soon as it is offered. A shorter
// lease takes effect only after a heartbeat shows that the agent has seen the welcome.
//
// A new leader assumes that agents use Settings.LongestLease. When no agent can still be using a
// lease that long, lowerLongestLeaseLoop lowers the setting.

// agentLease is the lease of one agent. Its times are on the term's clock.
type agentLease struct {
	renewedAt time.Duration
	// renewedAtWall is for display only.
	renewedAtWall time.Time
	// ackedHeartbeatAt is when the latest acknowledged heartbeat arrived. It is zero until the
	// agent has sent a heartbeat in response to its latest welcome.
	ackedHeartbeatAt time.Duration
	// grantedDuration is the longest lease that the agent may be using, measured from renewedAt.
	//
	// expiresAt is when the last of the agent's leases expires. It can be later than renewedAt +
	// grantedDuration if the agent was granted a longer lease earlier.
	grantedDuration, expiresAt time.Duration
	// offeredDuration is the lease duration offered in the latest welcome message. offerWelcomeSeq
	// is that message's sequence number.
	offeredDuration time.Duration
	offerWelcomeSeq uint64
	expiryTimer     timerq.Timer
}

// offerDuration records that the welcome message with sequence number seq offers the agent a lease
// of duration d.
func (l *agentLease) offerDuration(d time.Duration, seq uint64) {
	l.offeredDuration = d
	l.offerWelcomeSeq = seq
	l.grantedDuration = max(l.grantedDuration, d)
	l.expiresAt = max(l.expiresAt, l.renewedAt+l.grantedDuration)
}

// acceptOfferIfSeen switches the lease to offeredDuration once the agent has received the welcome
// message that offered this duration. The argument is the highest sequence number that the agent
// has received.
func (l *agentLease) acceptOfferIfSeen(seen uint64) {
	if l.offeredDuration != 0 && seen >= l.offerWelcomeSeq {
		l.grantedDuration = l.offeredDuration
	}
}

// resetForNewAgent sets the lease to expire after d, even if that shortens the lease. Call it only
// for an agent that has never had a lease. Any other agent could still be running jobs under its
// longer lease.
func (l *agentLease) resetForNewAgent(d, now time.Duration) {
	l.grantedDuration = d
	l.expiresAt = now + d
}

// mayLastLongerThan reports whether the agent may be using a lease longer than d.
func (l *agentLease) mayLastLongerThan(d, now time.Duration) bool {
	return l.grantedDuration > d || l.expiresAt > now+d
}

// leaseManager starts, renews and stops the leases of agents. The Owner field of each expiry timer
// points to the timer's agent.
type leaseManager struct{ timers *timerq.Queue }

// start gives a new agent a lease of d.
func (ls leaseManager) start(a *agent, d, now time.Duration) {
	l := &a.lease
	l.renewedAt = now
	l.grantedDuration = d
	l.expiresAt = now + d
	l.expiryTimer.Owner = a
	ls.timers.Set(&l.expiryTimer, l.expiresAt)
}

// renew restarts the lease. It never moves the expiry to an earlier time.
func (ls leaseManager) renew(a *agent, now time.Duration) {
	l := &a.lease
	l.renewedAt = now
	l.renewedAtWall = time.Now()
	l.expiresAt = max(l.expiresAt, now+l.grantedDuration)
	ls.timers.Set(&l.expiryTimer, l.expiresAt)
}

// rollBackRenewal reverts a renewal that was never sent to the agent.
func (ls leaseManager) rollBackRenewal(a *agent, renewedAt, end time.Duration) {
	a.lease.renewedAt = renewedAt
	a.lease.expiresAt = end
	ls.scheduleExpiryCheck(a, end)
}

// scheduleExpiryCheck sets the lease's timer without changing the lease.
func (ls leaseManager) scheduleExpiryCheck(a *agent, at time.Duration) {
	ls.timers.Set(&a.lease.expiryTimer, at)
}

func (ls leaseManager) stop(a *agent) { ls.timers.Stop(&a.lease.expiryTimer) }

// handleLeaseExpiry handles the expiry of an agent's lease. If one of the agent's jobs has
// requested a longer lease, the function is called again when that longer lease expires.
func (t *leaderTerm) handleLeaseExpiry(a *agent, now time.Duration, fx *deferredEffects) {
	// offerDuration extends a lease without resetting its timer.
	if now < a.lease.expiresAt {
		t.leases.scheduleExpiryCheck(a, a.lease.expiresAt)
		return
	}

	lease := a.lease.expiresAt - a.lease.renewedAt
	if a.byeReceived {
		a.leaseExpired = true // the agent left cleanly, so do not report it as lost
		delete(t.agents.unannouncedRows, a.key)
	}
	if !a.leaseExpired {
		a.leaseExpired = true
		t.log.Warn("agent lost", obs.Agent(a.id), obs.Session(a.sessionID), obs.Count(len(a.attempts)))
		if a.connected() {
			fx.closeSession(a.newEnvelope(), &wire.Error{
				Code:    "lease_expired",
				Message: fmt.Sprintf("the lease expired because no heartbeat was received for %s", lease),
			})
			t.markDisconnected(a, fx)
			t.keepAgentID(a) // the node may be what failed, and attempts with longer leases are still running
		}
		delete(t.agents.unannouncedRows, a.key)
		t.placement.recheckStickyGroups(a)
		a.proposeOffline(job.AgentLost, fx)
	}

	// An attempt with a longer lease may still be running, so it outlives the agent's lease.
	var nextExpiry time.Duration
	for _, att := range a.attempts {
		duration := max(lease, att.jobLeaseDuration)
		end := a.lease.renewedAt + duration
		switch {
		case att.phase.finishingOrFinished(): // its outcome is already decided
		case end <= now:
			reason := fmt.Sprintf("the lease expired because no heartbeat was received from agent %s for %s", a.id, duration)
			t.finishAsLost(att, reason, fx)
		case nextExpiry == 0 || end < nextExpiry:
			nextExpiry = end
		}
	}
	if nextExpiry != 0 {
		t.leases.scheduleExpiryCheck(a, nextExpiry)
	}

	if len(a.attempts) == 0 {
		t.removeAgentIfGone(a)
	}
}

// sendWelcomeWithLease sends a welcome with the current lease duration, and returns its sequence number.
func (t *leaderTerm) sendWelcomeWithLease(a *agent, drop []wire.AssignedAttempt, fx *deferredEffects) uint64 {
	settings := t.settings
	a.seenSeqs.welcomeOmitted = false
	a.lease.offerDuration(settings.Lease.Duration(), t.sequencer.nextAwaitingSeen(a, t.clock.now()))
	fx.sendToAgent(a, wire.Message{Welcome: &wire.Welcome{
		ClusterID:               t.scheduler.machine.ClusterID(),
		RestoreIndex:            settings.RestoreIndex,
		LeaseMillis:             int64(settings.Lease),
		LeaseMarginMillis:       int64(settings.LeaseMargin()),
		HeartbeatIntervalMillis: int64(settings.HeartbeatInterval()),
		RevokedAttempts:         drop,
		DispatchSeq:             a.lease.offerWelcomeSeq,
	}})
	return a.lease.offerWelcomeSeq
}

// reloadSettings loads the changed settings. If the lease duration has changed, it sends the new
// duration to the agents.
func (t *leaderTerm) reloadSettings() {
	row := t.scheduler.machine.Settings()
	t.setSettings(row)
	if row.RestoreDelayDuration == 0 { // an operator has ended the delay
		t.gates.endRestoreDelay()
		t.gates.endRemoteBlocks()
	}
	chanutil.Notify(t.settingsChanged)

	// A welcome can lengthen a lease, which a deposed leader must not do.
	t.leaderConfirmQueue.afterConfirmation(func(_ time.Duration, fx *deferredEffects) {
		for _, a := range t.agents.byKey {
			if a.session == sessionWelcomed && a.lease.offeredDuration != t.settings.Lease.Duration() {
				t.sendWelcomeWithLease(a, nil, fx)
			}
		}
	})
}

// leaseCheckInterval is how often lowerLongestLeaseLoop checks the leases.
const leaseCheckInterval = 10 * time.Second

// lowerLongestLeaseLoop lowers Settings.LongestLease to the current lease duration, once no agent can
// still be using a longer lease.
func (t *leaderTerm) lowerLongestLeaseLoop(ctx context.Context) {
	for ctxutil.Sleep(ctx, leaseCheckInterval) {
		if rev, ok := t.canLowerLongestLease(); ok {
			t.proposalQueue.push([]pendingProposal{{
				item:     command.Item{Command: &command.ConfirmShorterLease{SettingsRev: rev}},
				onResult: func(command.Result, error, *deferredEffects) { t.setSettings(t.scheduler.machine.Settings()) },
			}})
		}
	}
}

// canLowerLongestLease reports whether Settings.LongestLease can be lowered, and returns the
// revision of the settings that it checked.
func (t *leaderTerm) canLowerLongestLease() (rev uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	lease, now := t.settings.Lease.Duration(), t.clock.now()
	if t.settings.LongestLease.Duration() <= lease {
		return 0, false
	}

	for _, a := range t.agents.byKey {
		if a.lease.mayLastLongerThan(lease, now) {
			return 0, false
		}
	}
	return t.settings.Rev, true
}
