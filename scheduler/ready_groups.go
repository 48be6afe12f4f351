package scheduler

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// readyGroups holds the pending jobs in groups. It links each group to the agent classes that can
// run its jobs. It tracks which classes have both pending jobs and the capacity (credit) to receive
// them. For each class and queue, it also tracks which group is served first.
type readyGroups struct {
	groups map[groupKey]*readyGroup
	// byRequirement indexes the groups by their agent requirement.
	byRequirement map[agentRequirement][]*readyGroup
	// groupsByPin counts the groups of each pinned version, including "".
	groupsByPin map[string]int
	// classesByKey holds the agent classes, keyed by classKey. It excludes the classes
	// that are pools, which the placement component stores.
	classesByKey map[string]*agentClass
	classKeys    classKeyCache
	// classesToMatch lists the agent classes for which a dispatch may be possible: they may have
	// both pending jobs and an agent with credit.
	classesToMatch []*agentClass
	// refillQueue lists the groups that are waiting for groupLoader to load more of their jobs.
	refillQueue []*readyGroup
	// deferredRemovals lists empty groups that cannot be removed yet, because the event feed may
	// still report a job for them.
	deferredRemovals []*readyGroup
	windowUsage      *window.SharedUsage
	memoryBudget     groupMemoryBudget

	gates                        *dispatchGates
	limiters                     *limiters
	placement                    *placement
	feedCursor                   *feedCursor
	dispatchWakeup, refillWakeup chan struct{}
}

func newReadyGroups(cfg *matcherConfig, lim *limiters, dispatchWakeup chan struct{}) *readyGroups {
	return &readyGroups{
		groups:         make(map[groupKey]*readyGroup),
		byRequirement:  make(map[agentRequirement][]*readyGroup),
		classesByKey:   make(map[string]*agentClass),
		groupsByPin:    make(map[string]int),
		windowUsage:    new(window.SharedUsage),
		memoryBudget:   newGroupBudget(cfg.maxGroupBytes),
		limiters:       lim,
		feedCursor:     cfg.feedCursor,
		dispatchWakeup: dispatchWakeup,
		refillWakeup:   newWakeChannel(),
	}
}

// addJob adds a pending job to its group. If the group is spilled (evicted from memory), addJob
// skips the job. The job will be read from the database when the group is reloaded.
func (rg *readyGroups) addJob(row *model.Job) {
	if g := rg.getGroupOrMarkSpilled(groupKeyOf(row)); g != nil {
		rg.addToWindow(g, windowJobOf(query.ReadyJobOf(row)))
	}
}

// addToWindow adds a job to the window of g. If g has been removed in the meantime, the job goes to
// the current group with the same key.
func (rg *readyGroups) addToWindow(g *readyGroup, j window.Job) {
	g = rg.getGroupOrMarkSpilled(g.key)
	if g == nil {
		return
	}

	g.arrivalCount++
	added := g.jobWindow.Add(j)
	if !added && g.refilling {
		// The database read that is in progress may have started too early to find this job.
		g.arrivedDuringRefill = append(g.arrivedDuringRefill, j)
	}

	g.clearLargeWindowIfUnserved()
	rg.offerGroupToClasses(g)
}

// removeJob removes a job from its group's window.
func (rg *readyGroups) removeJob(k groupKey, id job.ID) {
	if g := rg.groups[k]; g != nil {
		g.jobWindow.Remove(id)
		if g.needsResources() {
			rg.limiters.resources.markStale() // the job may hold units
		}
		rg.removeIfUnused(g)
	}
}

// getOrAddGroup returns the group for a key, creating the group if needed.
//
// A new group normally has no jobs in the database, because groups with pending jobs stay in
// memory. The exception is a group that was spilled (evicted) earlier. If that is possible for this
// key, getOrAddGroup marks the new group's window as incomplete, so that its jobs are loaded from
// the database.
func (rg *readyGroups) getOrAddGroup(k groupKey) *readyGroup {
	if g := rg.groups[k]; g != nil {
		return g
	}

	g := &readyGroup{key: k, jobWindow: window.Window{HoldsAllJobs: true}}
	if rg.memoryBudget.mayBeSpilled(k) {
		g.jobWindow = window.Window{CoveredThrough: window.BeforeFirst}
	}
	rg.addGroup(g)
	return g
}

