package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// stickyRefreshInterval is how exactly it is known when a key was used last: a row is not written for
// every job.
const stickyRefreshInterval = job.Hour

// StickyAgent returns the agent that had the newest job with a sticky key, "" when none is known.
func (m *Machine) StickyAgent(key job.Key) string {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	if r, _ := m.state.tables.Sticky.Peek(key); r != nil {
		return r.Agent
	}
	return ""
}

// HasStickyBefore reports whether command.ForgetSticky would find something.
func (m *Machine) HasStickyBefore(at job.Time) (found bool) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	m.state.tables.Sticky.Each(func(_ job.Key, r *record.StickyRow) { found = found || r.UsedAt < at })
	return found
}

// recordStickyAgent notes which agent has the key of a job that is given to it.
func (a *entryApplier) recordStickyAgent(j *job.Job) {
	if j.Placement == "" {
		return
	}
	p, _ := job.ParsePlacement(j.Placement)
	if p.Strategy != job.Sticky {
		return
	}
	key := job.KeyOf(j.Namespace, p.By)
	if old, _ := a.tables.Sticky.Peek(key); old == nil || old.Agent != j.Agent || a.now.Sub(old.UsedAt) >= stickyRefreshInterval {
		a.tables.Sticky.Put(key, &record.StickyRow{Agent: j.Agent, UsedAt: a.now})
	}
}

// pruneStickyKeys removes keys that were not used for long.
func (a *entryApplier) pruneStickyKeys(c *command.ForgetSticky) error {
	tables.RemoveWhere(a.tables.Sticky, func(r *record.StickyRow) bool { return r.UsedAt < c.Before })
	return nil
}

// checkStickyKeys reads the sticky keys of a backup.
func (c *consistencyChecker) checkStickyKeys(ctx context.Context, s *dbView) error {
	if s.version < schema.Placement {
		return nil
	}
	return eachNamedDoc(ctx, s, "SELECT name, doc FROM sticky", func(key job.Key, r *record.StickyRow) error {
		if job.ValidateName(r.Agent) != "" || !validTimes(r.UsedAt) {
			c.reportKey("sticky key", key, "has an invalid agent or timestamp", repairByRestore)
			addCorrection(&c.anomalyLog, "sticky", "name", []any{key}, func(*record.StickyRow) bool { return false })
		}
		return nil
	})
}
