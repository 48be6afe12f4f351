package scheduler

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// How long a lease is, is a setting of the cluster, and an agent is told by its welcome,
// again when the setting changes. What it was granted holds until it has the new one, and
// until that, from the heartbeat before, is over. So for each agent the leader reckons
// with the longest lease that it may count by: a longer one from when it is offered on, a
// shorter one from the first heartbeat on by which the agent has seen the welcome. A
// leader that begins knows of the agents nothing but that none has a longer lease than
// the settings tell: Settings.LongestLease is raised with the lease, and lowered when no
// agent is left that may have had a longer one.

// grantLease welcomes the agent with the lease in force, and returns the welcome's number.
func (t *term) grantLease(a *agent, drop []wire.HeldAttempt, fx *effects) uint64 {
	s := t.settings
	a.offeredLease, a.offerSeq = s.Lease.Duration(), t.seqForMessage(a, t.now())
	a.grantedLease = max(a.grantedLease, a.offeredLease)
	a.leaseEnd = max(a.leaseEnd, a.renewedAt+a.grantedLease)
	fx.send(a, wire.Message{Welcome: &wire.Welcome{
		Lease: int64(s.Lease), Margin: int64(s.LeaseMargin()), Heartbeat: int64(s.HeartbeatInterval()), Drop: drop, Number: a.offerSeq,
	}})
	return a.offerSeq
}

// reloadSettings takes over the settings as they are now.
func (t *term) reloadSettings() {
	t.settings = t.s.machine.Settings().Settings()
	t.whenConfirmed(func(_ time.Duration, fx *effects) {
		for _, a := range t.agents {
			if a.connected && a.welcomed && a.offeredLease != t.settings.Lease.Duration() {
				t.grantLease(a, nil, fx)
			}
		}
	})
}

// narrowLease has it recorded that no agent may hold a longer lease than the one in force,
// once that is so.
func (t *term) narrowLease(ctx context.Context) error {
	rev, ok := t.canNarrowLease()
	if !ok {
		return nil
	}
	_, err := t.s.propose(ctx, command.Item{Command: &command.NarrowLease{Rev: rev}})
	if err == nil {
		t.mu.Lock()
		t.settings = t.s.machine.Settings().Settings()
		t.mu.Unlock()
	}
	return err
}

// canNarrowLease reports whether that is so, and not recorded yet, and of which revision of the
// settings.
func (t *term) canNarrowLease() (rev uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	lease, now := t.settings.Lease.Duration(), t.now()
	if t.settings.LongestLease.Duration() <= lease {
		return 0, false
	}
	for _, a := range t.agents {
		if a.grantedLease > lease || a.leaseEnd > now+lease {
			return 0, false
		}
	}
	return t.settings.Rev, true
}
