package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Quotas returns the quotas of a namespace. "" is the default namespace.
func (m *Machine) Quotas(namespace string) (limits model.QuotaLimits) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	if q := m.liveStore.Tables.Quota(namespace); q != nil {
		limits = q.Limits
	}
	return limits
}

// QuotaUsage returns how much of each quota an existing namespace uses at the given time. Streams is
// always zero, because the HTTP API counts those.
func (m *Machine) QuotaUsage(namespace string, now job.Time) model.QuotaLimits {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	u := m.liveStore.Tables.Usage(namespace)
	used := model.QuotaLimits{PendingJobs: u.PendingJobs.Load(), UnfinishedRuns: u.UnfinishedRuns.Load(), ResidentBytes: u.ResidentBytes.Load(), Agents: u.Agents.Load()}
	used.StoredBytes = m.liveStore.Tables.StoredBytes.Total(namespace)
	if q := m.liveStore.Tables.Quota(namespace); q != nil {
		used.SubmissionsPerMinute = q.RecentSubmissions(now)
	}
	return used
}

// CheckStorageCeiling returns an error if a namespace is so far above its stored_bytes quota that no
// workflow step may start, not even for cleanup.
func (m *Machine) CheckStorageCeiling(namespace string) *job.Error {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return checkStorageCeiling(m.liveStore.Tables, namespace, storageCleanup, 0)
}
