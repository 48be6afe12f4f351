package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/selector"
)

// A job may ask for more than a type and a queue: its requirement selects the agents that may
// have it. Those that do, for one queue, type and requirement, are a pool: a class that an agent
// belongs to besides its own. There is one for as long as such jobs wait, so agents and jobs
// without requirements have nothing to do with it.
//
// Which agents a pool takes, and which pools an agent belongs to, is found by facts (see
// selector.Fact): with ten thousand agents, a job for one of them costs a look at that one.

// agentEntry is an agent's place among those of a class that have credit.
type agentEntry struct {
	agent *agent
	class *agentClass
	zone  *spreadZone // nil where jobs are not spread
	// heapIndex is the index in the class's heap plus one; 0 means not in it.
	heapIndex int
}

// pools finds them.
type pools struct {
	all map[requirement]*agentClass
	// byFact has them by a fact that holds for all of their agents; those without any are
	// under the zero fact. agents has the agents by theirs.
	byFact map[selector.IndexKey]map[*agentClass]struct{}
	agents map[selector.IndexKey]map[*agent]struct{}
	// usingGauges are those whose agents change with what heartbeats say.
	usingGauges map[*agentClass]struct{}
	// cache holds the compiled selectors. Pools do not keep them, because one can take over 100 KB.
	// It is also used without the mutex.
	cache selector.Cache
	// waiting has the pools that wait for selectionLoop, by namespace.
	waiting map[string][]*agentClass
	kick    chan struct{}
	// sweepAt is how many pools there must be to look for idle ones.
	sweepAt int
}

func newPools() pools {
	return pools{
		all: make(map[requirement]*agentClass), usingGauges: make(map[*agentClass]struct{}),
		waiting: make(map[string][]*agentClass), kick: make(chan struct{}, 1),
		byFact: make(map[selector.IndexKey]map[*agentClass]struct{}), agents: make(map[selector.IndexKey]map[*agent]struct{}),
	}
}

// requirementOf is what an agent must offer for a group.
func requirementOf(d groupKey) requirement {
	o := requirement{queue: d.queue, typ: d.typ}
	if d.claims != "" {
		c, _ := d.claims.Constraints() // it was made by ConstraintKey
		o.requires = c.Requires
		if p, _ := job.ParsePlacement(c.Placement); placementOrderOf(p) != nil {
			o.placement = c.Placement
		}
	}
	return o
}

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
func (t *term) getOrAddPool(o requirement) *agentClass {
	p := &t.pools
	if c := p.all[o]; c != nil {
		return c
	}
	t.sweepPools()
	c := &agentClass{pool: &o, queues: map[job.Key]struct{}{o.queue: {}}, types: map[string]struct{}{o.typ: {}}}
	way, _ := job.ParsePlacement(o.placement)
	c.available.order, c.zones = placementOrderOf(way), zonesFor(c, way)
	p.all[o] = c
	if c.simple = selector.IsSimple(o.requires); c.simple {
		s, err := p.cache.Parse(o.requires)
		t.openPool(c, s, err)
	} else {
		p.enqueue(c)
	}
	t.chargeMembers(c)
	return c
}

// memberBytes is the estimated memory for one agent in one pool.
const memberBytes = 100

// chargeMembers updates the share of the group budget that a pool's members use. Until its selector
// has been evaluated, a pool is assumed to contain every agent.
func (mt *matching) chargeMembers(c *agentClass) {
	members := len(c.members)
	if c.closed {
		members = 0
	} else if c.queued && !c.evaluated {
		members = len(mt.pools.agents[c.fact])
	}
	mt.budget.charge(c.pool.queue, memberBytes*members-c.charged)
	if c.charged = memberBytes * members; mt.budget.used > mt.budget.limit {
		kick(mt.budget.kick)
	}
}

