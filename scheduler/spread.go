package scheduler

import "github.com/orrery-io/orrery/internal/model"

// Jobs that are spread over a label go where the fewest of them are. The agents of their pool
// stand in zones, one for each value of the label, and in the pool's own line each zone has one
// place, which is that of its first agent. So neither a job nor the end of one costs a look at
// more than that line.

// spreadZones are those of a pool.
type spreadZones struct {
	pool         *agentClass
	labelName    string
	byLabelValue map[string]*spreadZone // by the value; "" is for agents without the label
	// refCount counts the groups and attempts that are spread over them; the pool stays for these.
	refCount int
}

// spreadZone is the agents of a pool with the same value of a label.
type spreadZone struct {
	zoneSet *spreadZones
	// poolEntry is its place in the line of the pool, with the agent that is first in line here.
	poolEntry       agentHeapEntry
	availableAgents agentHeap
	// jobCount are those that the agents have, or are being given, of what the pool is for.
	jobCount int
}

// zoneOf returns the zone of an agent.
func (s *spreadZones) zoneOf(a *agent) *spreadZone {
	value, _ := a.registration.Label(s.labelName)
	z := s.byLabelValue[value]
	if z == nil {
		z = &spreadZone{zoneSet: s}
		z.poolEntry.class, z.poolEntry.spreadZone = s.pool, z
		s.byLabelValue[value] = z
	}
	return z
}

// countJobInAgentZone counts one more job at an agent, and returns its zone; nil when there are none.
func (s *spreadZones) countJobInAgentZone(a *agent) *spreadZone {
	if s == nil {
		return nil
	}
	z := s.zoneOf(a)
	z.addJobs(1)
	return z
}

// addJobs counts n more jobs.
func (z *spreadZone) addJobs(n int) {
	if z == nil {
		return
	}
	z.jobCount += n
	if z.poolEntry.InHeap() {
		z.zoneSet.pool.availableAgents.insertOrFix(&z.poolEntry)
	}
}

// markAvailable puts the place of an agent with credit into line, or where it belongs there.
func (c *agentClass) markAvailable(e *agentHeapEntry) {
	if e.spreadZone != nil {
		e.spreadZone.availableAgents.insertOrFix(e)
		e.spreadZone.updatePoolEntry()
		return
	}
	c.availableAgents.insertOrFix(e)
}

// markUnavailable takes it out.
func (c *agentClass) markUnavailable(e *agentHeapEntry) {
	if e.spreadZone != nil {
		e.spreadZone.availableAgents.remove(e)
		e.spreadZone.updatePoolEntry()
		return
	}
	c.availableAgents.remove(e)
}

// updatePoolEntry has the zone stand in line for its first agent.
func (z *spreadZone) updatePoolEntry() {
	poolHeap := &z.zoneSet.pool.availableAgents
	if first := z.availableAgents.first(); first != nil {
		z.poolEntry.agent = first.agent
		poolHeap.insertOrFix(&z.poolEntry)
	} else {
		poolHeap.remove(&z.poolEntry)
	}
}

// forEachAvailable calls f with the places of all agents that have credit.
func (c *agentClass) forEachAvailable(f func(*agentHeapEntry)) {
	for _, p := range c.availableAgents.entries {
		if p.spreadZone == nil {
			f(p)
			continue
		}
		for _, q := range p.spreadZone.availableAgents.entries {
			f(q)
		}
	}
}

// newSpreadZonesIfSpread returns the zones of a pool, nil when its jobs are not spread.
func newSpreadZonesIfSpread(c *agentClass, p model.Placement) *spreadZones {
	if p.Strategy != model.Spread {
		return nil
	}
	return &spreadZones{pool: c, labelName: p.Argument, byLabelValue: make(map[string]*spreadZone)}
}
