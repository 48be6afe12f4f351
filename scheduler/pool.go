package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
)

// A pool is the set of agents that meet one requirement: a queue, a type, and a selector or
// placement. It is a class that agents belong to in addition to their own, and exists only while
// such jobs are pending. Pools and agents find each other through facts (selector.IndexKey), so a
// job for one of ten thousand agents examines only that agent.

// agentEntry is an agent's position in the heap of a class or pool.
type agentEntry struct {
	minheap.Position

	agent *agent
	class *agentClass
	zone  *spreadZone // nil where jobs are not spread
}

// requirementOf returns what a group needs from an agent, apart from its sticky key.
func requirementOf(d groupKey) requirement {
	o := requirement{queue: d.queue, typ: d.typ}
	if d.claims != "" {
		c, _ := d.claims.Constraints() // it was made by ConstraintKey
		o.requires = c.Requires
		if p, _ := model.ParsePlacement(c.Placement); placementOrderOf(p) != nil {
			o.placement = c.Placement
		}
	}
	return o
}

// findPool returns the pool for a requirement, or nil.
func (pl *placement) findPool(o requirement) *agentClass { return pl.pools[o] }

func (pl *placement) poolCount() int { return len(pl.pools) }

func addToSet[K, V comparable](to map[K]map[V]struct{}, key K, v V) {
	if to[key] == nil {
		to[key] = make(map[V]struct{})
	}
	to[key][v] = struct{}{}
}

func removeFromSet[K, V comparable](from map[K]map[V]struct{}, key K, v V) {
	if delete(from[key], v); len(from[key]) == 0 {
		delete(from, key)
	}
}

// getOrAddPool returns the pool for an offer. A new pool may be empty until selectionLoop has filled it.
func (pl *placement) getOrAddPool(o requirement) *agentClass {
	if c := pl.pools[o]; c != nil {
		return c
	}
	pl.sweepPools()
	c := &agentClass{pool: &o, queues: map[job.Key]struct{}{o.queue: {}}, types: map[string]struct{}{o.typ: {}}}
	way, _ := model.ParsePlacement(o.placement)
	c.available.order, c.zones = placementOrderOf(way), zonesFor(c, way)
	pl.pools[o] = c
	if c.simple = selector.IsSimple(o.requires); c.simple {
		s, err := pl.cache.Parse(o.requires)
		pl.openPool(c, s, err)
	} else {
		pl.enqueue(c)
	}
	pl.chargeMembers(c)
	return c
}

// memberBytes is the estimated memory for one agent in one pool.
const memberBytes = 100

// chargeMembers updates the share of the group budget that a pool's members use. Until its selector
// has been evaluated, a pool is assumed to contain every agent.
func (pl *placement) chargeMembers(c *agentClass) {
	members := len(c.members)
	if c.closed {
		members = 0
	} else if c.queued && !c.evaluated {
		members = len(pl.agentsByFact[c.fact])
	}
	pl.ready.budget.charge(c.pool.queue, memberBytes*members-c.charged)
	if c.charged = memberBytes * members; pl.ready.budget.used > pl.ready.budget.limit {
		kick(pl.ready.budget.kick)
	}
}

// openPool indexes a pool whose selector has been parsed, and finds its members.
func (pl *placement) openPool(c *agentClass, s *selector.Selector, err error) {
	o := c.pool
	// A stored selector may exceed limits that were introduced later. Explain reports that.
	c.invalidSelector, c.compiled = err != nil, true
	if s.NeedsGauges() || c.available.order.usesGauges() {
		pl.usingGauges[c] = struct{}{}
	}
	some := pl.agentsByFact[selector.IndexKey{}]
	facts := s.IndexKeys()
	if o.agent != "" {
		facts = []selector.IndexKey{agentIDFact(o.agent)}
	}
	for _, f := range facts {
		if of := pl.agentsByFact[f]; len(of) <= len(some) {
			c.fact, some = f, of
		}
	}
	addToSet(pl.byFact, c.fact, c)
	var members []*agent
	b := budget.WithLimit(inlineSteps)
	for a := range some {
		member, decided := c.matchInline(a, &pl.cache, b)
		if !decided {
			c.allPending = true
			pl.enqueue(c)
			return
		}
		if member {
			members = append(members, a)
		}
	}
	for _, a := range members {
		pl.setMember(a, c, true)
	}
}

