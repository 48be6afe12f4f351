package scheduler

import (
	"cmp"
	"slices"
	"time"
)

// A job with resources counts toward its tenant and its queue with its largest share of its agent. A tenant's jobs
// with resources have a tenant of their own, whose usage is its virtual time in every fair queue, so that the next
// jobs of different pools can be compared.

// addExtraLoad brings the tenant's usage up to date, and then adds to its extraLoad.
func (t *tenant) addExtraLoad(n int64, now time.Duration) {
	t.accrueUsage(now)
	t.extraLoad += n
	t.fixHeapPositions()
}

// maxUsageLag is how outdated a tenant's usage may be when it is compared.
const maxUsageLag = 10 * time.Millisecond

// nextGroupByUsage returns the next group of a pool with resources, or nil. Such jobs tend to be long, so it
// includes the time for which the tenants' attempts have been running.
func (rg *readyGroups) nextGroupByUsage(pool *agentClass, now time.Duration) *readyGroup {
	for {
		g := rg.anyDispatchableGroup(pool)
		if g == nil {
			return nil
		}
		t := g.tenant()
		if t.inflight == 0 || now-t.usageAt < maxUsageLag {
			return g
		}
		t.addInflight(0, now)
	}
}

// compareInQueue orders two groups with resources of the same queue, as a single pool would.
func compareInQueue(g, other *readyGroup) int {
	if g.reservationSeq == 0 && other.reservationSeq == 0 {
		if order := cmp.Compare(g.tenant().rank(0).virtualTime, other.tenant().rank(0).virtualTime); order != 0 {
			return order
		}
	}

	switch first, otherFirst := g.firstJob(), other.firstJob(); {
	case first.Before(otherFirst):
		return -1
	case otherFirst.Before(first):
		return 1
	}
	return 0
}

// admitTenant sets the usage of a tenant that starts to wait for resources, relative to the tenants that already
// wait for the same agents. It gains nothing from its absence, and keeps the debt of at most one job.
func (rl *resourceLine) admitTenant(g *readyGroup) {
	t, own := g.tenant(), g.resourcePool()
	if t.laneCount > 0 {
		return
	}

	var (
		lowest   *tenant
		waiting  int
		jobUsage time.Duration
	)
	now := rl.clock.now()
	for _, pool := range rl.pools {
		link := pool.fairQueueLinks[g.key.queue]
		if link == nil || len(link.fairQueue.lanes) == 0 || !own.sharesAgentWith(pool) {
			continue
		}
		first := link.fairQueue.lanes[0].tenant
		first.addInflight(0, now)
		if lowest == nil || first.usage < lowest.usage {
			lowest = first
		}
		waiting += len(link.fairQueue.lanes)
		jobUsage = max(jobUsage, pool.avgJobUsage, own.avgJobUsage)
	}
	if lowest == nil {
		return
	}

	// Start a little behind. Otherwise, a stream of new tenants would always go before one that has been served.
	start := lowest.usage + jobUsage.Seconds()/float64(waiting+1)
	t.addInflight(0, now)
	t.usage = min(max(t.usage, start), start+jobUsage.Seconds()/float64(t.weight))
}

func (c *agentClass) sharesAgentWith(other *agentClass) bool {
	for a := range c.members {
		if other.members[a] != nil {
			return true
		}
	}
	return false
}

// nextLineFor returns the index of the line that an agent should serve next. The agent must be in the pool of one
// of the lines' groups.
func (qs *queueShares) nextLineFor(a *agent, lines []queueLine) int {
	contest := qs.newContest(a)
	for _, line := range lines {
		if i := slices.IndexFunc(line, func(g *readyGroup) bool { return g.resourcePool().members[a] != nil }); i >= 0 {
			contest.enter(line[i])
		}
	}

	queue := contest.winner().key.queue
	return slices.IndexFunc(lines, func(line queueLine) bool { return line[0].key.queue == queue })
}

// nextGroupAgainst returns g, which needs resources, unless a group without resources should get the agent's slot.
func (qs *queueShares) nextGroupAgainst(a *agent, g *readyGroup) *readyGroup {
	contest := qs.newContest(a)
	contest.enter(g)
	contest.enterGroupsWithoutResources()
	return contest.winner()
}

// coverQueuesAwaitingUnits extends lowestUsage to the queues whose jobs wait for the agent's units. They may not have
// entered the contest, but must keep what they are owed.
func (sc *slotContest) coverQueuesAwaitingUnits() {
	for _, e := range sc.agent.poolHeapEntries {
		if !e.class.inResourceLine {
			continue
		}
		for _, q := range e.class.queues {
			if len(q.readyLinks) > 0 && q.readyLinks[0].sortKeyJob.Priority >= sc.best.job.Priority {
				sc.lowestUsage = min(sc.lowestUsage, sc.shares.shareOf(sc.agent, q.key, sc.now).usage)
			}
		}
	}
}
