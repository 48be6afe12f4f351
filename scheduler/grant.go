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

// grant welcomes the agent with the lease in force, and returns the welcome's number.
func (t *term) grant(a *agent, drop []wire.Held, fx *effects) uint64 {
	s := t.settings
	a.offered, a.offer = s.Lease.Duration(), t.numberFor(a, t.now())
	a.granted = max(a.granted, a.offered)
	a.leaseEnd = max(a.leaseEnd, a.lastBeat+a.granted)
	fx.send(a, wire.Message{Welcome: &wire.Welcome{
		Lease: int64(s.Lease), Margin: int64(s.LeaseMargin()), Heartbeat: int64(s.HeartbeatInterval()), Drop: drop, Number: a.offer,
	}})
	return a.offer
}

// reconfigure takes over the settings as they are now.
func (t *term) reconfigure() {
	t.settings = t.s.machine.Settings().Settings()
	t.whenConfirmed(func(_ time.Duration, fx *effects) {
		for _, a := range t.agents {
			if a.connected && a.welcomed && a.offered != t.settings.Lease.Duration() {
				t.grant(a, nil, fx)
			}
		}
	})
}

// narrow has it recorded that no agent may hold a longer lease than the one in force,
// once that is so.
func (t *term) narrow(ctx context.Context) error {
	rev, ok := t.narrowed()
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

// narrowed reports whether that is so, and not recorded yet, and of which revision of the
// settings.
func (t *term) narrowed() (rev uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	lease, now := t.settings.Lease.Duration(), t.now()
	if t.settings.LongestLease.Duration() <= lease {
		return 0, false
	}
	for _, a := range t.agents {
		if a.granted > lease || a.leaseEnd > now+lease {
			return 0, false
		}
	}
	return t.settings.Rev, true
}
