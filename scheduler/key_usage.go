package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// KeyUsage returns the usage of the namespace's keys that start with prefix. It includes only keys
// that are used by pending or running jobs. A key that equals prefix comes first, followed by the
// keys with the most waiting jobs.
//
// The limit argument is the maximum number of keys to return. The second result is the total number
// of matching keys.
//
// It returns job.ErrNotLeader if this node is not the leader.
func (s *Scheduler) KeyUsage(namespace, prefix string, limit int) (uses []api.KeyUsage, total int, err error) {
	t := s.termForRead()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	usageByKey := make(map[string]*api.KeyUsage)
	find := func(key model.Key) *api.KeyUsage {
		keyNamespace, name := key.Split()
		if keyNamespace != namespace || !strings.HasPrefix(name, prefix) {
			return nil
		}
		usage := usageByKey[name]
		if usage == nil {
			usage = &api.KeyUsage{Key: name}
			usageByKey[name] = usage
		}
		return usage
	}
	t.limiters.collectKeyUsage(namespace, t.attempts.prefetchedByTenant(), find)
	t.gates.countPausedJobs(find)

	for _, usage := range usageByKey {
		uses = append(uses, *usage)
	}
	slices.SortFunc(uses, func(a, b api.KeyUsage) int {
		if (a.Key == prefix) != (b.Key == prefix) {
			return cmp.Compare(len(a.Key), len(b.Key)) // the exact match goes first, and is shorter than the other keys
		}
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.RunningUnits, a.RunningUnits), strings.Compare(a.Key, b.Key))
	})
	return sliceutil.First(uses, limit), len(uses), nil
}

// collectKeyUsage adds the usage of each key to the entry that find returns. It skips a key for which find returns nil.
func (li *limiters) collectKeyUsage(namespace string, prefetched map[*tenant]int, find func(model.Key) *api.KeyUsage) {
	for key, sem := range li.semaphores {
		if usage := find(key); usage != nil {
			usage.Concurrency = cmp.Or(sem.declaredLimit, sem.requestedLimit)
			usage.RunningUnits += sem.runningUnits + sem.tentativeUnits
			addWaitingJobsToUsage(usage, &sem.blockedGroups)
		}
	}

	for key, limiter := range li.rateLimiters {
		if usage := find(key); usage != nil {
			usage.Rate = limiter.declaredRate
			if usage.Rate == nil && limiter.requestedRate.N > 0 {
				usage.Rate = new(limiter.requestedRate)
			}
			addWaitingJobsToUsage(usage, &limiter.blockedGroups)
			if first := limiter.blockedGroups.nextLink(); first != nil {
				usage.StartsIn = job.DurationOf(limiter.waitFor(first.group))
			}
		}
	}

	for key, t := range li.tenants {
		if keyNamespace, _ := key.queue.Split(); keyNamespace != namespace || key.fairnessKey == "" || key.limit != nil {
			continue
		}
		if usage := find(model.KeyOf(namespace, key.fairnessKey)); usage != nil {
			usage.RunningUnits = max(0, usage.RunningUnits-prefetched[t])
			addTenantUsage(usage, api.TenantUsage{
				Queue:       nameWithoutNamespace(key.queue),
				Weight:      t.weight,
				RunningJobs: t.inflight - prefetched[t],
			})
		}
	}
}

// addTenantUsage keeps one entry for each queue, in which jobs with and without resources have separate tenants.
func addTenantUsage(usage *api.KeyUsage, added api.TenantUsage) {
	for i := range usage.TenantUsageByQueue {
		if listed := &usage.TenantUsageByQueue[i]; listed.Queue == added.Queue {
			listed.RunningJobs += added.RunningJobs
			return
		}
	}
	usage.TenantUsageByQueue = append(usage.TenantUsageByQueue, added)
}

// addWaitingJobsToUsage counts the blocked jobs in the queue q and adds them to usage.Waiting.
func addWaitingJobsToUsage(usage *api.KeyUsage, q *fairQueue) {
	for _, lane := range q.lanes {
		for _, link := range lane.groupLinks {
			addWaitingGroup(usage, link.group)
		}
	}
}

func addWaitingGroup(usage *api.KeyUsage, g *readyGroup) {
	usage.Waiting += g.jobWindow.Len()
	usage.WaitingIsLowerBound = usage.WaitingIsLowerBound || !g.jobWindow.HoldsAllJobs
}

// countPausedJobs counts the pending jobs of each paused key as waiting for that key, and for the pattern that pauses it.
func (dg *dispatchGates) countPausedJobs(find func(model.Key) *api.KeyUsage) {
	if len(dg.pausedLimits) == 0 {
		return
	}

	for _, g := range dg.readyGroups.groups {
		if dg.pausedLimit(g.constraints) == nil {
			continue
		}
		for key := range dg.pausedKeysOf(g) {
			if usage := find(key); usage != nil {
				addWaitingGroup(usage, g)
			}
		}
	}
}

// pausedKeysOf returns the paused keys and patterns that apply to g. It omits the key whose limit blocks g, because
// collectKeyUsage counts g there.
func (dg *dispatchGates) pausedKeysOf(g *readyGroup) map[model.Key]bool {
	keys := map[model.Key]bool{}
	var counted model.Key
	addIfPaused := func(key model.Key) {
		if limit := dg.pausedKeys.PausingLimitForKey(key); limit != nil {
			keys[key] = true
			keys[limit.ID()] = true
		}
	}
	add := func(key model.Key, blocker *dispatchBlocker) {
		addIfPaused(key)
		if g.blockedBy == blocker {
			counted = key
		}
	}

	for _, claim := range g.constraints.semaphoreClaims {
		add(claim.key, &claim.dispatchBlocker)
	}
	for _, claim := range g.constraints.rateClaims {
		add(claim.key, &claim.dispatchBlocker)
	}
	for _, key := range g.constraints.paidRateKeys {
		addIfPaused(key)
	}
	delete(keys, counted)
	return keys
}
