package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// readyGroups holds the pending jobs in groups, and links each group to the classes of agents that
// serve it. It answers which class has both work and credit, and which of its groups comes first.
type readyGroups struct {
	groups map[groupKey]*readyGroup
	// byRequirement indexes the groups by what they need from an agent.
	byRequirement map[agentRequirement][]*readyGroup
	// classes has the classes of agents by signature. Pools belong to placement.
	classes map[string]*agentClass
	// activeClasses may have both work and credit.
	activeClasses []*agentClass
	// refillQueue lists the groups that wait for groupLoader.
	refillQueue []*readyGroup
	// removeAfterFeed lists empty groups that may still receive a job from the feed.
	removeAfterFeed []*readyGroup
	windowUsage     *window.Usage
	budget          groupBudget
	// gates are checked in order before each dispatch.
	gates []gate

	limiters                 *limiters
	placement                poolFinder
	feed                     *feedCursor
	dispatchKick, refillKick chan struct{}
}

// poolFinder is what readyGroups needs from placement, for groups that only some agents may run.
type poolFinder interface {
	requirementFor(g *readyGroup) agentRequirement
	findPool(o agentRequirement) *agentClass
	getOrAddPool(o agentRequirement) *agentClass
	poolCount() int
}

func newReadyGroups(cfg *matcherConfig, lim *limiters, dispatchKick chan struct{}) *readyGroups {
	return &readyGroups{
		groups: make(map[groupKey]*readyGroup), byRequirement: make(map[agentRequirement][]*readyGroup), classes: make(map[string]*agentClass),
		windowUsage: new(window.Usage), budget: newGroupBudget(cfg.maxGroupBytes), gates: []gate{lim},
		limiters: lim, feed: cfg.feed, dispatchKick: dispatchKick, refillKick: newWakeChannel(),
	}
}

// addJob adds a pending job to its group, unless the group is spilled.
func (rg *readyGroups) addJob(row *job.Job) {
	if g := rg.groupOrSpill(groupKeyOf(row)); g != nil {
		rg.enqueue(g, windowJobOf(query.ReadyJobOf(row)))
	}
}

// enqueue adds a job to the window of g, or of the group that has replaced g.
func (rg *readyGroups) enqueue(g *readyGroup, e window.Job) {
	if g = rg.groupOrSpill(g.key); g == nil {
		return
	}
	g.arrivalCount++
	if !g.window.Add(e) && g.refilling {
		g.lateArrivals = append(g.lateArrivals, e)
	}
	g.shrinkIfUnserved()
	rg.activateGroup(g)
}

// removeJob removes a job from its group's window.
func (rg *readyGroups) removeJob(d groupKey, id job.ID) {
	if g := rg.groups[d]; g != nil {
		g.window.Remove(id)
		rg.removeIfUnused(g)
	}
}

// getOrAddGroup returns the group for a key. A new group is complete unless its queue is spilled,
// because all other groups with pending jobs are in memory.
func (rg *readyGroups) getOrAddGroup(k groupKey) *readyGroup {
	if g := rg.groups[k]; g != nil {
		return g
	}
	g := &readyGroup{key: k, window: window.Window{Complete: true}}
	if rg.budget.mayBeSpilled(k) {
		g.window = window.Window{CoveredThrough: window.BeforeFirst}
	}
	rg.addGroup(g)
	return g
}

// addGroupIfServed creates the group for a key if an agent serves it, and returns nil otherwise.
func (rg *readyGroups) addGroupIfServed(k groupKey) *readyGroup {
	if k.constraintKey != "" {
		if rg.budget.mayBeSpilled(k) || !rg.budget.fits(k) {
			return nil
		}
		g := rg.getOrAddGroup(k)
		if !g.hasAgents() {
			rg.removeIfUnused(g)
			return nil
		}
		return g
	}
	if rg.exemptFromBudget(k) && !rg.budget.mayBeSpilled(k) {
		return rg.getOrAddGroup(k)
	}
	return nil
}

func (rg *readyGroups) addGroup(g *readyGroup) {
	rg.groups[g.key] = g
	g.waitLink.group, g.constraints = g, rg.limiters.retainConstraints(g.key)
	if g.constraints != nil && g.constraints.sticky != nil {
		g.constraints.sticky.groups = append(g.constraints.sticky.groups, g)
	}
	if x := g.tenant(); x != nil && x.name != "" {
		if _, fair := rg.limiters.virtualTime[g.key.queue]; !fair {
			rg.enableFairness(g.key.queue)
		}
	}
	g.window.Usage = rg.windowUsage
	rg.indexGroup(g, rg.placement.requirementFor(g))
	g.chargedBytes = g.estimateBytes()
	rg.budget.charge(g.budgetAccount(), g.chargedBytes)
}

