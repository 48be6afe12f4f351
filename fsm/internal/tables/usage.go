package tables

import (
	"cmp"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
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

// Usage returns the counts of a namespace. "" is the default namespace.
func (s *Set) Usage(namespace string) *Usage {
	u, ok := s.usage.Load(namespace)
	if !ok {
		u, _ = s.usage.LoadOrStore(namespace, new(Usage))
	}
	return u.(*Usage) //nolint:errcheck // the map holds nothing else
}

// Quota returns the quota row of a namespace, or nil if the namespace has no quotas.
func (s *Set) Quota(namespace string) *model.Quota {
	if s.Quotas.Stats.Bytes() == 0 {
		return nil
	}
	return s.Quotas.Row(model.Key(namespace))
}

// CountsTowardAgentQuota reports whether an agent is connected, or may still reconnect and resume
// its attempts. It returns false for nil.
func CountsTowardAgentQuota(a *model.Agent) bool {
	return a != nil && a.Status != job.AgentLost && a.Status != job.AgentLeft
}

// namespaced adds a resident table whose rows count toward the Usage of their namespaces.
func namespaced[V any, P record.DocumentPtr[V]](s *Set, name string) Named[V] {
	rows := resident[V, P](s, name)
	rows.Observe(func(key model.Key, old, next *V, growth int) {
		namespace, _ := key.Split()
		if join, _ := any(cmp.Or(next, old)).(*model.JoinToken); join != nil {
			namespace = join.Namespace // the key is only the token's ID
		}

		u := s.Usage(namespace)
		u.ResidentBytes.Add(int64(growth))
		u.count(old, -1)
		u.count(next, 1)
	})
	return rows
}

// count adds a version of a row to u if sign is 1, and subtracts it if sign is -1.
func (u *Usage) count(row any, sign int64) {
	if w, _ := row.(*model.Workflow); w != nil {
		u.UnfinishedRuns.Add(sign * w.Runs.Open())
	}
	if a, _ := row.(*model.Agent); CountsTowardAgentQuota(a) {
		u.Agents.Add(sign)
	}
}
