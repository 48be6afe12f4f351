package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// KeyUsage returns the usage of the namespace's keys that start with prefix. It includes only keys
// that are used by pending or running jobs. A key that equals prefix comes first, followed by the
// keys with the most waiting jobs.
//
// The limit argument is the maximum number of keys to return. The second result is the total number
// of matching keys.
//
// It returns job.ErrNotLeader if this node is not the leader.
func (s *Scheduler) KeyUsage(namespace, prefix string, limit int) (uses []api.KeyUsage, all int, err error) {
	t := s.termForRead()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	by := make(map[string]*api.KeyUsage)
	t.limiters.collectKeyUsage(namespace, prefix, t.attempts.prefetchedByTenant(), func(name string) *api.KeyUsage {
		u := by[name]
		if u == nil {
			u = &api.KeyUsage{Key: name}
			by[name] = u
		}
		return u
	})
	for _, u := range by {
		uses = append(uses, *u)
	}
	slices.SortFunc(uses, func(a, b api.KeyUsage) int {
		if x, y := a.Key == prefix, b.Key == prefix; x != y {
			return cmp.Compare(len(a.Key), len(b.Key)) // sort the exact match first; it is shorter than any other key with this prefix
		}
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.RunningUnits, a.RunningUnits), strings.Compare(a.Key, b.Key))
	})
	return uses[:min(len(uses), limit)], len(uses), nil
}

func (li *limiters) collectKeyUsage(namespace, prefix string, prefetched map[*tenant]int, use func(name string) *api.KeyUsage) {
	find := func(key model.Key) *api.KeyUsage {
		if in, name := key.Split(); in == namespace && strings.HasPrefix(name, prefix) {
			return use(name)
		}
		return nil
	}
	for key, s := range li.semaphores {
		if u := find(key); u != nil {
			u.Concurrency = cmp.Or(s.declaredLimit, s.requestedLimit)
			u.RunningUnits += s.runningUnits + s.tentativeUnits
			addWaitingJobsToUsage(u, &s.blockedGroups)
		}
	}
	for key, l := range li.rateLimiters {
		if u := find(key); u != nil {
			u.Rate = l.declaredRate
			if u.Rate == nil && l.requestedRate.N > 0 {
				u.Rate = new(l.requestedRate)
			}
			addWaitingJobsToUsage(u, &l.blockedGroups)
			if first := l.blockedGroups.nextLink(); first != nil {
				u.StartsIn = job.DurationOf(l.waitFor(first.group))
			}
		}
	}
	for key, t := range li.tenants {
		if in, _ := key.queue.Split(); in != namespace || key.fairnessKey == "" || key.limit != nil {
			continue
		}
		if u := find(model.KeyOf(namespace, key.fairnessKey)); u != nil {
			u.RunningUnits = max(0, u.RunningUnits-prefetched[t])
			u.TenantUsageByQueue = append(u.TenantUsageByQueue, api.TenantUsage{
				Queue:       nameWithoutNamespace(key.queue),
				Weight:      t.weight,
				RunningJobs: t.inflight - prefetched[t],
			})
		}
	}
}

// addWaitingJobsToUsage counts the blocked jobs in the queue q and adds them to u.Waiting.
func addWaitingJobsToUsage(u *api.KeyUsage, q *fairQueue) {
	for _, lane := range q.lanes {
		for _, l := range lane.groupLinks {
			u.Waiting += l.group.jobWindow.Len()
			u.WaitingIsLowerBound = u.WaitingIsLowerBound || !l.group.jobWindow.HoldsAllJobs
		}
	}
}