// indexGroup links a group to the classes or the pool that meet a requirement.
func (rg *readyGroups) indexGroup(g *readyGroup, o agentRequirement) {
	g.requirement, g.requirementIndex = o, len(rg.byRequirement[o])
	rg.byRequirement[o] = append(rg.byRequirement[o], g)
	if o.needsPool() {
		if c := rg.placement.findPool(o); c == nil {
			rg.placement.getOrAddPool(o) // which links it
		} else if c.agentCount > 0 {
			rg.link(g, c)
		}
		return
	}
	for _, c := range rg.classes {
		if c.serves(g.key) {
			rg.link(g, c)
		}
	}
}

// unindexGroup reverses indexGroup for a group whose links are already removed.
func (rg *readyGroups) unindexGroup(g *readyGroup) {
	o := g.requirement
	list := rg.byRequirement[o]
	last := len(list) - 1
	list[g.requirementIndex], list[last].requirementIndex = list[last], g.requirementIndex
	list[last] = nil
	if rg.byRequirement[o] = list[:last]; last == 0 {
		delete(rg.byRequirement, o)
	}
}

func (rg *readyGroups) link(g *readyGroup, c *agentClass) {
	g.links = append(g.links, &groupLink{class: c, group: g})
	rg.activateGroup(g)
}

// removeIfUnused removes an empty group, so that ever new types or keys cannot fill the memory. A
// group without constraints stays while an agent serves it.
func (rg *readyGroups) removeIfUnused(g *readyGroup) {
	served := len(g.links) > 0
	if served && g.key.constraintKey == "" || g.window.Len() > 0 || g.refilling || g.unassignedProposals > 0 || rg.groups[g.key] != g {
		return
	}
	if !g.window.Complete {
		if g.isBlocked() {
			rg.budget.possiblyEmptyGroups[g] = struct{}{}
			kick(rg.budget.kick)
		}
		return
	}
	if served {
		if g.waitForIndex > rg.feed.index {
			rg.removeAfterFeed = append(rg.removeAfterFeed, g)
			return
		}
	}
	rg.removeGroup(g)
}

// retryDeferredRemovals retries the removals that were waiting for the feed.
func (rg *readyGroups) retryDeferredRemovals() {
	groups := rg.removeAfterFeed
	rg.removeAfterFeed = nil
	for _, g := range groups {
		rg.removeIfUnused(g)
	}
}

// removeGroup deletes a group whose window is empty.
func (rg *readyGroups) removeGroup(g *readyGroup) {
	for _, m := range g.links {
		m.class.removeLink(m)
	}
	g.links = nil
	delete(rg.groups, g.key)
	delete(rg.budget.possiblyEmptyGroups, g)
	rg.budget.charge(g.budgetAccount(), -g.chargedBytes)
	if rg.placement.poolCount() >= maxIdlePools {
		kick(rg.budget.kick) // its pool may be idle now
	}
	rg.unindexGroup(g)
	if g.blockedBy != nil {
		g.blockedBy.waiters.remove(&g.waitLink)
	}
	if g.constraints != nil {
		if x := g.constraints.sticky; x != nil {
			x.groups = slices.DeleteFunc(x.groups, func(o *readyGroup) bool { return o == g })
		}
		rg.limiters.unrefConstraints(g.constraints)
	}
}

// getOrAddClass returns the class of the agents with the same queues and types as a.
func (rg *readyGroups) getOrAddClass(a *job.Agent) *agentClass {
	sig := classSignature(a)
	if c := rg.classes[sig]; c != nil {
		return c
	}
	c := &agentClass{signature: sig, queues: make(map[job.Key]struct{}), types: make(map[string]struct{})}
	for _, q := range a.Queues {
		c.queues[job.KeyOf(a.Namespace, q)] = struct{}{}
	}
	for _, x := range a.Capabilities {
		c.types[x.Type] = struct{}{}
	}
	rg.classes[sig] = c
	if rg.budget.unservedSpilled {
		for q := range c.queues {
			rg.budget.markQueueSpilled(q) // the scan loads the groups that now have an agent
		}
	}
	rg.forEachGroup(c, func(g *readyGroup) { rg.link(g, c) })
	return c
}