// openPool indexes a pool whose selector has been parsed, and finds its members.
func (t *term) openPool(c *agentClass, s *selector.Selector, err error) {
	p, o := &t.pools, c.pool
	// A stored selector may exceed limits that were introduced later. Explain reports that.
	c.invalidSelector, c.compiled = err != nil, true
	if s.NeedsGauges() || c.available.order.usesGauges() {
		p.usingGauges[c] = struct{}{}
	}
	some := p.agents[selector.IndexKey{}]
	facts := s.IndexKeys()
	if o.agent != "" {
		facts = []selector.IndexKey{agentIDFact(o.agent)}
	}
	for _, f := range facts {
		if of := p.agents[f]; len(of) <= len(some) {
			c.fact, some = f, of
		}
	}
	addToSet(p.byFact, c.fact, c)
	var members []*agent
	b := budget.WithLimit(inlineSteps)
	for a := range some {
		member, decided := c.matchInline(a, &p.cache, b)
		if !decided {
			c.allPending = true
			p.enqueue(c)
			return
		}
		if member {
			members = append(members, a)
		}
	}
	for _, a := range members {
		t.setMember(a, c, true)
	}
}

// indexAgent keeps an agent by its facts.
func (t *term) indexAgent(a *agent) {
	a.profile = new(a.row)
	a.facts = append(a.facts[:0], selector.IndexKey{})
	selector.EachIndexKey(&a.row, func(f selector.IndexKey) { a.facts = append(a.facts, f) })
	for _, f := range a.facts {
		addToSet(t.pools.agents, f, a)
	}
}

// joinPools makes an agent that has just got its class a member of the pools that it fits.
func (t *term) joinPools(a *agent) {
	t.indexAgent(a)
	b := budget.WithLimit(inlineSteps)
	for _, f := range a.facts {
		for c := range t.pools.byFact[f] {
			c.rejected = c.invalidSelector
			t.updateMembership(a, c, b)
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
func (t *term) setMember(a *agent, c *agentClass, member bool) {
	switch p := c.members[a]; {
	case member && p == nil:
		t.joinPool(a, c)
	case !member && p != nil:
		t.leavePool(a, slices.Index(a.pools, p))
	}
}

func (t *term) joinPool(a *agent, c *agentClass) {
	p := &agentEntry{agent: a, class: c}
	if c.members == nil {
		c.members = make(map[*agent]*agentEntry)
	}
	c.members[a] = p
	t.chargeMembers(c)
	if c.zones != nil {
		p.zone = c.zones.zoneOf(a)
	}
	a.pools = append(a.pools, p)
	if a.classEntry.heapIndex > 0 { // it has credit
		c.markAvailable(p)
	}
	t.addClassMember(c)
}

func (t *term) leavePool(a *agent, i int) {
	p := a.pools[i]
	p.class.markUnavailable(p)
	delete(p.class.members, a)
	t.chargeMembers(p.class)
	a.pools = slices.Delete(a.pools, i, i+1)
	t.removeClassMember(p.class)
}

// leavePools is for an agent that gets no jobs any more.
func (t *term) leavePools(a *agent) {
	for len(a.pools) > 0 {
		t.leavePool(a, len(a.pools)-1)
	}
	for _, f := range a.facts {
		removeFromSet(t.pools.agents, f, a)
	}
	a.facts = nil
}

// gaugesChanged looks again at the pools that depend on what a heartbeat says.
func (t *term) gaugesChanged(a *agent) {
	if a.class == nil || len(t.pools.usingGauges) == 0 {
		return
	}
	b := budget.WithLimit(inlineSteps)
	for c := range t.pools.usingGauges {
		t.updateMembership(a, c, b)
	}
	t.updateCredit(a)
}

// maxIdlePools is how many pools without jobs may stay, so that the next job finds its own.
const maxIdlePools = 64

// sweepPools closes the pools without jobs if there are many, or if sweepAt is negative.
func (mt *matching) sweepPools() {
	p := &mt.pools
	if p.sweepAt >= 0 && len(p.all) < max(maxIdlePools, p.sweepAt) {
		return
	}
	members := make(map[*agent]struct{})
	for o, c := range p.all {
		if len(mt.byRequirement[o]) > 0 || c.zones != nil && c.zones.refs > 0 {
			continue
		}
		c.closed = true
		mt.chargeMembers(c)
		delete(p.all, o)
		delete(p.usingGauges, c)
		removeFromSet(p.byFact, c.fact, c)
		for a := range c.members {
			members[a] = struct{}{}
		}
	}
	for a := range members {
		a.pools = slices.DeleteFunc(a.pools, func(x *agentEntry) bool { return x.class.closed })
	}
	p.sweepAt = 2 * len(p.all)
}
