package scheduler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// Jobs that need resources use a pool for each agentRequirement, which includes their needs. The jobs of one pool
// fit on the same agents, so only the pool's next job has to be considered, however many tenants wait behind it.
//
// Those next jobs line up in the usual order of tenants, priorities and queue shares. One that fits nowhere holds
// its units on the agent that is closest to fitting it, and the jobs behind it may use only what the holds leave
// over. Whenever units, agents or jobs come or go, all holds are dropped and the jobs line up again. A new leader
// therefore has nothing to restore.
//
// No later job can take a hold's units, so the held agent only gets closer to fitting the job, and the hold moves
// only to an agent that is closer still. See docs/decisions/0074-named-resources.md.

// resourceLine decides which job with resources is dispatched next, and which units are held.
type resourceLine struct {
	// pools lists the pools with resources that may have pending jobs.
	pools []*agentClass
	// loadingGroups lists the groups with resources whose jobs may be being read from the database.
	loadingGroups []*readyGroup
	heldAgents    []*agent
	// stale is set if the jobs must line up again.
	stale bool
	// heads is reused by each line-up.
	heads        []*readyGroup
	recheckTimer timerq.Timer

	clock          termClock
	timers         *timerq.Queue
	dispatchWakeup chan struct{}
}

// holdRecheckInterval bounds how long a job keeps its hold after a gate or a limit has started to block it.
const holdRecheckInterval = time.Second

func newResourceLine(cfg *matcherConfig, dispatchWakeup chan struct{}) *resourceLine {
	rl := &resourceLine{clock: cfg.clock, timers: cfg.timers, dispatchWakeup: dispatchWakeup}
	rl.recheckTimer.Owner = rl.markStale
	return rl
}

// resourcePoolState is the part of an agentClass that only a pool with resources uses.
type resourcePoolState struct {
	// inResourceLine is set while the pool is in resourceLine.pools.
	inResourceLine bool
	// avgJobUsage is the moving average of an attempt's duration times its share of its agent.
	avgJobUsage time.Duration
}

func (c *agentClass) needsResources() bool {
	return c.poolRequirement != nil && c.poolRequirement.resources != ""
}

func (g *readyGroup) needsResources() bool { return g.agentRequirement.resources != "" }

// resourcePool returns the pool of a group that needs resources and has agents.
func (g *readyGroup) resourcePool() *agentClass { return g.classLinks[0].class }

// markStale makes the jobs line up again, if there are any.
func (rl *resourceLine) markStale() {
	if len(rl.pools) > 0 && !rl.stale {
		rl.stale = true
		chanutil.Notify(rl.dispatchWakeup)
	}
}

// noteOffer must be called before a group that needs resources is offered to its pool.
func (rl *resourceLine) noteOffer(g *readyGroup) {
	pool := g.resourcePool()
	g.constraints.resourcePool = pool
	if !pool.inResourceLine {
		pool.inResourceLine = true
		rl.pools = append(rl.pools, pool)
	}
	rl.markStale()
}

// noteAvailability makes the jobs line up again if an agent with resources has become able to start a job.
func (rl *resourceLine) noteAvailability(a *agent) {
	canStart := a.canStartJob()
	if canStart && !a.units.couldStartJob {
		rl.markStale()
	}
	a.units.couldStartJob = canStart
}

// isLoading reports whether a job that may be first in line is still in the database, as after a failover.
func (rl *resourceLine) isLoading() bool {
	rl.loadingGroups = slices.DeleteFunc(rl.loadingGroups, func(g *readyGroup) bool { return !g.refilling })
	return slices.ContainsFunc(rl.loadingGroups, func(g *readyGroup) bool { return g.jobWindow.Len() == 0 })
}

func (rl *resourceLine) dropHolds() {
	for _, a := range rl.heldAgents {
		a.units.holds = a.units.holds[:0]
		a.units.held = a.units.held[:0]
	}
	clear(rl.heldAgents)
	rl.heldAgents = rl.heldAgents[:0]
}

func (rl *resourceLine) hold(a *agent, g *readyGroup) {
	if len(a.units.holds) == 0 {
		rl.heldAgents = append(rl.heldAgents, a)
	}
	first, _ := g.jobWindow.Head()
	a.units.holds = append(a.units.holds, resourceHold{job: first.ID, needs: g.constraints.resources})
	a.units.held = addUnits(a.units.held, g.constraints.resources, 1)
}

// lineUpForResources places the holds of the jobs that are ahead of the first one that fits, and returns that
// job's group. If a job without resources is ahead of it for its slot, the result is that job's group instead.
// Once it returns nil, the line is no longer stale.
func (mt *dispatchMatcher) lineUpForResources() *readyGroup {
	rl := mt.limiters.resources
	if rl.isLoading() {
		rl.finishLineUp() // the refill offers its group again
		return nil
	}

	rl.dropHolds()
	lines := splitByQueue(mt.collectResourceHeads())
	for len(lines) > 0 {
		i, a, fits := mt.nextInLine(lines)
		g := lines[i][0]
		if fits {
			return mt.shares.nextGroupAgainst(a, g)
		}

		rl.hold(a, g)
		lines[i] = lines[i][1:]
		if len(lines[i]) == 0 {
			lines = slices.Delete(lines, i, i+1)
		}
	}
	rl.finishLineUp()
	return nil
}

