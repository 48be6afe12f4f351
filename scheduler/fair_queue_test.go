package scheduler

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

func pushTenantGroup(q *fairQueue, t *tenant, first job.ID) *groupClassLink {
	link := &groupClassLink{group: &readyGroup{constraints: &dispatchConstraints{tenant: t}}}
	q.push(link, t, window.Job{ID: first}, 0)
	return link
}

func TestFairQueueServesTenantsByWeight(t *testing.T) {
	t.Parallel()
	var q fairQueue
	light, heavy := &tenant{weight: 1}, &tenant{weight: 3}
	pushTenantGroup(&q, light, 1)
	pushTenantGroup(&q, heavy, 2)
	for range 40 {
		q.nextLink().group.tenant().addInflight(1, 0)
	}
	if light.inflight != 10 || heavy.inflight != 30 {
		t.Errorf("served %d and %d jobs, want 10 and 30", light.inflight, heavy.inflight)
	}
}

func TestFairQueueOrdersByTenantThenByFirstJob(t *testing.T) {
	t.Parallel()
	var q fairQueue
	var tenants []*tenant
	var want []*groupClassLink
	for i := 2 * laneMapThreshold; i > 0; i-- {
		x := &tenant{weight: 1, inflight: i}
		later := pushTenantGroup(&q, x, 2)
		tenants, want = append(tenants, x), append(want, later, pushTenantGroup(&q, x, 1))
	}
	for i, link := range slices.Backward(want) {
		if q.nextLink() != link {
			t.Fatalf("link %d is not next", i)
		}
		q.remove(link)
	}
	if q.nextLink() != nil || slices.ContainsFunc(tenants, func(x *tenant) bool { return len(x.lanes) > 0 }) {
		t.Error("lanes remain after all links were removed")
	}
}