// addGroupIfServed creates and returns the group for a key. It returns nil instead in these cases:
//
//   - No agent serves the group.
//   - The group may have been spilled (evicted from memory) earlier.
//   - The group does not fit in the memory budget.
func (rg *readyGroups) addGroupIfServed(k groupKey) *readyGroup {
	if rg.memoryBudget.mayBeSpilled(k) {
		return nil
	}

	if k.constraintKey == "" {
		if !rg.exemptFromBudget(k) { // without constraints, a group is exempt exactly if an agent serves it
			return nil
		}
		return rg.getOrAddGroup(k)
	}

	// With constraints, the group may need a pool, so its agents are known only once it has been created.
	if !rg.memoryBudget.hasRoomForGroup(k) {
		return nil
	}
	g := rg.getOrAddGroup(k)
	if !g.hasAgents() {
		rg.removeIfUnused(g)
		return nil
	}
	return g
}

func (rg *readyGroups) addGroup(g *readyGroup) {
	rg.groups[g.key] = g
	g.blockerWaitLink.group = g
	g.constraints = rg.limiters.retainConstraints(g.key)
	if g.constraints != nil && g.constraints.stickyKey != nil {
		g.constraints.stickyKey.groups = append(g.constraints.stickyKey.groups, g)
	}

	if t := g.tenant(); t != nil && t.fairnessKey != "" && !rg.limiters.fairQueues[g.key.queue] {
		rg.enableFairness(g.key.queue)
	}

	g.jobWindow.Usage = rg.windowUsage
	rg.indexAndLinkGroup(g, rg.placement.requirementFor(g))
	g.chargedBytes = g.estimateBytes()
	rg.memoryBudget.charge(g.budgetAccount(), g.chargedBytes)
}

// indexAndLinkGroup adds group g to byRequirement under the agent requirement r. It then links g to
// the agents that can run its jobs. If r needs a pool, g is linked to that pool. Otherwise g is
// linked to each agent class that serves it.
func (rg *readyGroups) indexAndLinkGroup(g *readyGroup, r agentRequirement) {
	g.agentRequirement = r
	g.indexInRequirementList = len(rg.byRequirement[r])
	rg.byRequirement[r] = append(rg.byRequirement[r], g)
	rg.groupsByPin[r.pinnedVersion]++

	if r.needsPool() {
		if c := rg.placement.pools[r]; c == nil {
			rg.placement.getOrAddPool(r) // the group is linked once the new pool has members
		} else if c.enabledAgentCount > 0 {
			rg.linkGroupToClass(g, c)
		}
		return
	}

	for _, c := range rg.classesByKey {
		if c.serves(r) {
			rg.linkGroupToClass(g, c)
		}
	}
}

// unindexGroup removes g from byRequirement. The caller must already have removed the group's links
// to agent classes.
func (rg *readyGroups) unindexGroup(g *readyGroup) {
	r := g.agentRequirement
	groups := rg.byRequirement[r]
	last := len(groups) - 1
	// The list is unordered, so the last group can fill the gap.
	moved := groups[last]
	moved.indexInRequirementList = g.indexInRequirementList
	groups[g.indexInRequirementList] = moved
	groups[last] = nil
	rg.byRequirement[r] = groups[:last]
	if last == 0 {
		delete(rg.byRequirement, r)
	}

	rg.groupsByPin[r.pinnedVersion]--
	if rg.groupsByPin[r.pinnedVersion] == 0 {
		delete(rg.groupsByPin, r.pinnedVersion)
	}
}

func (rg *readyGroups) linkGroupToClass(g *readyGroup, c *agentClass) {
	g.classLinks = append(g.classLinks, &groupClassLink{class: c, group: g})
	rg.offerGroupToClasses(g)
}

// removeIfUnused removes a group that has no jobs, so that a stream of new job types or keys cannot
// exhaust memory. As an exception, it keeps an empty group that has no constraints, as long as an
// agent serves the group by name. A type pattern does not count, because it can match any number of types.
func (rg *readyGroups) removeIfUnused(g *readyGroup) {
	served := g.hasAgents()
	if g.key.constraintKey == "" && g.isServedByName() {
		return
	}
	if g.jobWindow.Len() > 0 || g.expectsJobs() || rg.groups[g.key] != g {
		return
	}

	// The window is empty, but the database may have more jobs. A refill would find out. Most blocked groups
	// get no refill, so have spillLoop check those instead.
	if !g.jobWindow.HoldsAllJobs {
		if g.isBlocked() {
			rg.memoryBudget.possiblyEmptyGroups[g] = struct{}{}
			chanutil.Notify(rg.memoryBudget.spillWakeup)
		}
		return
	}

	// Removing the group would discard awaitedFeedIndex, and a new job could then overtake one that the event feed
	// has yet to report.
	if served && g.awaitedFeedIndex > rg.feedCursor.logIndex {
		rg.deferredRemovals = append(rg.deferredRemovals, g)
		return
	}
	rg.removeGroup(g)
}

