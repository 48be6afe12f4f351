package tables

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
)

// Usage counts what one namespace uses of its quotas. The counts are not stored: they are derived
// from the resident rows as those are loaded and changed.
type Usage struct {
	// These counts are the same on all nodes.
	PendingJobs, UnfinishedRuns, Agents atomic.Int64
	// ResidentBytes is an estimate, so code that applies log entries must not use it.
	ResidentBytes atomic.Int64
}

// usageByNamespace is safe for concurrent use.
type usageByNamespace struct{ byName sync.Map }

func (m *usageByNamespace) of(namespace string) *Usage {
	u, ok := m.byName.Load(namespace)
	if !ok {
		u, _ = m.byName.LoadOrStore(namespace, new(Usage))
	}
	return u.(*Usage) //nolint:errcheck // the map holds nothing else
}

// Usage returns the counts of a namespace. "" is the default namespace.
func (s *Set) Usage(namespace string) *Usage { return s.usage.of(namespace) }

// Quota returns the quota row of a namespace, or nil if the namespace has no quotas.
func (s *Set) Quota(namespace string) *model.Quota {
	if s.Quotas.Stats.Bytes() == 0 {
		return nil
	}
	q, _ := s.Quotas.Peek(model.Key(namespace))
	return q
}

// HasSeveralNamespaces reports whether there is a namespace besides the default one.
func (s *Set) HasSeveralNamespaces() bool { return s.Namespaces.Stats.Bytes() > 0 }

// CountsTowardAgentQuota reports whether an agent is connected, or may still reconnect and resume
// its attempts. It returns false for nil.
func CountsTowardAgentQuota(a *model.Agent) bool {
	return a != nil && a.Status != job.AgentLost && a.Status != job.AgentLeft
}

// trackUsage makes the tables that a namespace can fill update its Usage. They must still be empty.
func (s *Set) trackUsage() {
	trackRows(s, s.Schedules.Table, nil)
	trackRows(s, s.Types, nil)
	trackRows(s, s.Limits, nil)
	trackRows(s, s.RateLimitStates, nil)
	trackRows(s, s.StickyKeys, nil)
	trackRows(s, s.RolloutLocks, nil)
	trackRows(s, s.Twins, nil)
	trackRows(s, s.Secrets, nil)
	trackRows(s, s.Channels, nil)
	trackRows(s, s.Alerts, nil)
	trackRows(s, s.ResourceOwners, nil)
	trackRows(s, s.JoinTokens, nil)
	trackRows(s, s.Enrollments, nil)
	trackRows(s, s.Operations, nil)
	trackRows(s, s.Workflows, func(u *Usage, w *model.Workflow, sign int64) { u.UnfinishedRuns.Add(sign * w.Runs.Open()) })
	trackRows(s, s.Agents.Table, func(u *Usage, a *model.Agent, sign int64) {
		if CountsTowardAgentQuota(a) {
			u.Agents.Add(sign)
		}
	})
}

// trackRows charges the rows of a resident table to the namespace in their keys. If count is not nil,
// it is called with a sign of 1 for each version of a row that is added, and -1 for each that is
// replaced or removed.
func trackRows[V any](s *Set, t *rowcache.Table[model.Key, V], count func(u *Usage, row *V, sign int64)) {
	change := func(key model.Key, apply func()) {
		old, _ := t.Peek(key)
		oldSize, _ := t.CachedRowBytes(key)
		apply()
		next, _ := t.Peek(key)
		size, _ := t.CachedRowBytes(key)
		namespace, _ := key.Split()
		if join, _ := any(cmp.Or(next, old)).(*model.JoinToken); join != nil {
			namespace = join.Namespace // the key is only the token's ID
		}
		u := s.Usage(namespace)
		u.ResidentBytes.Add(int64(size - oldSize))
		if count != nil && old != nil {
			count(u, old, -1)
		}
		if count != nil && next != nil {
			count(u, next, 1)
		}
	}
	base := *t
	t.Put = func(key model.Key, row *V) { change(key, func() { base.Put(key, row) }) }
	t.PutGrown = func(key model.Key, row *V, _ int) { t.Put(key, row) }
	t.Insert = func(key model.Key, row *V) { change(key, func() { base.Insert(key, row) }) }
	t.Remove = func(key model.Key) { t.Put(key, nil) }
	t.CacheIfAbsent = func(key model.Key, row *V) *V {
		change(key, func() { row = base.CacheIfAbsent(key, row) })
		return row
	}
}
