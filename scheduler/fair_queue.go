package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// tenant is those jobs of a queue that share a fairness key. Those without one are a tenant,
// too.
type tenant struct {
	queue  job.Key
	name   string // the fairness key
	weight int
	// inflight counts its jobs that agents have, or are being given; turns those that it has
	// had, divided by its weight, where one that comes anew begins with the others.
	inflight    int
	virtualTime float64
	lanes       []*tenantLane
	refs        int
}

// before reports whether x has its turn before o: the one of which less runs for its weight,
// and then the one that has had fewer turns. Nil is before all.
func (x *tenant) before(o *tenant) bool {
	if x == nil || o == nil {
		return x == nil && o != nil
	}
	if a, b := x.inflight*o.weight, o.inflight*x.weight; a != b {
		return a < b
	}
	return x.virtualTime < o.virtualTime
}

// reorder puts the tenant where it belongs since one of these has changed.
func (x *tenant) reorder() {
	for _, p := range x.lanes {
		p.owner.fix(p)
	}
}

// fairQueue is groups with work in the order in which their tenants have turns. Of one tenant the
// group comes first that has the first job. The zero rota is empty.
type fairQueue struct {
	lanes    []*tenantLane
	byTenant map[*tenant]*tenantLane // once there are many
}

// laneMapThreshold is from when on a rota finds the places of its tenants by a map.
const laneMapThreshold = 16

// tenantLane is that of a tenant in a rota.
type tenantLane struct {
	owner       *fairQueue
	tenant      *tenant // nil for groups of queues without fairness keys
	groups      groupHeap
	heapIndex   int // in rota.places
	tenantIndex int // in tenant.places plus one; 0 while it is alone in its rota
}

// push puts m into the rota, or forward in it when its first job comes earlier than it did.
func (r *fairQueue) push(m *groupLink, first window.Job) {
	if m.lane == nil {
		x := m.group.tenant()
		if m.lane = r.find(x); m.lane == nil {
			m.lane = r.addLane(x)
		}
	}
	m.lane.groups.push(m, first)
}

func (r *fairQueue) find(x *tenant) *tenantLane {
	if r.byTenant != nil {
		return r.byTenant[x]
	}
	for _, p := range r.lanes {
		if p.tenant == x {
			return p
		}
	}
	return nil
}

// addLane gives a tenant its place. Tenants only know of places where there are others, so that
// one that waits for many keys of its own costs nothing when it has moved.
func (r *fairQueue) addLane(x *tenant) *tenantLane {
	p := &tenantLane{owner: r, tenant: x, heapIndex: len(r.lanes)}
	r.lanes = append(r.lanes, p)
	if len(r.lanes) == 2 {
		r.lanes[0].register()
	}
	if len(r.lanes) > 1 {
		p.register()
	}
	if r.byTenant != nil {
		r.byTenant[x] = p
	} else if len(r.lanes) == laneMapThreshold {
		r.byTenant = make(map[*tenant]*tenantLane)
		for _, p := range r.lanes {
			r.byTenant[p.tenant] = p
		}
	}
	r.up(p.heapIndex)
	return p
}

// removeLane takes out the place of a tenant.
func (r *fairQueue) removeLane(p *tenantLane) {
	last := len(r.lanes) - 1
	moved := r.lanes[last]
	r.lanes[last] = nil
	r.lanes = r.lanes[:last]
	if p != moved {
		r.lanes[p.heapIndex], moved.heapIndex = moved, p.heapIndex
		r.fix(moved)
	}
	delete(r.byTenant, p.tenant)
	p.unregister()
	if last == 1 {
		r.lanes[0].unregister()
	}
}

func (p *tenantLane) register() {
	if x := p.tenant; x != nil {
		x.lanes = append(x.lanes, p)
		p.tenantIndex = len(x.lanes)
	}
}

func (p *tenantLane) unregister() {
	if p.tenantIndex == 0 {
		return
	}
	x, last := p.tenant, len(p.tenant.lanes)-1
	x.lanes[p.tenantIndex-1] = x.lanes[last]
	x.lanes[p.tenantIndex-1].tenantIndex = p.tenantIndex
	x.lanes[last] = nil
	x.lanes = x.lanes[:last]
	p.tenantIndex = 0
}

// first returns the group whose turn it is, nil when there is none.
func (r *fairQueue) first() *groupLink {
	if len(r.lanes) == 0 {
		return nil
	}
	return r.lanes[0].groups[0]
}

func (r *fairQueue) remove(m *groupLink) {
	p := m.lane
	if p == nil || p.owner != r {
		return
	}
	p.groups.remove(m)
	m.lane = nil
	if len(p.groups) == 0 {
		r.removeLane(p)
	}
}

// drain takes out all groups, in no order.
func (r *fairQueue) drain() (groups []*readyGroup) {
	for len(r.lanes) > 0 {
		p := r.lanes[len(r.lanes)-1]
		for _, m := range p.groups {
			m.heapIndex, m.lane = 0, nil
			groups = append(groups, m.group)
		}
		p.groups = nil
		r.removeLane(p)
	}
	return groups
}

// hasEarlier reports whether another group than g is in the rota that comes before it. Of two that
// are as far as each other neither does: each would wait for the other.
func (r *fairQueue) hasEarlier(g *readyGroup) bool {
	m := r.first()
	if m == nil || m.group == g {
		return false
	}
	if x, o := m.group.tenant(), g.tenant(); x != o {
		return x.before(o)
	}
	return m.head.Before(g.head())
}

func (r *fairQueue) fix(p *tenantLane) {
	r.up(p.heapIndex)
	r.down(p.heapIndex)
}

func (r *fairQueue) up(i int) {
	p := r.lanes[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !p.tenant.before(r.lanes[parent].tenant) {
			break
		}
		r.lanes[i] = r.lanes[parent]
		r.lanes[i].heapIndex = i
		i = parent
	}
	r.lanes[i], p.heapIndex = p, i
}

func (r *fairQueue) down(i int) {
	p := r.lanes[i]
	for {
		child := 2*i + 1
		if child >= len(r.lanes) {
			break
		}
		if o := child + 1; o < len(r.lanes) && r.lanes[o].tenant.before(r.lanes[child].tenant) {
			child = o
		}
		if !r.lanes[child].tenant.before(p.tenant) {
			break
		}
		r.lanes[i] = r.lanes[child]
		r.lanes[i].heapIndex = i
		i = child
	}
	r.lanes[i], p.heapIndex = p, i
}
