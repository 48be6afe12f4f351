package scheduler

import (
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// tenant is the set of jobs in a queue that share a fairness key. Jobs without a key also form a
// tenant.
type tenant struct {
	queue       model.Key
	fairnessKey string
	weight      int
	// inflightJobs counts the tenant's current attempts, plus its dispatches that are not committed
	// yet.
	//
	// virtualTime measures how much service the tenant has received. Each dispatch adds 1/weight. A
	// new tenant starts at the queue's current virtual time.
	inflightJobs int
	virtualTime  float64
	lanes        []*tenantLane
	refCount     int
}

// servedBefore reports whether tenant t should be served before tenant o. The tenant with fewer
// jobs in flight relative to its weight goes first. In a tie, the tenant with the lower virtual
// time goes first. A nil tenant goes before all others.
func (t *tenant) servedBefore(o *tenant) bool {
	if t == nil || o == nil {
		return t == nil && o != nil
	}
	if a, b := t.inflightJobs*o.weight, o.inflightJobs*t.weight; a != b {
		return a < b
	}
	return t.virtualTime < o.virtualTime
}

// fixHeapPositions repositions the tenant in its fair queues after its counts or weight have changed.
func (t *tenant) fixHeapPositions() {
	for _, l := range t.lanes {
		minheap.Put(&l.fairQueue.lanes, l, laneBefore)
	}
}

// fairQueue orders groups by tenant. Groups of the same tenant are ordered by their first jobs. The
// zero value is an empty queue.
type fairQueue struct {
	lanes []*tenantLane
	// laneByTenant indexes the lanes by tenant. It stays nil until the number of lanes reaches
	// laneMapThreshold.
	laneByTenant map[*tenant]*tenantLane
}

// laneMapThreshold is the number of lanes at which a fairQueue starts to index them with a map.
const laneMapThreshold = 16

// tenantLane holds one tenant's groups in a fairQueue.
type tenantLane struct {
	minheap.Position // in fairQueue.lanes

	fairQueue *fairQueue
	// tenant is nil for groups of queues without fair queuing.
	tenant     *tenant
	groupLinks groupLinkHeap
	// positionInTenantLanes is the lane's position in tenant.lanes, counting from 1. It is zero if
	// the lane is not in that slice. A fair queue's lane is not added to the slice until the queue
	// has a second lane; see addLane.
	positionInTenantLanes int
}

// push adds a group's link to the queue, using the group's first job as the sort key. If the link
// is already queued, push moves it only if the new key sorts earlier than the old key.
func (q *fairQueue) push(l *groupClassLink, first window.Job) {
	if l.lane == nil {
		t := l.group.tenant()
		if l.lane = q.findLane(t); l.lane == nil {
			l.lane = q.addLane(t)
		}
	}
	l.lane.groupLinks.insertOrPromote(l, first)
}

func (q *fairQueue) findLane(t *tenant) *tenantLane {
	if q.laneByTenant != nil {
		return q.laneByTenant[t]
	}
	for _, l := range q.lanes {
		if l.tenant == t {
			return l
		}
	}
	return nil
}

// addLane adds a lane for a tenant.
//
// The slice tenant.lanes lists the lanes to reposition when the tenant's counts change. The only
// lane of a fair queue cannot move, so it is left out of that slice until a second lane is added.
// This saves work when one tenant is the only waiter on many limits, because each limit has its own
// fair queue.
func (q *fairQueue) addLane(t *tenant) *tenantLane {
	l := &tenantLane{fairQueue: q, tenant: t}
	if len(q.lanes) == 1 {
		q.lanes[0].addToTenant()
	}
	minheap.Put(&q.lanes, l, laneBefore)
	if len(q.lanes) > 1 {
		l.addToTenant()
	}
	if q.laneByTenant != nil {
		q.laneByTenant[t] = l
	} else if len(q.lanes) == laneMapThreshold {
		q.laneByTenant = make(map[*tenant]*tenantLane)
		for _, l := range q.lanes {
			q.laneByTenant[l.tenant] = l
		}
	}
	return l
}

// removeLane removes an empty lane.
func (q *fairQueue) removeLane(l *tenantLane) {
	minheap.Remove(&q.lanes, l, laneBefore)
	delete(q.laneByTenant, l.tenant)
	l.removeFromTenant()
	if len(q.lanes) == 1 {
		q.lanes[0].removeFromTenant()
	}
}

func (l *tenantLane) addToTenant() {
	if t := l.tenant; t != nil {
		t.lanes = append(t.lanes, l)
		l.positionInTenantLanes = len(t.lanes)
	}
}

func (l *tenantLane) removeFromTenant() {
	if l.positionInTenantLanes == 0 {
		return
	}
	t, last := l.tenant, len(l.tenant.lanes)-1
	t.lanes[l.positionInTenantLanes-1] = t.lanes[last]
	t.lanes[l.positionInTenantLanes-1].positionInTenantLanes = l.positionInTenantLanes
	t.lanes[last] = nil
	t.lanes = t.lanes[:last]
	l.positionInTenantLanes = 0
}

// nextLink returns the link of the group that is served next, or nil.
func (q *fairQueue) nextLink() *groupClassLink {
	if len(q.lanes) == 0 {
		return nil
	}
	return q.lanes[0].groupLinks[0]
}

func (q *fairQueue) remove(l *groupClassLink) {
	lane := l.lane
	if lane == nil || lane.fairQueue != q {
		return
	}
	lane.groupLinks.remove(l)
	l.lane = nil
	if len(lane.groupLinks) == 0 {
		q.removeLane(lane)
	}
}

// drain removes and returns all groups, in no particular order.
func (q *fairQueue) drain() (groups []*readyGroup) {
	for len(q.lanes) > 0 {
		lane := q.lanes[len(q.lanes)-1]
		for _, l := range lane.groupLinks {
			l.Position, l.lane = minheap.Position{}, nil
			groups = append(groups, l.group)
		}
		lane.groupLinks = nil
		q.removeLane(lane)
	}
	return groups
}

// hasGroupBefore reports whether the queue would serve another group before g. It returns false for
// a tie, because two tied groups would otherwise wait for each other.
func (q *fairQueue) hasGroupBefore(g *readyGroup) bool {
	l := q.nextLink()
	if l == nil || l.group == g {
		return false
	}
	if x, o := l.group.tenant(), g.tenant(); x != o {
		return x.servedBefore(o)
	}
	return l.sortKeyJob.Before(g.firstJob())
}

func laneBefore(a, b *tenantLane) bool { return a.tenant.servedBefore(b.tenant) }
