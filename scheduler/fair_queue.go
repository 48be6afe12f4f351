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
	// name is the fairness key.
	name   string
	weight int
	// inflight counts the tenant's attempts and reservations. virtualTime is its number of dispatches
	// divided by its weight; a new tenant starts level with the others.
	inflight    int
	virtualTime float64
	lanes       []*tenantLane
	refs        int
}

// before reports whether t is served before o: fewer jobs in flight relative to the weight, then the
// lower virtual time. Nil comes first.
func (t *tenant) before(o *tenant) bool {
	if t == nil || o == nil {
		return t == nil && o != nil
	}
	if a, b := t.inflight*o.weight, o.inflight*t.weight; a != b {
		return a < b
	}
	return t.virtualTime < o.virtualTime
}

// fixHeapPositions repositions the tenant in its fair queues after its counts or weight have changed.
func (t *tenant) fixHeapPositions() {
	for _, p := range t.lanes {
		minheap.Put(&p.owner.lanes, p, laneBefore)
	}
}

// fairQueue orders groups by tenant, and within a tenant by their first job. The zero value is
// empty.
type fairQueue struct {
	lanes []*tenantLane
	// byTenant is nil until there are laneMapThreshold lanes.
	byTenant map[*tenant]*tenantLane
}

// laneMapThreshold is the number of lanes from which a fairQueue indexes them with a map.
const laneMapThreshold = 16

// tenantLane holds one tenant's groups in a fairQueue.
type tenantLane struct {
	minheap.Position // in fairQueue.lanes

	owner *fairQueue
	// tenant is nil for groups of queues without fair queuing.
	tenant *tenant
	groups groupHeap
	// tenantIndex is the index in tenant.lanes plus one, or zero while this is the only lane of its
	// queue.
	tenantIndex int
}

// push inserts m, or moves it forward if its first job is now earlier.
func (q *fairQueue) push(m *groupLink, first window.Job) {
	if m.lane == nil {
		x := m.group.tenant()
		if m.lane = q.findLane(x); m.lane == nil {
			m.lane = q.addLane(x)
		}
	}
	m.lane.groups.push(m, first)
}

func (q *fairQueue) findLane(x *tenant) *tenantLane {
	if q.byTenant != nil {
		return q.byTenant[x]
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
	p := &tenantLane{owner: q, tenant: x}
	if len(q.lanes) == 1 {
		q.lanes[0].addToTenant()
	}
	minheap.Put(&q.lanes, p, laneBefore)
	if len(q.lanes) > 1 {
		p.addToTenant()
	}
	if q.byTenant != nil {
		q.byTenant[x] = p
	} else if len(q.lanes) == laneMapThreshold {
		q.byTenant = make(map[*tenant]*tenantLane)
		for _, p := range q.lanes {
			q.byTenant[p.tenant] = p
		}
	}
	return p
}

// removeLane removes an empty lane.
func (q *fairQueue) removeLane(p *tenantLane) {
	minheap.Remove(&q.lanes, p, laneBefore)
	delete(q.byTenant, p.tenant)
	p.removeFromTenant()
	if len(q.lanes) == 1 {
		q.lanes[0].removeFromTenant()
	}
}

func (l *tenantLane) addToTenant() {
	if x := l.tenant; x != nil {
		x.lanes = append(x.lanes, l)
		l.tenantIndex = len(x.lanes)
	}
}

func (l *tenantLane) removeFromTenant() {
	if l.tenantIndex == 0 {
		return
	}
	x, last := l.tenant, len(l.tenant.lanes)-1
	x.lanes[l.tenantIndex-1] = x.lanes[last]
	x.lanes[l.tenantIndex-1].tenantIndex = l.tenantIndex
	x.lanes[last] = nil
	x.lanes = x.lanes[:last]
	l.tenantIndex = 0
}

// first returns the link of the group that is served next, or nil.
func (q *fairQueue) first() *groupLink {
	if len(q.lanes) == 0 {
		return nil
	}
	return q.lanes[0].groups[0]
}

func (q *fairQueue) remove(m *groupLink) {
	p := m.lane
	if p == nil || p.owner != q {
		return
	}
	p.groups.remove(m)
	m.lane = nil
	if len(p.groups) == 0 {
		q.removeLane(p)
	}
}

// drain removes and returns all groups, in no particular order.
func (q *fairQueue) drain() (groups []*readyGroup) {
	for len(q.lanes) > 0 {
		p := q.lanes[len(q.lanes)-1]
		for _, m := range p.groups {
			m.Position, m.lane = minheap.Position{}, nil
			groups = append(groups, m.group)
		}
		p.groups = nil
		q.removeLane(p)
	}
	return groups
}

// hasGroupBefore reports whether another group in the queue strictly precedes g. In a tie neither
// does, or each would wait for the other.
func (q *fairQueue) hasGroupBefore(g *readyGroup) bool {
	m := q.first()
	if m == nil || m.group == g {
		return false
	}
	if x, o := m.group.tenant(), g.tenant(); x != o {
		return x.before(o)
	}
	return m.head.Before(g.head())
}

func laneBefore(a, b *tenantLane) bool { return a.tenant.before(b.tenant) }