// addClassMember counts an agent that joins a class or pool.
func (rg *readyGroups) addClassMember(c *agentClass) {
	switch c.agentCount++; {
	case c.agentCount > 1:
	case c.poolRequirement != nil:
		rg.forEachGroup(c, func(g *readyGroup) { rg.link(g, c) })
	default:
		rg.forEachGroup(c, rg.activateGroup)
	}
}

// removeClassMember counts an agent that leaves, and unlinks the class if it was the last.
func (rg *readyGroups) removeClassMember(c *agentClass) {
	if c.agentCount--; c.agentCount > 0 {
		return
	}
	if c.poolRequirement == nil {
		delete(rg.classes, c.signature)
	}
	rg.forEachGroup(c, func(g *readyGroup) {
		i := slices.IndexFunc(g.links, func(m *groupLink) bool { return m.class == c })
		c.removeLink(g.links[i])
		g.links = slices.Delete(g.links, i, i+1)
		g.shrinkIfUnserved()
		rg.removeIfUnused(g)
	})
}

// forEachGroup calls f for each group that a class serves. f may add and remove groups.
func (rg *readyGroups) forEachGroup(c *agentClass, f func(*readyGroup)) {
	if c.poolRequirement != nil {
		for _, g := range slices.Clone(rg.byRequirement[*c.poolRequirement]) {
			f(g)
		}
		return
	}
	for q := range c.queues {
		for typ := range c.types {
			for _, g := range slices.Clone(rg.byRequirement[agentRequirement{queue: q, typ: typ}]) {
				f(g)
			}
		}
	}
}

// activateGroup offers a group's first job to its classes, and requests a refill if necessary. It is
// called whenever the group gains a job or an agent, or is unblocked.
func (rg *readyGroups) activateGroup(g *readyGroup) {
	if len(g.links) == 0 {
		return
	}
	admitted := rg.passesGates(g)
	if g.window.NeedsRefill() {
		rg.requestRefill(g)
	}
	first, ok := g.window.Head()
	if !ok || !admitted {
		return
	}
	_, fair := rg.limiters.virtualTime[g.key.queue]
	for _, m := range g.links {
		if fair {
			m.class.addToFairQueue(m, first)
		} else {
			m.class.readyLinks.push(m, first)
		}
		rg.wakeClass(m.class)
	}
}

// wakeClass queues a class for matching if it has both work and credit.
func (rg *readyGroups) wakeClass(c *agentClass) {
	if c.active || len(c.readyLinks) == 0 || len(c.availableAgents.entries) == 0 {
		return
	}
	c.active = true
	rg.activeClasses = append(rg.activeClasses, c)
	kick(rg.dispatchKick)
}

// enableFairness switches a queue to fair queuing between its tenants.
func (rg *readyGroups) enableFairness(queue job.Key) {
	rg.limiters.virtualTime[queue] = 0
	for _, g := range rg.groups {
		if g.key.queue != queue {
			continue
		}
		for _, m := range g.links {
			m.class.removeLink(m)
		}
		if g.constraints == nil {
			g.constraints = rg.limiters.retainConstraints(g.key)
		}
		rg.activateGroup(g)
	}
}

// nextGroup returns the class's group with the earliest job that passes the gates, or nil.
func (rg *readyGroups) nextGroup(c *agentClass) *readyGroup {
	for len(c.readyLinks) > 0 {
		m := c.readyLinks[0]
		g := m.group
		if m.fairQueue != nil {
			g = rg.nextFairGroup(m.fairQueue)
		} else if _, ok := g.window.Head(); !ok || !rg.passesGates(g) {
			g = nil
		}
		if g == nil {
			c.readyLinks.remove(m)
			continue
		}
		first, _ := g.window.Head()
		if first == m.head {
			return g
		}
		c.readyLinks.setHead(m, first)
	}
	return nil
}

// nextFairGroup returns the group of the next tenant that passes the gates, or nil.
func (rg *readyGroups) nextFairGroup(r *fairQueue) *readyGroup {
	for m := r.first(); m != nil; m = r.first() {
		first, ok := m.group.window.Head()
		switch {
		case !ok || !rg.passesGates(m.group):
			r.remove(m)
		case first != m.head:
			m.lane.groups.setHead(m, first)
		default:
			return m.group
		}
	}
	return nil
}
