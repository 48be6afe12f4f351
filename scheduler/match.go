package scheduler

import (
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/orrery-io/orrery/scheduler/internal/window"
	"github.com/prometheus/client_golang/prometheus"
)

// matcher assigns ready jobs to agents. It only decides and reserves; the caller proposes the
// dispatches and settles the reservations.
type matcher struct {
	ready     *readyGroups
	gates     *dispatchGates
	limiters  *limiters
	placement *placement
	credits   *creditTracker
	backoffs  *rejectBackoffs

	clock termClock
	// dispatchKick is signaled when matchJobsToAgents may have work.
	dispatchKick chan struct{}
}

// matcherConfig holds what the matcher's components need from the rest of the scheduler.
type matcherConfig struct {
	store               matcherStore
	clock               termClock
	feed                *feedCursor
	timers              *timerq.Queue
	agents              *agentRegistry
	log                 *slog.Logger
	breakerTripCounters map[deliveryFailure]prometheus.Counter
	// These limits are as in Config.
	maxGroupBytes, maxInflightBytes, maxPrefetch int
}

// matcherStore is the part of the state machine that the matcher's components read.
type matcherStore interface {
	rateStore
	stickyStore
	pauseStore
}

// newMatcher creates a matcher and its components.
func newMatcher(cfg matcherConfig) *matcher {
	mt := &matcher{clock: cfg.clock, dispatchKick: newWakeChannel()}
	mt.limiters = newLimiters(&cfg, mt.dispatchKick)
	mt.ready = newReadyGroups(&cfg, mt.limiters, mt.dispatchKick)
	mt.gates = newDispatchGates(mt.ready, cfg.store)
	mt.credits = &creditTracker{
		durations: make(typeDurations), maxInflightBytes: cfg.maxInflightBytes, maxPrefetch: cfg.maxPrefetch,
		clock: cfg.clock, timers: cfg.timers, ready: mt.ready, log: cfg.log, breakerTripCounters: cfg.breakerTripCounters, dispatchKick: mt.dispatchKick,
	}
	mt.backoffs = &rejectBackoffs{byJob: make(map[job.ID]*rejectBackoff), clock: cfg.clock, timers: cfg.timers, ready: mt.ready}
	mt.placement = newPlacement(&cfg, mt.ready, mt.credits)
	// A group needs its pool, and a pool links itself to its groups, so these calls go both ways.
	mt.ready.placement, mt.limiters.placement = mt.placement, mt.placement
	return mt
}

// dispatchDecision assigns a job to an agent. The agent's credit and the job's limits are reserved.
type dispatchDecision struct {
	job         window.Job
	group       *readyGroup
	agent       *agent
	reservation reservation
	rateCharges []command.RateCharge
}

// match appends decisions until there are limit of them or no more are possible.
func (mt *matcher) match(decisions []dispatchDecision, limit int, now job.Time) []dispatchDecision {
	for len(decisions) < limit && !mt.credits.sendLimitReached() && (len(mt.ready.activeClasses) > 0 || mt.ready.unblockLimited()) {
		c := mt.ready.activeClasses[len(mt.ready.activeClasses)-1]
		g := mt.ready.nextGroup(c)
		if g != nil && len(c.availableAgents.entries) > 0 {
			g = mt.preferEarlierGroup(g, c)
		}
		if g == nil || len(c.availableAgents.entries) == 0 || !mt.credits.acceptsType(c.availableAgents.entries[0].agent, g.key.typ) {
			c.active = false
			mt.ready.activeClasses = mt.ready.activeClasses[:len(mt.ready.activeClasses)-1]
			continue
		}
		e, _ := g.window.Pop()
		if g.window.NeedsRefill() {
			mt.ready.requestRefill(g)
		}
		if e.Expires != 0 && e.Expires <= now {
			continue // the expiry loop ends it
		}
		a := mt.chooseAgent(g, e.ID)
		if a == nil {
			mt.backoffs.park(g, e)
			continue
		}
		mt.credits.reserve(a, e.KiB())
		s, charges := mt.limiters.reserve(g.constraints, a)
		decisions = append(decisions, dispatchDecision{e, g, a, s, charges})
		mt.placement.assignSticky(g, a)
	}
	return decisions
}

// preferEarlierGroup returns the group with the earliest job that the next agent of c may run: g, or
// a group from the agent's own class or one of its pools.
func (mt *matcher) preferEarlierGroup(g *readyGroup, c *agentClass) *readyGroup {
	a := c.availableAgents.entries[0].agent
	if len(a.poolEntries) == 0 {
		return g
	}
	first, _ := g.window.Head()
	consider := func(o *agentClass) {
		if o == c || len(o.readyLinks) == 0 {
			return
		}
		if other := mt.ready.nextGroup(o); other != nil {
			if head, _ := other.window.Head(); head.Before(first) {
				g, first = other, head
			}
		}
	}
	consider(a.class)
	for _, p := range a.poolEntries {
		consider(p.class)
	}
	return g
}

// chooseAgent returns the agent for a job of g, or nil. It skips agents that recently failed to take
// the job. id is zero for a job that is being submitted.
func (mt *matcher) chooseAgent(g *readyGroup, id job.ID) *agent {
	if av := mt.backoffs.byJob[id]; av != nil {
		now := mt.clock.now()
		return g.bestAgentWhere(func(a *agent) bool { return av.untilByAgent[a.id] <= now && mt.credits.acceptsType(a, g.key.typ) })
	}
	if a := g.bestAgent(); a != nil && mt.credits.acceptsType(a, g.key.typ) {
		return a
	}
	return nil
}