// retryDeferredRemovals tries again to remove empty groups. Their removal was postponed because the
// event feed could still report a job for them.
func (rg *readyGroups) retryDeferredRemovals() {
	groups := rg.deferredRemovals
	rg.deferredRemovals = nil
	for _, g := range groups {
		rg.removeIfUnused(g)
	}
}

// removeGroup deletes a group whose window is empty.
func (rg *readyGroups) removeGroup(g *readyGroup) {
	g.removeReadyLinks()
	g.classLinks = nil
	delete(rg.groups, g.key)
	delete(rg.memoryBudget.possiblyEmptyGroups, g)
	rg.memoryBudget.charge(g.budgetAccount(), -g.chargedBytes)

	if len(rg.placement.pools) >= maxIdlePools {
		chanutil.Notify(rg.memoryBudget.spillWakeup) // the group's pool may be idle now, so wake the loop that closes idle pools
	}

	rg.unindexGroup(g)
	rg.limiters.stopWaiting(g)
	if g.constraints != nil {
		if k := g.constraints.stickyKey; k != nil {
			k.groups = sliceutil.Remove(k.groups, g)
		}
		rg.limiters.unrefConstraints(g.constraints)
	}
}

// getOrAddClass returns the class for agent a's queues and job types, without the withheld types. It
// creates the class if needed.
func (rg *readyGroups) getOrAddClass(a *model.Agent, withheld []string) *agentClass {
	key := rg.classKeys.keyOf(a) + "\n\n" + strings.Join(withheld, " ")
	if class := rg.classesByKey[key]; class != nil {
		return class
	}

	class := &agentClass{
		classKey:       key,
		servedQueues:   make(map[model.Key]struct{}),
		servedHandlers: make(map[handlerKey]struct{}),
	}
	for _, q := range a.Queues {
		class.servedQueues[model.KeyOf(a.Namespace, q)] = struct{}{}
	}
	for _, k := range handlerKeysOf(a) {
		if !slices.Contains(withheld, k.jobType) {
			class.servedHandlers[k] = struct{}{}
		}
	}
	if hasTypePatterns(a) {
		class.declaredTypes = declaredTypesOf(a)
	}

	rg.classesByKey[key] = class
	// Groups that no agent served were evicted earlier. Rescan the queues, because the new class may serve them.
	if rg.memoryBudget.unservedGroupsSpilled {
		for q := range class.servedQueues {
			rg.memoryBudget.markQueueSpilled(q)
		}
	}
	rg.forEachGroupOfClass(class, func(g *readyGroup) { rg.linkGroupToClass(g, class) })
	return class
}

// addClassMember records that an agent has joined a class or pool. If the agent is the first
// member, the groups that the class serves become available for matching.
func (rg *readyGroups) addClassMember(c *agentClass) {
	c.enabledAgentCount++
	if c.needsResources() {
		rg.limiters.resources.markStale()
	}
	switch {
	case c.enabledAgentCount > 1: // the first member has done the work
	case c.poolRequirement != nil:
		rg.forEachGroupOfClass(c, func(g *readyGroup) { rg.linkGroupToClass(g, c) })
	default: // getOrAddClass has already linked the groups of an ordinary class
		rg.forEachGroupOfClass(c, rg.offerGroupToClasses)
	}
}

// removeClassMember records that an agent has left a class or pool. If the agent was the last
// member, the class is unlinked from its groups.
func (rg *readyGroups) removeClassMember(c *agentClass) {
	c.enabledAgentCount--
	if c.needsResources() {
		rg.limiters.resources.markStale()
	}
	if c.enabledAgentCount > 0 {
		return
	}

	if c.poolRequirement == nil {
		delete(rg.classesByKey, c.classKey)
	}
	rg.forEachGroupOfClass(c, func(g *readyGroup) {
		i := slices.IndexFunc(g.classLinks, func(l *groupClassLink) bool { return l.class == c })
		c.removeReadyLink(g.classLinks[i])
		g.classLinks = slices.Delete(g.classLinks, i, i+1)
		if !g.hasAgents() {
			rg.limiters.stopWaiting(g)
		}
		g.clearLargeWindowIfUnserved()
		rg.removeIfUnused(g)
	})
}

