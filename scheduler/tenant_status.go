package scheduler

import (
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Tenants returns a queue's tenants in the order in which they are served. It includes only tenants
// that have pending or running jobs, and those without pending jobs come last. The limit argument
// is the maximum number of tenants to return. The second result is the total number of tenants, or
// 0 if no job in the queue has a fairness key.
//
// It returns job.ErrNotLeader if this node is not the leader.
func (s *Scheduler) Tenants(queue model.Key, limit int) (statuses []api.TenantStatus, total int, err error) {
	t := s.termForRead()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.limiters.fairQueues[queue] {
		return nil, 0, nil
	}

	byTenant := make(map[*tenant]*api.TenantStatus)
	prefetched := t.attempts.prefetchedByTenant()
	for key, member := range t.limiters.tenants {
		if key.queue == queue && key.limit == nil {
			byTenant[member] = &api.TenantStatus{
				Tenant:  member.fairnessKey,
				Weight:  member.weight,
				Running: member.inflight - prefetched[member],
				Waiting: prefetched[member],
			}
		}
	}
	for _, g := range t.readyGroups.groups {
		if status := byTenant[g.tenant()]; status != nil {
			status.Waiting += g.jobWindow.Len()
			status.WaitingIsLowerBound = status.WaitingIsLowerBound || !g.jobWindow.HoldsAllJobs
		}
	}
	t.limiters.mergeResourceTenants(byTenant)
	maps.DeleteFunc(byTenant, func(_ *tenant, status *api.TenantStatus) bool {
		return status.Running == 0 && !tenantHasWaitingJobs(status)
	})

	// Each agent class has its own order. Use the class that the tenant entered last.
	rank := func(member *tenant) tenantRank {
		if member.countsShares {
			return member.rank(0)
		}
		if len(member.offsets) == 0 {
			return member.rank(-member.usage)
		}
		return member.rank(member.offsetIn(member.offsets[len(member.offsets)-1].fairQueue))
	}

	tenants := slices.SortedFunc(maps.Keys(byTenant), func(a, b *tenant) int {
		aWaits, bWaits := tenantHasWaitingJobs(byTenant[a]), tenantHasWaitingJobs(byTenant[b])
		switch {
		case aWaits && !bWaits:
			return -1
		case bWaits && !aWaits:
			return 1
		case rank(a).before(rank(b)):
			return -1
		case rank(b).before(rank(a)):
			return 1
		}
		return strings.Compare(a.fairnessKey, b.fairnessKey)
	})

	if len(tenants) == 1 && tenants[0].fairnessKey == "" {
		return nil, 0, nil
	}
	for _, member := range sliceutil.First(tenants, limit) {
		statuses = append(statuses, *byTenant[member])
	}
	return statuses, len(tenants), nil
}

func tenantHasWaitingJobs(s *api.TenantStatus) bool { return s.Waiting > 0 || s.WaitingIsLowerBound }

// mergeResourceTenants leaves one status for a fairness key that has jobs both with and without resources.
func (li *limiters) mergeResourceTenants(byTenant map[*tenant]*api.TenantStatus) {
	for member, status := range byTenant {
		key := member.tenantKey
		key.countsShares = false
		if merged := byTenant[li.tenants[key]]; member.countsShares && merged != nil {
			merged.Running += status.Running
			merged.Waiting += status.Waiting
			merged.WaitingIsLowerBound = merged.WaitingIsLowerBound || status.WaitingIsLowerBound
			delete(byTenant, member)
		}
	}
}
