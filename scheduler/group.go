package scheduler

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// readyGroup is the waiting jobs with the same demand.
type readyGroup struct {
	key    groupKey
	window window.Window
	// constraints is what its jobs share with others, nil for nothing.
	constraints *constraints
	// blockedBy is what a gate has answered; nil while the group may go on. seat is its place
	// among those that wait for the same.
	blockedBy *blocker
	waitLink  groupLink
	// links has one entry for every class that serves the group.
	links []*groupLink
	// requirementIndex is its place in matching.offers, under offer.
	requirementIndex int
	requirement      requirement

	// refilling is set while a refill reads the database; late has what became
	// ready behind the window meanwhile, which the read may have missed.
	refilling    bool
	lateArrivals []window.Job

	// proposing counts the entries being proposed that hold submissions of this
	// group without an agent; barred is the log index up to which the feed must
	// have come before Prepare assigns anything again, so that it never overtakes
	// a submission that the window has yet to hear of.
	proposing    int
	waitForIndex uint64
	skippedBy    *preparation // the newest of those entries

	// bytes is the group's charge to the groupBudget, turns the number of evictions that it has
	// survived, and arrivals the number of jobs that were offered to its window.
	bytes, evictionsSurvived int
	arrivals                 uint64
}

// tenant is the one whose turns the group takes, nil when it has none.
func (g *readyGroup) tenant() *tenant {
	if g.constraints == nil {
		return nil
	}
	return g.constraints.tenant
}

// head is the group's first job, as far as it is known.
func (g *readyGroup) head() window.Job {
	if first, ok := g.window.Head(); ok {
		return first
	}
	if !g.window.Complete {
		return window.Start
	}
	return window.Job{Priority: -1}
}

// requirement is what an agent may offer: to execute jobs of a type from a queue, and to be what they
// require; "" is nothing. Those who do stand in line as placement says.
type requirement struct {
	queue               job.Key
	typ                 string
	requires, placement string
	// agent is the only one that is meant; "" is any.
	agent string
}

// needsPool reports whether the agents for it are a pool.
func (o *requirement) needsPool() bool { return o.requires != "" || o.placement != "" || o.agent != "" }

// groupLink is a group in the eyes of a class: it has a place in the class's heap
// while the group has work and no gate refuses it.
type groupLink struct {
	class *agentClass
	group *readyGroup
	// lane is the place of its tenant, when tenants take turns. rota, of a member without a
	// group, is all of them in a queue.
	lane      *tenantLane
	fairQueue *fairQueue
	// head is the group's head as it was when the place was computed; the real
	// head may be later.
	head window.Job
	// heapIndex is the index in the heap plus one; 0 means not in it.
	heapIndex int
}

// agentClass is all agents that serve the same queues and types. There are few classes
// even when there are many agents.
type agentClass struct {
	signature string
	queues    map[job.Key]struct{}
	types     map[string]struct{}
	// size counts the connected agents; free has those with credit.
	size      int
	available agentHeap
	ready     groupHeap
	// fairQueues stand in work for the queues in which tenants take turns.
	fairQueues map[job.Key]*groupLink
	// pool holds the queue, type and selector of a pool, and is nil for other classes. zones groups
	// the pool's agents by a label for spread placement, or is nil. fact holds for every agent in
	// the pool. nobody is set if the selector is invalid, so that no agent matches.
	pool            *requirement
	zones           *spreadZones
	fact            selector.IndexKey
	invalidSelector bool
	poolMembership
	// active means that the class is in the term's list of those to be matched.
	active bool
}

func (c *agentClass) serves(k groupKey) bool {
	if _, ok := c.queues[k.queue]; !ok {
		return false
	}
	_, ok := c.types[k.typ]
	return ok
}

// classSignature is equal for agents that serve the same. Names hold no spaces.
func classSignature(a *job.Agent) string {
	queues := slices.Clone(a.Queues)
	slices.Sort(queues)
	types := make([]string, 0, len(a.Capabilities))
	for _, c := range a.Capabilities {
		types = append(types, c.Type)
	}
	slices.Sort(types)
	return a.Namespace + "\n" + strings.Join(slices.Compact(queues), " ") + "\n" + strings.Join(slices.Compact(types), " ")
}