func (rl *resourceLine) finishLineUp() {
	rl.stale = false
	if len(rl.pools) > 0 {
		rl.timers.Set(&rl.recheckTimer, rl.clock.now()+holdRecheckInterval)
	}
}

// collectResourceHeads returns the next group of each pool, sorted by queue and then by their order in that queue.
func (mt *dispatchMatcher) collectResourceHeads() []*readyGroup {
	rl, now := mt.limiters.resources, mt.clock.now()
	clear(rl.heads)
	rl.heads = rl.heads[:0]
	rl.pools = slices.DeleteFunc(rl.pools, func(pool *agentClass) bool {
		g := mt.readyGroups.nextGroupByUsage(pool, now)
		if g != nil {
			rl.heads = append(rl.heads, g)
		}
		pool.inResourceLine = g != nil
		return g == nil
	})

	slices.SortFunc(rl.heads, func(g, other *readyGroup) int {
		return cmp.Or(strings.Compare(string(g.key.queue), string(other.key.queue)), compareInQueue(g, other))
	})
	return rl.heads
}

// queueLine lists the next groups of one queue's pools, in their order in that queue. It is never empty.
type queueLine []*readyGroup

// splitByQueue splits the result of collectResourceHeads.
func splitByQueue(heads []*readyGroup) (lines []queueLine) {
	start := 0
	for i, g := range heads {
		if i+1 == len(heads) || heads[i+1].key.queue != g.key.queue {
			lines = append(lines, heads[start:i+1])
			start = i + 1
		}
	}
	return lines
}

// nextInLine returns the index of the line whose first group goes next, and the result of findAgent for that group.
func (mt *dispatchMatcher) nextInLine(lines []queueLine) (next int, a *agent, fits bool) {
	for i, line := range lines {
		if line[0].firstJob().Before(lines[next][0].firstJob()) {
			next = i
		}
	}

	a, fits = lines[next][0].findAgent(nil)
	for range maxGroupRedirects {
		// If earlier holds leave nothing over, the order of further ones does not matter. Comparing the queues for
		// each of them would be slow, because there can be as many pools as jobs.
		if len(lines) == 1 || a.isFullyHeld(lines[next][0].constraints.resources) {
			break
		}

		// The agent may owe its units to another queue. That queue's first job goes first even if it runs elsewhere,
		// because the queue's later jobs must not overtake it.
		owed := mt.shares.nextLineFor(a, lines)
		if owed == next {
			break
		}
		next = owed
		a, fits = lines[next][0].findAgent(nil)
	}
	return next, a, fits
}

// findAgent returns the preferred agent on which the next job of a group with resources fits now. If there is
// none, it returns the agent that is closest to fitting the job, and false. It skips the agents for which a
// non-nil allowed returns false.
func (g *readyGroup) findAgent(allowed func(*agent) bool) (_ *agent, fits bool) {
	var (
		best         *agentHeapEntry
		closest      *agent
		leastMissing float64
	)
	pool, needs := g.resourcePool(), g.constraints.resources
	for a, entry := range pool.members {
		if allowed != nil && !allowed(a) {
			continue
		}

		missing := a.fitOf(needs).missing
		if missing == 0 && a.canStartJob() {
			if best == nil || pool.prefersForResources(entry, best, needs) {
				best = entry
			}
			continue
		}
		// Ties go by ID, so that the hold does not alternate between agents while other jobs refill them.
		if closest == nil || missing < leastMissing || missing == leastMissing && a.id < closest.id {
			closest = a
			leastMissing = missing
		}
	}

	if best != nil {
		return best.agent, true
	}
	return closest, false
}

// prefersForResources compares two members on which a job fits. Without a placement strategy, the tightest fit wins.
func (c *agentClass) prefersForResources(p, q *agentHeapEntry, needs job.Resources) bool {
	if c.poolRequirement.placement != "" {
		return c.availableAgents.order.prefers(p, q)
	}
	return p.agent.fitsTighter(q.agent, needs)
}

// chooseAgentWithUnits is chooseAgent for a group that needs resources.
func (mt *dispatchMatcher) chooseAgentWithUnits(g *readyGroup, id job.ID) *agent {
	var allowed func(*agent) bool
	if backoff := mt.rejectBackoffs.byJob[id]; backoff != nil {
		now := mt.clock.now()
		allowed = func(a *agent) bool { return backoff.untilByAgent[a.id] <= now }
	}

	if a, fits := g.findAgent(allowed); fits {
		return a
	}
	return nil
}