// forEachGroupOfClass calls f for each group that a class serves. f may add and remove groups.
func (rg *readyGroups) forEachGroupOfClass(c *agentClass, f func(*readyGroup)) {
	if c.poolRequirement != nil {
		for _, g := range slices.Clone(rg.byRequirement[*c.poolRequirement]) {
			f(g)
		}
		return
	}

	// Type patterns cannot be looked up in the index, so test every requirement.
	if c.declaredTypes != nil {
		var served []*readyGroup
		for r, groups := range rg.byRequirement {
			if !r.needsPool() && c.serves(r) {
				served = append(served, groups...)
			}
		}
		for _, g := range served {
			f(g)
		}
		return
	}

	for q := range c.servedQueues {
		for k := range c.servedHandlers {
			requirement := agentRequirement{queue: q, jobType: k.jobType, pinnedVersion: k.pinnedVersion}
			for _, g := range slices.Clone(rg.byRequirement[requirement]) {
				f(g)
			}
		}
	}
}

// offerGroupToClasses makes a group's first job available for dispatch to each agent class that
// serves the group. If the group has too few jobs in memory, it also requests more from the
// database. Call it whenever the group gains a job, gains an agent or is unblocked.
func (rg *readyGroups) offerGroupToClasses(g *readyGroup) {
	if len(g.classLinks) == 0 {
		return
	}

	if g.needsResources() {
		rg.limiters.resources.noteOffer(g)
	}
	admitted := rg.passGatesOrBlock(g)
	if g.jobWindow.NeedsRefill() {
		rg.requestRefill(g)
	}
	if g.jobWindow.Len() == 0 || !admitted {
		return
	}

	first := g.firstJob()
	fair := rg.limiters.fairQueues[g.key.queue] && g.reservationSeq == 0
	if fair && g.needsResources() {
		rg.limiters.resources.admitTenant(g)
	}
	for _, l := range g.classLinks {
		if fair {
			l.class.addToFairQueue(l, first, rg.limiters.clock.now())
		} else {
			l.class.readyLinksOf(g.key.queue).insertOrPromote(l, first)
		}
		rg.queueClassForMatching(l.class)
	}
}

// queueClassForMatching queues a class for matching if it has both pending jobs and credit. The
// resourceLine matches the pools with resources instead.
func (rg *readyGroups) queueClassForMatching(c *agentClass) {
	if c.queuedForMatching || len(c.availableAgents.entries) == 0 || !c.hasReadyLinks() || c.needsResources() {
		return
	}
	c.queuedForMatching = true
	rg.classesToMatch = append(rg.classesToMatch, c)
	chanutil.Notify(rg.dispatchWakeup)
}

// hasWork reports whether a dispatch may be possible without unblocking a group.
func (rg *readyGroups) hasWork() bool {
	return len(rg.classesToMatch) > 0 || rg.limiters.resources.stale
}

// enableFairness switches a queue to fair queuing between its tenants.
func (rg *readyGroups) enableFairness(queue model.Key) {
	rg.limiters.fairQueues[queue] = true
	for _, g := range rg.groups {
		if g.key.queue != queue {
			continue
		}
		g.removeReadyLinks()
		if g.constraints == nil {
			g.constraints = rg.limiters.retainConstraints(g.key)
		}
		rg.offerGroupToClasses(g)
	}
}

// anyDispatchableGroup returns the next group of one of the class's queues, or nil if no queue has one.
func (rg *readyGroups) anyDispatchableGroup(c *agentClass) *readyGroup {
	for _, q := range c.queues {
		if g := rg.nextDispatchableGroup(q); g != nil {
			return g
		}
	}
	return nil
}

// nextDispatchableGroup returns the group that a class should serve next in one queue, or nil. Among
// the groups that no gate blocks, this is the group with the earliest job.
func (rg *readyGroups) nextDispatchableGroup(q *classQueue) *readyGroup {
	for len(q.readyLinks) > 0 {
		link := q.readyLinks[0]
		g := link.group
		if link.fairQueue != nil {
			g = rg.nextFairGroup(link.fairQueue)
		} else if _, ok := g.jobWindow.Head(); !ok || !rg.passGatesOrBlock(g) {
			g = nil
		}
		if g == nil {
			q.readyLinks.remove(link)
			continue
		}

		// Sort keys are updated lazily. A stale key is only ever too early, so the top link is the right one as
		// soon as its key is current.
		first := g.firstJob()
		if first == link.sortKeyJob {
			return g
		}
		q.readyLinks.setSortKey(link, first)
	}
	return nil
}

// nextFairGroup returns the next group in the fair queue that has a job and is not blocked by a
// gate. It returns nil if there is no such group.
func (rg *readyGroups) nextFairGroup(q *fairQueue) *readyGroup {
	for l := q.nextLink(); l != nil; l = q.nextLink() {
		first, ok := l.group.jobWindow.Head()
		switch {
		case !ok || !rg.passGatesOrBlock(l.group):
			q.remove(l)
		case first != l.sortKeyJob:
			l.lane.groupLinks.setSortKey(l, first)
		default:
			return l.group
		}
	}
	return nil
}
