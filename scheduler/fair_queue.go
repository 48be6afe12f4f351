package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/scheduler/internal/minheap"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// fairQueue orders groups by tenant. Groups of the same tenant are ordered by their first jobs. The
// zero value is an empty queue.
type fairQueue struct {
	lanes []*tenantLane
	// laneByTenant indexes the lanes by tenant. It stays nil until the number of lanes reaches
	// laneMapThreshold.
	laneByTenant map[*tenant]*tenantLane
	// virtualTime is the lowest virtual time of the waiting tenants at the latest dispatch. A
	// tenant that returns to the queue starts no lower. A tenant that is new to the queue also
	// starts no lower than newTenantTime; see unrefTenant.
	virtualTime, newTenantTime float64
}

// laneMapThreshold is the number of lanes at which a fairQueue starts to index them with a map.
const laneMapThreshold = 16

// tenantLane holds one tenant's groups in a fairQueue.
type tenantLane struct {
	minheap.Position // in fairQueue.lanes

	fairQueue *fairQueue
	// tenant is nil for groups that are not ordered by tenant; see readyGroup.tenantAt.
	tenant *tenant
	// offset converts the tenant's usage to its virtual time in this queue.
	offset     float64
	groupLinks groupLinkHeap
	// positionInTenantLanes is the lane's position in tenant.lanes, counting from 1. It is zero if
	// the lane is not in that slice. A fair queue's lane is not added to the slice until the queue
	// has a second lane; see addLane.
	positionInTenantLanes int
}

func (l *tenantLane) virtualTime() float64 { return l.tenant.usage + l.offset }

// push adds a group's link to the lane of tenant t, using the group's first job as the sort key. If
// the link is already queued, push moves it only if the new key sorts earlier than the old key.
func (q *fairQueue) push(link *groupClassLink, t *tenant, first window.Job, now time.Duration) {
	if link.lane == nil {
		link.lane = q.findLane(t)
		if link.lane == nil {
			link.lane = q.addLane(t, now)
		}
	}
	link.lane.groupLinks.insertOrPromote(link, first)
}

// firstTenantLane returns the lane that is served next, or nil if that lane has no tenant.
func (q *fairQueue) firstTenantLane() *tenantLane {
	if len(q.lanes) == 0 || q.lanes[0].tenant == nil {
		return nil
	}
	return q.lanes[0]
}

// fix inserts a lane, or moves it to its correct position.
func (q *fairQueue) fix(l *tenantLane) { minheap.Put(&q.lanes, l, laneBefore) }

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
// This saves work when one tenant is the only user of many pools, because each pool has its own
// fair queue.
func (q *fairQueue) addLane(t *tenant, now time.Duration) *tenantLane {
	lane := &tenantLane{fairQueue: q, tenant: t}
	if t != nil {
		// Adding zero brings a tenant's usage up to date. Do that before computing the offset, so that the
		// time before the tenant arrived does not count.
		if first := q.firstTenantLane(); first != nil {
			first.tenant.addInflight(0, now)
		}
		t.addInflight(0, now)
		lane.offset = t.enter(q)
		t.laneCount++
	}

	if len(q.lanes) == 1 {
		q.lanes[0].addToTenant()
	}
	q.fix(lane)
	if len(q.lanes) > 1 {
		lane.addToTenant()
	}

	if q.laneByTenant != nil {
		q.laneByTenant[t] = lane
	} else if len(q.lanes) == laneMapThreshold {
		q.laneByTenant = make(map[*tenant]*tenantLane)
		for _, lane := range q.lanes {
			q.laneByTenant[lane.tenant] = lane
		}
	}
	return lane
}

// removeLane removes an empty lane.
func (q *fairQueue) removeLane(l *tenantLane) {
	minheap.Remove(&q.lanes, l, laneBefore)
	delete(q.laneByTenant, l.tenant)
	if l.tenant != nil {
		l.tenant.laneCount--
	}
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

	t := l.tenant
	last := len(t.lanes) - 1
	moved := t.lanes[last] // the list is unordered, so the last lane can fill the gap
	moved.positionInTenantLanes = l.positionInTenantLanes
	t.lanes[l.positionInTenantLanes-1] = moved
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

func (q *fairQueue) remove(link *groupClassLink) {
	lane := link.lane
	if lane == nil || lane.fairQueue != q {
		return
	}

	lane.groupLinks.remove(link)
	link.lane = nil
	if len(lane.groupLinks) == 0 {
		q.removeLane(lane)
	}
}

// drain removes and returns all groups, in no particular order.
func (q *fairQueue) drain() (groups []*readyGroup) {
	for len(q.lanes) > 0 {
		lane := q.lanes[len(q.lanes)-1]
		for _, l := range lane.groupLinks {
			l.Position = minheap.Position{}
			l.lane = nil
			groups = append(groups, l.group)
		}
		lane.groupLinks = nil
		q.removeLane(lane)
	}
	return groups
}

// hasGroupBefore reports whether the queue would serve another group before g, whose tenant in this
// queue is t. It returns false for a tie, because two tied groups would otherwise wait for each other.
func (q *fairQueue) hasGroupBefore(g *readyGroup, t *tenant) bool {
	next := q.nextLink()
	if next == nil || next.group == g {
		return false
	}

	if next.lane.tenant != t {
		return next.lane.rank().before(t.rank(t.offsetIn(q)))
	}
	return next.sortKeyJob.Before(g.firstJob())
}

func (l *tenantLane) rank() tenantRank { return l.tenant.rank(l.offset) }

func laneBefore(a, b *tenantLane) bool { return a.rank().before(b.rank()) }