// getOrAddClass returns the class of an agent, and creates it if necessary.
func (mt *matching) getOrAddClass(a *job.Agent) *agentClass {
	sig := classSignature(a)
	if c := mt.classes[sig]; c != nil {
		return c
	}
	c := &agentClass{signature: sig, queues: make(map[job.Key]struct{}), types: make(map[string]struct{})}
	for _, q := range a.Queues {
		c.queues[job.KeyOf(a.Namespace, q)] = struct{}{}
	}
	for _, x := range a.Capabilities {
		c.types[x.Type] = struct{}{}
	}
	mt.classes[sig] = c
	if mt.budget.unservedSpilled {
		for q := range c.queues {
			mt.budget.spill(q) // the scan loads the groups that now have an agent
		}
	}
	mt.forEachGroup(c, func(g *readyGroup) { mt.link(g, c) })
	return c
}

// addClassMember counts one more agent in the class.
func (mt *matching) addClassMember(c *agentClass) {
	switch c.size++; {
	case c.size > 1:
	case c.pool != nil:
		mt.forEachGroup(c, func(g *readyGroup) { mt.link(g, c) })
	default:
		mt.forEachGroup(c, mt.activateGroup)
	}
}

// forEachGroup calls f for each group that a class serves.
func (mt *matching) forEachGroup(c *agentClass, f func(*readyGroup)) {
	if c.pool != nil {
		for _, g := range slices.Clone(mt.byRequirement[*c.pool]) {
			f(g)
		}
		return
	}
	for q := range c.queues {
		for typ := range c.types {
			for _, g := range slices.Clone(mt.byRequirement[requirement{queue: q, typ: typ}]) {
				f(g)
			}
		}
	}
}

// removeClassMember counts one agent less, and forgets the class with its last one.
func (mt *matching) removeClassMember(c *agentClass) {
	if c.size--; c.size > 0 {
		return
	}
	if c.pool == nil {
		delete(mt.classes, c.signature)
	}
	mt.forEachGroup(c, func(g *readyGroup) {
		i := slices.IndexFunc(g.links, func(m *groupLink) bool { return m.class == c })
		c.removeLink(g.links[i])
		g.links = slices.Delete(g.links, i, i+1)
		g.shrinkIfUnserved()
		mt.removeIfUnused(g)
	})
}

// getOrAddGroup returns the group of a key, or creates it. A new group is complete unless its queue is
// spilled, because all other groups with pending jobs are in memory.
func (mt *matching) getOrAddGroup(k groupKey) *readyGroup {
	if g := mt.groups[k]; g != nil {
		return g
	}
	g := &readyGroup{key: k, window: window.Window{Complete: true}}
	if mt.budget.mayBeSpilled(k) {
		g.window = window.Window{Through: window.Start}
	}
	mt.addGroup(g)
	return g
}

func (mt *matching) addGroup(g *readyGroup) {
	mt.groups[g.key] = g
	g.waitLink.group, g.constraints = g, mt.limiters.retain(g.key)
	if g.constraints != nil && g.constraints.sticky != nil {
		g.constraints.sticky.groups = append(g.constraints.sticky.groups, g)
	}
	if x := g.tenant(); x != nil && x.name != "" {
		if _, fair := mt.limiters.virtualTime[g.key.queue]; !fair {
			mt.enableFairness(g.key.queue)
		}
	}
	g.window.Usage = mt.windowUsage
	mt.indexGroup(g, mt.requirementFor(g))
	g.bytes = g.estimateBytes()
	mt.budget.charge(g.budgetAccount(), g.bytes)
}

// indexGroup has the agents serve a group that offer something.
func (mt *matching) indexGroup(g *readyGroup, o requirement) {
	g.requirement, g.requirementIndex = o, len(mt.byRequirement[o])
	mt.byRequirement[o] = append(mt.byRequirement[o], g)
	if o.needsPool() {
		if c := mt.pools.all[o]; c == nil {
			mt.limiters.t.getOrAddPool(o) // which links it
		} else if c.size > 0 {
			mt.link(g, c)
		}
		return
	}
	for _, c := range mt.classes {
		if c.serves(g.key) {
			mt.link(g, c)
		}
	}
}

func (mt *matching) link(g *readyGroup, c *agentClass) {
	g.links = append(g.links, &groupLink{class: c, group: g})
	mt.activateGroup(g)
}

