package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// A lease is the time for which an agent may be silent and keep its attempts. It covers all of them,
// and each heartbeat renews it. The agent counts from when it sent the heartbeat and stops its work a
// margin early, so the work has ended when the lease expires here. A job may request a longer lease.
//
// The duration is a cluster setting that a welcome sends to the agent, again after each change. The
// leader always assumes the longest lease that the agent may be using: a longer one as soon as it is
// offered, a shorter one only after a heartbeat shows that the agent has seen the welcome. A new
// leader assumes Settings.LongestLease, which narrowLease lowers once no agent can be using it.

// agentLease is the lease of one agent. Its times are on the term's clock.
type agentLease struct {
	renewedAt time.Duration
	// renewedAtWall is for display only.
	renewedAtWall time.Time
	// lastBeatAck is when a heartbeat of the current session was last answered, or zero.
	lastBeatAck time.Duration
	// granted is the longest duration that the agent may count from renewedAt, and end is when every
	// lease that it may have had is over.
	granted, end time.Duration
	// offered is the duration in the latest welcome, whose sequence number is offerSeq.
	offered  time.Duration
	offerSeq uint64
	timer    timerq.Timer
}

// offer records that the welcome with number seq grants a lease of d.
func (l *agentLease) offer(d time.Duration, seq uint64) {
	l.offered, l.offerSeq = d, seq
	l.granted = max(l.granted, d)
	l.end = max(l.end, l.renewedAt+l.granted)
}

// acceptOffer switches to the offered duration if the agent has seen the welcome that carried it.
func (l *agentLease) acceptOffer(seen uint64) {
	if seen >= l.offerSeq {
		l.granted = l.offered
	}
}

// shorten limits the lease to d. It is only safe for an agent that has never had a lease.
func (l *agentLease) shorten(d, now time.Duration) { l.granted, l.end = d, now+d }

// exceeds reports whether the agent may be using a lease longer than d.
func (l *agentLease) exceeds(d, now time.Duration) bool { return l.granted > d || l.end > now+d }

// leases starts, renews and stops the leases of agents. The owner of a lease's timer is the agent.
type leases struct{ timers *timerq.Queue }

// start gives a new agent a lease of d.
func (ls leases) start(a *agent, d, now time.Duration) {
	l := &a.lease
	l.renewedAt, l.granted, l.end, l.timer.Owner = now, d, now+d, a
	ls.timers.Set(&l.timer, l.end)
}

// renew restarts the lease. It never moves its end to an earlier time.
func (ls leases) renew(a *agent, now time.Duration) {
	l := &a.lease
	l.renewedAt, l.renewedAtWall = now, time.Now()
	l.end = max(l.end, now+l.granted)
	ls.timers.Set(&l.timer, l.end)
}

// rollBack reverts a renewal that the agent was never told about.
func (ls leases) rollBack(a *agent, renewedAt, end time.Duration) {
	a.lease.renewedAt, a.lease.end = renewedAt, end
	ls.checkAt(a, end)
}

// checkAt sets the lease's timer without changing the lease.
func (ls leases) checkAt(a *agent, at time.Duration) { ls.timers.Set(&a.lease.timer, at) }

func (ls leases) stop(a *agent) { ls.timers.Stop(&a.lease.timer) }

// handleLeaseExpiry handles an agent that was silent for longer than its lease, or than the longer
// lease of one of its jobs.
func (t *term) handleLeaseExpiry(a *agent, now time.Duration, fx *effects) {
	if now < a.lease.end {
		t.leases.checkAt(a, a.lease.end)
		return
	}
	lease := a.lease.end - a.lease.renewedAt
	if a.left {
		a.leaseExpired = true // nobody misses it
		delete(t.agents.stored, a.key)
	}
	if !a.leaseExpired {
		a.leaseExpired = true
		t.log.Warn("agent lost", obs.Agent(a.id), obs.Session(a.session), obs.Count(len(a.attempts)))
		if a.connected {
			fx.closeSession(a.envelope(), &wire.Error{Code: "lease_expired", Message: fmt.Sprintf("nothing was heard of the agent for %s", lease)})
			t.disconnect(a, fx)
		}
		delete(t.agents.stored, a.key)
		t.placement.recheckSticky(a)
		a.recordGone(job.AgentLost, fx)
	}
	var next time.Duration
	for _, att := range a.attempts {
		end := a.lease.renewedAt + max(lease, att.lease)
		switch {
		case att.phase.finishing():
		case end <= now:
			t.markLost(att, fmt.Sprintf("nothing was heard of agent %s for %s", a.id, max(lease, att.lease)), fx)
		case next == 0 || end < next:
			next = end
		}
	}
	if next != 0 {
		t.leases.checkAt(a, next)
	}
	if len(a.attempts) == 0 {
		t.removeAgentIfGone(a)
	}
}

// grantLease sends a welcome with the current lease duration, and returns its sequence number.
func (t *term) grantLease(a *agent, drop []wire.HeldAttempt, fx *effects) uint64 {
	s := t.settings
	a.lease.offer(s.Lease.Duration(), t.sequence.nextForMessage(a, t.clock.now()))
	fx.send(a, wire.Message{Welcome: &wire.Welcome{
		Lease: int64(s.Lease), Margin: int64(s.LeaseMargin()), Heartbeat: int64(s.HeartbeatInterval()), Drop: drop, Number: a.lease.offerSeq,
	}})
	return a.lease.offerSeq
}

// reloadSettings applies changed settings, and sends a changed lease duration to the agents.
func (t *term) reloadSettings() {
	t.setSettings(t.s.machine.Settings())
	t.confirms.add(func(_ time.Duration, fx *effects) {
		for _, a := range t.agents.byKey {
			if a.connected && a.welcomed && a.lease.offered != t.settings.Lease.Duration() {
				t.grantLease(a, nil, fx)
			}
		}
	})
}

// narrowLease lowers Settings.LongestLease once no agent can be using a longer lease than the
// current one.
func (t *term) narrowLease(ctx context.Context) error {
	rev, ok := t.canNarrowLease()
	if !ok {
		return nil
	}
	_, err := t.s.propose(ctx, command.Item{Command: &command.NarrowLease{Rev: rev}})
	if err == nil {
		t.mu.Lock()
		t.setSettings(t.s.machine.Settings())
		t.mu.Unlock()
	}
	return err
}

// canNarrowLease reports whether narrowLease has work to do, and for which revision of the settings.
func (t *term) canNarrowLease() (rev uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	lease, now := t.settings.Lease.Duration(), t.clock.now()
	if t.settings.LongestLease.Duration() <= lease {
		return 0, false
	}
	for _, a := range t.agents.byKey {
		if a.lease.exceeds(lease, now) {
			return 0, false
		}
	}
	return t.settings.Rev, true
}
