package scheduler

import (
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Tenants returns up to limit tenants of a queue that have pending or running jobs, in the order in
// which they are served. Tenants without pending jobs come last. all is the total number of tenants,
// or 0 if no job in the queue has a fairness key. It returns job.ErrNotLeader if this node is not the
// leader.
func (s *Scheduler) Tenants(queue job.Key, limit int) (turns []api.Turn, all int, err error) {
	t := s.currentTerm()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, fair := t.limiters.virtualTime[queue]; !fair {
		return nil, 0, nil
	}
	by := make(map[*tenant]*api.Turn)
	for key, x := range t.limiters.tenants {
		if key.queue == queue {
			by[x] = &api.Turn{Tenant: x.name, Weight: x.weight, Running: x.inflight}
		}
	}
	for _, g := range t.ready.groups {
		if at := by[g.tenant()]; at != nil {
			at.Waiting += g.window.Len()
			at.More = at.More || !g.window.Complete
		}
	}
	maps.DeleteFunc(by, func(_ *tenant, at *api.Turn) bool { return at.Running == 0 && !hasWaiting(at) })
	list := slices.SortedFunc(maps.Keys(by), func(a, b *tenant) int {
		switch x, y := hasWaiting(by[a]), hasWaiting(by[b]); {
		case x && !y, x == y && a.before(b):
			return -1
		case y && !x, x == y && b.before(a):
			return 1
		}
		return strings.Compare(a.name, b.name)
	})
	if len(list) == 1 && list[0].name == "" {
		return nil, 0, nil
	}
	for _, x := range list[:min(len(list), limit)] {
		turns = append(turns, *by[x])
	}
	return turns, len(list), nil
}

func hasWaiting(x *api.Turn) bool { return x.Waiting > 0 || x.More }
