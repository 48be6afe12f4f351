package scheduler

import (
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Tenants returns a queue's tenants in the order in which they are served. It includes only tenants
// that have pending or running jobs, and those without pending jobs come last. The limit argument
// is the maximum number of tenants to return. The second result is the total number of tenants, or
// 0 if no job in the queue has a fairness key.
//
// It returns job.ErrNotLeader if this node is not the leader.
func (s *Scheduler) Tenants(queue model.Key, limit int) (statuses []api.TenantStatus, all int, err error) {
	t := s.termForRead()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.limiters.fairQueues[queue] {
		return nil, 0, nil
	}
	by, prefetched := make(map[*tenant]*api.TenantStatus), t.attempts.prefetchedByTenant()
	for key, x := range t.limiters.tenants {
		if key.queue == queue && key.limit == nil {
			by[x] = &api.TenantStatus{
				Tenant:  x.fairnessKey,
				Weight:  x.weight,
				Running: x.inflight - prefetched[x],
				Waiting: prefetched[x],
			}
		}
	}
	for _, g := range t.readyGroups.groups {
		if at := by[g.tenant()]; at != nil {
			at.Waiting += g.jobWindow.Len()
			at.WaitingIsLowerBound = at.WaitingIsLowerBound || !g.jobWindow.HoldsAllJobs
		}
	}
	maps.DeleteFunc(by, func(_ *tenant, at *api.TenantStatus) bool { return at.Running == 0 && !tenantHasWaitingJobs(at) })
	// Each agent class has its own order. Use the class that the tenant entered last.
	rank := func(x *tenant) tenantRank {
		if len(x.offsets) == 0 {
			return x.rank(-x.usage)
		}
		return x.rank(x.offsetIn(x.offsets[len(x.offsets)-1].fairQueue))
	}
	list := slices.SortedFunc(maps.Keys(by), func(a, b *tenant) int {
		switch x, y := tenantHasWaitingJobs(by[a]), tenantHasWaitingJobs(by[b]); {
		case x && !y, x == y && rank(a).before(rank(b)):
			return -1
		case y && !x, x == y && rank(b).before(rank(a)):
			return 1
		}
		return strings.Compare(a.fairnessKey, b.fairnessKey)
	})
	if len(list) == 1 && list[0].fairnessKey == "" {
		return nil, 0, nil
	}
	for _, x := range list[:min(len(list), limit)] {
		statuses = append(statuses, *by[x])
	}
	return statuses, len(list), nil
}

func tenantHasWaitingJobs(s *api.TenantStatus) bool { return s.Waiting > 0 || s.WaitingIsLowerBound }