// indexAgent adds an agent to agentsByFact.
func (pl *placement) indexAgent(a *agent) {
	a.profile = new(a.row)
	a.facts = append(a.facts[:0], selector.IndexKey{})
	selector.EachIndexKey(&a.row, func(f selector.IndexKey) { a.facts = append(a.facts, f) })
	for _, f := range a.facts {
		addToSet(pl.agentsByFact, f, a)
	}
}

// joinPools adds a newly enabled agent to the pools that it matches.
func (pl *placement) joinPools(a *agent) {
	pl.indexAgent(a)
	b := budget.WithLimit(inlineSteps)
	for _, f := range a.facts {
		for c := range pl.byFact[f] {
			c.rejected = c.invalidSelector
			pl.updateMembership(a, c, b)
		}
	}
}

// isCandidate reports whether an agent belongs to a pool, apart from the selector.
func (c *agentClass) isCandidate(a *agent) bool {
	_, queue := a.class.queues[c.pool.queue]
	_, typ := a.class.types[c.pool.typ]
	return queue && typ && !c.invalidSelector && (c.pool.agent == "" || c.pool.agent == a.id)
}

// agentIDFact is the fact that only one agent has.
func agentIDFact(id string) selector.IndexKey { return selector.IndexKey{Field: "id", Value: id} }

// selectorInput is what selectors look at.
func (a *agent) selectorInput() selector.Agent {
	return selector.Agent{Agent: &a.row, Gauges: a.gauges}
}

// setMember adds an agent to a pool or removes it.
func (pl *placement) setMember(a *agent, c *agentClass, member bool) {
	switch p := c.members[a]; {
	case member && p == nil:
		pl.joinPool(a, c)
	case !member && p != nil:
		pl.leavePool(a, slices.Index(a.pools, p))
	}
}

func (pl *placement) joinPool(a *agent, c *agentClass) {
	p := &agentEntry{agent: a, class: c}
	if c.members == nil {
		c.members = make(map[*agent]*agentEntry)
	}
	c.members[a] = p
	pl.chargeMembers(c)
	if c.zones != nil {
		p.zone = c.zones.zoneOf(a)
	}
	a.pools = append(a.pools, p)
	if a.classEntry.InHeap() { // it has credit
		c.markAvailable(p)
	}
	pl.ready.addClassMember(c)
}

func (pl *placement) leavePool(a *agent, i int) {
	p := a.pools[i]
	p.class.markUnavailable(p)
	delete(p.class.members, a)
	pl.chargeMembers(p.class)
	a.pools = slices.Delete(a.pools, i, i+1)
	pl.ready.removeClassMember(p.class)
}

// leavePools removes an agent from all pools and from the index.
func (pl *placement) leavePools(a *agent) {
	for len(a.pools) > 0 {
		pl.leavePool(a, len(a.pools)-1)
	}
	for _, f := range a.facts {
		removeFromSet(pl.agentsByFact, f, a)
	}
	a.facts = nil
}

// gaugesChanged reevaluates the pools that depend on the agent's gauges.
func (pl *placement) gaugesChanged(a *agent) {
	if a.class == nil || len(pl.usingGauges) == 0 {
		return
	}
	b := budget.WithLimit(inlineSteps)
	for c := range pl.usingGauges {
		pl.updateMembership(a, c, b)
	}
	pl.credits.update(a)
}

// maxIdlePools is how many pools without jobs may stay, so that the next job finds its own.
const maxIdlePools = 64

// sweepPools closes the pools without jobs if there are many, or if sweepAt is negative.
func (pl *placement) sweepPools() {
	if pl.sweepAt >= 0 && len(pl.pools) < max(maxIdlePools, pl.sweepAt) {
		return
	}
	members := make(map[*agent]struct{})
	for o, c := range pl.pools {
		if len(pl.ready.byRequirement[o]) > 0 || c.zones != nil && c.zones.refs > 0 {
			continue
		}
		c.closed = true
		pl.chargeMembers(c)
		delete(pl.pools, o)
		delete(pl.usingGauges, c)
		removeFromSet(pl.byFact, c.fact, c)
		for a := range c.members {
			members[a] = struct{}{}
		}
	}
	for a := range members {
		a.pools = slices.DeleteFunc(a.pools, func(x *agentEntry) bool { return x.class.closed })
	}
	pl.sweepAt = 2 * len(pl.pools)
}
