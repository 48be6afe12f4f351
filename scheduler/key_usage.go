package scheduler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// KeyUsage returns up to limit keys of a namespace that start with prefix and that pending or running
// jobs use. The keys with the most such jobs come first. all is the total number of keys. It returns
// job.ErrNotLeader if this node is not the leader.
func (s *Scheduler) KeyUsage(namespace, prefix string, limit int) (uses []api.KeyUsage, all int, err error) {
	t := s.loadedTerm()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	by := make(map[string]*api.KeyUsage)
	t.limiters.collectKeyUsage(namespace, prefix, func(name string) *api.KeyUsage {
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
			return cmp.Compare(len(a.Key), len(b.Key)) // the very key
		}
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.RunningUnits, a.RunningUnits), strings.Compare(a.Key, b.Key))
	})
	return uses[:min(len(uses), limit)], len(uses), nil
}

func (li *limiters) collectKeyUsage(namespace, prefix string, use func(name string) *api.KeyUsage) {
	find := func(key job.Key) *api.KeyUsage {
		if in, name := key.Split(); in == namespace && strings.HasPrefix(name, prefix) {
			return use(name)
		}
		return nil
	}
	for key, c := range li.semaphores {
		if u := find(key); u != nil {
			u.Concurrency = cmp.Or(c.declaredLimit, c.requestedLimit)
			u.RunningUnits += c.runningUnits + c.reservedUnits
			addWaitingJobsToUsage(u, &c.blockedGroups)
		}
	}
	for key, m := range li.rateLimiters {
		if u := find(key); u != nil {
			if u.Rate = m.declaredRate; u.Rate == nil && m.requestedRate.N > 0 {
				u.Rate = new(m.requestedRate)
			}
			addWaitingJobsToUsage(u, &m.blockedGroups)
			if first := m.blockedGroups.nextLink(); first != nil {
				u.StartsIn = job.DurationOf(time.Duration(max(0, m.claimOf(first.group.constraints).earliestStartMicros()-li.rateClockMicros())) * time.Microsecond)
			}
		}
	}
	for key, a := range li.tenants {
		if in, _ := key.queue.Split(); in != namespace || key.fairnessKey == "" {
			continue
		}
		if u := find(job.KeyOf(namespace, key.fairnessKey)); u != nil {
			u.TenantUsageByQueue = append(u.TenantUsageByQueue, api.TenantUsage{Queue: nameWithoutNamespace(key.queue), Weight: a.weight, RunningJobs: a.inflightJobs})
		}
	}
}

// addWaitingJobsToUsage adds the jobs of a line.
func addWaitingJobsToUsage(u *api.KeyUsage, r *fairQueue) {
	for _, p := range r.lanes {
		for _, m := range p.groupLinks {
			u.Waiting += m.group.jobWindow.Len()
			u.WaitingIsLowerBound = u.WaitingIsLowerBound || !m.group.jobWindow.HoldsAllJobs
		}
	}
}