// removeIfUnused forgets a group that has nothing waiting and nobody to serve it, so that jobs with ever
// new types do not fill the memory. One with claims is forgotten while it is served, too: each
// job may name keys of its own.
func (mt *matching) removeIfUnused(g *readyGroup) {
	served := len(g.links) > 0
	if served && g.key.claims == "" || g.window.Len() > 0 || g.refilling || g.proposing > 0 || mt.groups[g.key] != g {
		return
	}
	if !g.window.Complete {
		if g.blocked() {
			mt.budget.unverified[g] = struct{}{}
			kick(mt.budget.kick)
		}
		return
	}
	if served {
		if g.waitForIndex > mt.limiters.t.feedIndex {
			mt.removeAfterFeed = append(mt.removeAfterFeed, g)
			return
		}
	}
	mt.removeGroup(g)
}

// removeGroup deletes a group whose window is empty.
func (mt *matching) removeGroup(g *readyGroup) {
	for _, m := range g.links {
		m.class.removeLink(m)
	}
	g.links = nil
	delete(mt.groups, g.key)
	delete(mt.budget.unverified, g)
	mt.budget.charge(g.budgetAccount(), -g.bytes)
	if len(mt.pools.all) >= maxIdlePools {
		kick(mt.budget.kick) // its pool may be idle now
	}
	mt.unindexGroup(g)
	if g.blockedBy != nil {
		g.blockedBy.waiters.remove(&g.waitLink)
	}
	if g.constraints != nil {
		if x := g.constraints.sticky; x != nil {
			x.groups = slices.DeleteFunc(x.groups, func(o *readyGroup) bool { return o == g })
		}
		mt.limiters.unref(g.constraints)
	}
}

// unindexGroup is the reverse of list, for a group that no agent serves any more.
func (mt *matching) unindexGroup(g *readyGroup) {
	o := g.requirement
	list := mt.byRequirement[o]
	last := len(list) - 1
	list[g.requirementIndex], list[last].requirementIndex = list[last], g.requirementIndex
	list[last] = nil
	if mt.byRequirement[o] = list[:last]; last == 0 {
		delete(mt.byRequirement, o)
	}
}

// served reports whether a connected agent serves the group.
func (g *readyGroup) served() bool { return len(g.links) > 0 }

// shrinkIfUnserved gives up a large window that nobody can take anything from. So memory is
// bounded by the groups that are served, however many others there are.
func (g *readyGroup) shrinkIfUnserved() {
	if !g.served() && (g.window.Len() > unservedWindowSize || g.window.Len() > 0 && g.window.OverBudget()) {
		g.window.Clear()
	}
}

// activateGroup shows the group's work to its classes, and asks for more of it when
// the window runs low. It is called whenever a job is added, an agent comes, or
// the group becomes free to run.
func (mt *matching) activateGroup(g *readyGroup) {
	if len(g.links) == 0 {
		return
	}
	admitted := mt.passesGates(g)
	if g.window.NeedsRefill() {
		mt.requestRefill(g)
	}
	first, ok := g.window.Head()
	if !ok || !admitted {
		return
	}
	_, fair := mt.limiters.virtualTime[g.key.queue]
	for _, m := range g.links {
		if fair {
			m.class.addFair(m, first)
		} else {
			m.class.ready.push(m, first)
		}
		mt.wakeClass(m.class)
	}
}

// addFair puts a group among those whose tenants take turns.
func (c *agentClass) addFair(m *groupLink, first window.Job) {
	all := c.fairQueues[m.group.key.queue]
	if all == nil {
		all = &groupLink{class: c, fairQueue: new(fairQueue)}
		if c.fairQueues == nil {
			c.fairQueues = make(map[job.Key]*groupLink)
		}
		c.fairQueues[m.group.key.queue] = all
	}
	all.fairQueue.push(m, first)
	c.ready.push(all, first)
}

// removeLink takes a group out of the class's work.
func (c *agentClass) removeLink(m *groupLink) {
	if m.lane != nil {
		m.lane.owner.remove(m)
	} else {
		c.ready.remove(m)
	}
}

// wakeClass has the dispatch loop look at a class that has both work and credit.
func (mt *matching) wakeClass(c *agentClass) {
	if c.active || len(c.ready) == 0 || len(c.available.entries) == 0 {
		return
	}
	c.active = true
	mt.activeClasses = append(mt.activeClasses, c)
	kick(mt.dispatchKick)
}

// unservedWindowSize is the most jobs that a window holds while no agent serves its group.
const unservedWindowSize = 256
