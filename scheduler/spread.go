package scheduler

import "github.com/orrery-io/orrery/internal/model"

// With spread placement, the agents of a pool are divided into zones, one for each value of a
// label. A job goes to the zone that is running the fewest of the pool's jobs.
//
// The pool's heap has one entry per zone, and the entry represents the zone's best agent. When a
// job starts or finishes, only this entry has to move, rather than an entry for every agent in the
// zone.

// spreadZones holds the zones of a pool that uses spread placement.
type spreadZones struct {
	pool         *agentClass
	labelName    string
	byLabelValue map[string]*spreadZone // "" is the zone of agents without the label
	// refCount counts the dispatchConstraints that use these zones. The pool is not closed while
	// the count is positive.
	refCount int
}

// spreadZone is the set of a pool's agents that have the same value for the spread label.
type spreadZone struct {
	zoneSet *spreadZones
	// poolEntry is the zone's entry in the pool's heap. It refers to the zone's best available
	// agent.
	poolEntry       agentHeapEntry
	availableAgents agentHeap
	// jobCount is the number of the pool's jobs in this zone. It includes jobs that are still being
	// dispatched to the zone's agents.
	jobCount int
}

// zoneOf returns the agent's zone, creating it if needed.
func (s *spreadZones) zoneOf(a *agent) *spreadZone {
	value, _ := a.registration.Label(s.labelName)
	z := s.byLabelValue[value]
	if z == nil {
		z = &spreadZone{zoneSet: s}
		z.poolEntry.class = s.pool
		z.poolEntry.spreadZone = z
		s.byLabelValue[value] = z
	}
	return z
}

// countJobInAgentZone adds one job to the agent's zone and returns the zone. It returns nil if s is
// nil.
func (s *spreadZones) countJobInAgentZone(a *agent) *spreadZone {
	if s == nil {
		return nil
	}
	z := s.zoneOf(a)
	z.addJobs(1)
	return z
}

// addJobs adds n to the zone's job count and repositions the zone. It does nothing if z is nil.
func (z *spreadZone) addJobs(n int) {
	if z == nil {
		return
	}
	z.jobCount += n
	if z.poolEntry.InHeap() {
		z.zoneSet.pool.availableAgents.insertOrFix(&z.poolEntry)
	}
}

// markAvailable records that an agent can accept another job. It adds the agent's entry to the heap
// of available agents, or repositions the entry if it is already there.
func (c *agentClass) markAvailable(e *agentHeapEntry) {
	if e.spreadZone != nil {
		e.spreadZone.availableAgents.insertOrFix(e)
		e.spreadZone.updatePoolEntry()
		return
	}
	c.availableAgents.insertOrFix(e)
}

// markUnavailable removes an agent's entry from the available agents.
func (c *agentClass) markUnavailable(e *agentHeapEntry) {
	if e.spreadZone != nil {
		e.spreadZone.availableAgents.remove(e)
		e.spreadZone.updatePoolEntry()
		return
	}
	c.availableAgents.remove(e)
}

// updatePoolEntry updates the zone's entry in the pool's heap so that it refers to the zone's best
// agent. If the zone has no available agent, the entry is removed.
func (z *spreadZone) updatePoolEntry() {
	poolHeap := &z.zoneSet.pool.availableAgents
	if first := z.availableAgents.first(); first != nil {
		z.poolEntry.agent = first.agent
		poolHeap.insertOrFix(&z.poolEntry)
	} else {
		poolHeap.remove(&z.poolEntry)
	}
}

// forEachAvailable calls f with the entry of each agent that can accept another job.
func (c *agentClass) forEachAvailable(f func(*agentHeapEntry)) {
	for _, entry := range c.availableAgents.entries {
		if entry.spreadZone == nil {
			f(entry)
			continue
		}
		for _, member := range entry.spreadZone.availableAgents.entries {
			f(member)
		}
	}
}

// newSpreadZonesIfSpread returns an empty set of zones for the pool c. It returns nil if the
// placement p does not use the "spread" strategy.
func newSpreadZonesIfSpread(c *agentClass, p model.Placement) *spreadZones {
	if p.Strategy != model.Spread {
		return nil
	}
	return &spreadZones{pool: c, labelName: p.Argument, byLabelValue: make(map[string]*spreadZone)}
}
