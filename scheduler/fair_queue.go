package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// tenant is the set of jobs in a queue that share a fairness key. The jobs without a key are a
// tenant too.
type tenant struct {
	queue job.Key
	// fairnessKey is the fairness key.
	fairnessKey string
	weight      int
	// inflightJobs counts the tenant's attempts and reservations. virtualTime is its number of dispatches
	// divided by its weight; a new tenant starts level with the others.
	inflightJobs int
	virtualTime  float64
	lanes        []*tenantLane
	refCount     int
}

// servedBefore reports whether t is served before o: fewer jobs in flight relative to the weight, then the
// lower virtual time. Nil comes first.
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
	for _, p := range t.lanes {
		minheap.Put(&p.fairQueue.lanes, p, laneBefore)
	}
}

// fairQueue orders groups by tenant, and within a tenant by their first job. The zero value is
// empty.
type fairQueue struct {
	lanes []*tenantLane
	// laneByTenant is nil until there are laneMapThreshold lanes.
	laneByTenant map[*tenant]*tenantLane
}

// laneMapThreshold is the number of lanes from which a fairQueue indexes them with a map.
const laneMapThreshold = 16

// tenantLane holds one tenant's groups in a fairQueue.
type tenantLane struct {
	minheap.Position // in fairQueue.lanes

	fairQueue *fairQueue
	// tenant is nil for groups of queues without fair queuing.
	tenant     *tenant
	groupLinks groupLinkHeap
	// positionInTenantLanes is the index in tenant.lanes plus one, or zero while this is the only lane of its
	// queue.
	positionInTenantLanes int
}

// push inserts m, or moves it forward if its first job is now earlier.
func (q *fairQueue) push(m *groupClassLink, first window.Job) {
	if m.lane == nil {
		x := m.group.tenant()
		if m.lane = q.findLane(x); m.lane == nil {
			m.lane = q.addLane(x)
		}
	}
	m.lane.groupLinks.insertOrPromote(m, first)
}

func (q *fairQueue) findLane(x *tenant) *tenantLane {
	if q.laneByTenant != nil {
		return q.laneByTenant[x]
	}
	for _, p := range q.lanes {
		if p.tenant == x {
			return p
		}
	}
	return nil
}

// addLane adds a lane for a tenant. A tenant tracks only the lanes that compete with others, so
// reordering it is cheap even if it waits for many keys of its own.
func (q *fairQueue) addLane(x *tenant) *tenantLane {
	p := &tenantLane{fairQueue: q, tenant: x}
	if len(q.lanes) == 1 {
		q.lanes[0].addToTenant()
	}
	minheap.Put(&q.lanes, p, laneBefore)
	if len(q.lanes) > 1 {
		p.addToTenant()
	}
	if q.laneByTenant != nil {
		q.laneByTenant[x] = p
	} else if len(q.lanes) == laneMapThreshold {
		q.laneByTenant = make(map[*tenant]*tenantLane)
		for _, p := range q.lanes {
			q.laneByTenant[p.tenant] = p
		}
	}
	return p
}

// removeLane removes an empty lane.
func (q *fairQueue) removeLane(p *tenantLane) {
	minheap.Remove(&q.lanes, p, laneBefore)
	delete(q.laneByTenant, p.tenant)
	p.removeFromTenant()
	if len(q.lanes) == 1 {
		q.lanes[0].removeFromTenant()
	}
}

func (l *tenantLane) addToTenant() {
	if x := l.tenant; x != nil {
		x.lanes = append(x.lanes, l)
		l.positionInTenantLanes = len(x.lanes)
	}
}

func (l *tenantLane) removeFromTenant() {
	if l.positionInTenantLanes == 0 {
		return
	}
	x, last := l.tenant, len(l.tenant.lanes)-1
	x.lanes[l.positionInTenantLanes-1] = x.lanes[last]
	x.lanes[l.positionInTenantLanes-1].positionInTenantLanes = l.positionInTenantLanes
	x.lanes[last] = nil
	x.lanes = x.lanes[:last]
	l.positionInTenantLanes = 0
}

// nextLink returns the link of the group that is served next, or nil.
func (q *fairQueue) nextLink() *groupClassLink {
	if len(q.lanes) == 0 {
		return nil
	}
	return q.lanes[0].groupLinks[0]
}

func (q *fairQueue) remove(m *groupClassLink) {
	p := m.lane
	if p == nil || p.fairQueue != q {
		return
	}
	p.groupLinks.remove(m)
	m.lane = nil
	if len(p.groupLinks) == 0 {
		q.removeLane(p)
	}
}

// drain removes and returns all groups, in no particular order.
func (q *fairQueue) drain() (groups []*readyGroup) {
	for len(q.lanes) > 0 {
		p := q.lanes[len(q.lanes)-1]
		for _, m := range p.groupLinks {
			m.Position, m.lane = minheap.Position{}, nil
			groups = append(groups, m.group)
		}
		p.groupLinks = nil
		q.removeLane(p)
	}
	return groups
}

// hasGroupBefore reports whether another group in the queue strictly precedes g. In a tie neither
// does, or each would wait for the other.
func (q *fairQueue) hasGroupBefore(g *readyGroup) bool {
	m := q.nextLink()
	if m == nil || m.group == g {
		return false
	}
	if x, o := m.group.tenant(), g.tenant(); x != o {
		return x.servedBefore(o)
	}
	return m.sortKeyJob.Before(g.firstJob())
}

func laneBefore(a, b *tenantLane) bool { return a.tenant.servedBefore(b.tenant) }
