package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// Quotas returns the quotas of a namespace. "" is the default namespace.
func (m *Machine) Quotas(namespace string) (limits model.QuotaLimits) {
	if q := m.memory().Quota(namespace); q != nil {
		limits = q.Limits
	}
	return limits
}

// QuotasRevision returns the revision of a namespace's quotas.
func (m *Machine) QuotasRevision(namespace string) uint64 {
	return m.memory().Quota(namespace).Revision()
}

// QuotaUsage returns how much of each quota an existing namespace uses at the given time. Streams is
// always zero, because the HTTP API counts those.
func (m *Machine) QuotaUsage(namespace string, now job.Time) model.QuotaLimits {
	set := m.memory()
	usage := set.Usage(namespace)
	used := model.QuotaLimits{
		PendingJobs:    usage.PendingJobs.Load(),
		UnfinishedRuns: usage.UnfinishedRuns.Load(),
		ResidentBytes:  usage.ResidentBytes.Load(),
		Agents:         usage.Agents.Load(),
	}
	used.StoredBytes = set.StoredBytes.Total(namespace)
	if quota := set.Quota(namespace); quota != nil {
		used.SubmissionsPerMinute = quota.RecentSubmissions(now)
	}
	return used
}

// CheckStorageCeiling returns an error if a namespace is so far above its stored_bytes quota that no
// workflow step may start, not even for cleanup.
func (m *Machine) CheckStorageCeiling(namespace string) *job.Error {
	t := m.memory()
	return wording.Error(store.CheckStorageCeiling(t.Quota(namespace), t.StoredBytes, namespace, store.StorageCleanup, 0))
}
