package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// schemaPlacement is the first version in which jobs have a placement.
const schemaPlacement = 11

// stickyEvery is how exactly it is known when a key was used last: a row is not written for
// every job.
const stickyEvery = job.Hour

func stickyWeight(r *stickyRow) int { return 300 + len(r.Agent) }

// Sticky returns the agent that had the newest job with a sticky key, "" when none is known.
func (m *Machine) Sticky(key job.Key) string {
	m.gate.RLock()
	defer m.gate.RUnlock()
	if r, _ := m.state.sticky.Peek(key); r != nil {
		return r.Agent
	}
	return ""
}

// HasStickyBefore reports whether command.ForgetSticky would find something.
func (m *Machine) HasStickyBefore(at job.Time) (found bool) {
	m.gate.RLock()
	defer m.gate.RUnlock()
	m.state.sticky.Each(func(_ job.Key, r *stickyRow) { found = found || r.UsedAt < at })
	return found
}

// stick notes which agent has the key of a job that is given to it.
func (a *apply) stick(j *job.Job) {
	if j.Placement == "" {
		return
	}
	p, _ := job.ParsePlacement(j.Placement)
	if p.Strategy != job.Sticky {
		return
	}
	key := job.KeyOf(j.Namespace, p.By)
	if old, _ := a.sticky.Peek(key); old == nil || old.Agent != j.Agent || a.now.Sub(old.UsedAt) >= stickyEvery {
		a.sticky.Put(key, &stickyRow{Agent: j.Agent, UsedAt: a.now})
	}
}

// forgetSticky removes keys that were not used for long.
func (a *apply) forgetSticky(c *command.ForgetSticky) error {
	forget(a.sticky, func(r *stickyRow) bool { return r.UsedAt < c.Before })
	return nil
}

// readSticky reads the sticky keys of a backup.
func (c *crossCheck) readSticky(ctx context.Context, s *contents) error {
	if s.version < schemaPlacement {
		return nil
	}
	return named(ctx, s, "SELECT name, doc FROM sticky", func(key job.Key, r *stickyRow) error {
		if job.ValidateName(r.Agent) != "" || !areTimes(r.UsedAt) {
			c.reportKey("sticky key", key, "has an invalid agent or timestamp", repairByRestore)
			correct(&c.findings, "sticky", "name", []any{key}, func(*stickyRow) bool { return false })
		}
		return nil
	})
}
