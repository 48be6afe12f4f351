package scheduler

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/selector"
)

// placement decides which agents may run a group's jobs, and in which order they are chosen.
//
// By default a job goes to the least loaded agent that serves its queue and type. Jobs with a selector
// or another strategy get a pool: an additional class whose heap is ordered by that strategy
// (pool.go, selection.go, spread.go). Jobs with a sticky key get a pool of one agent (sticky.go).
type placement struct {
	pools map[agentRequirement]*agentClass
	// poolsByIndexKey indexes each pool by a key that all of its agents have, or by the zero key.
	// agentsByIndexKey indexes the agents by all of their keys.
	poolsByIndexKey  map[selector.IndexKey]map[*agentClass]struct{}
	agentsByIndexKey map[selector.IndexKey]map[*agent]struct{}
	// gaugePools has the pools whose members or order depend on heartbeats.
	gaugePools map[*agentClass]struct{}
	// selectorCache holds the compiled selectors. Pools do not keep them, because one can take over 100 KB.
	// It is also used without the mutex.
	selectorCache selector.Cache
	// pendingPools has the pools that wait for selectionLoop, by namespace.
	pendingPools map[string][]*agentClass
	kick         chan struct{}
	// sweepThreshold is the number of pools at which sweepPools looks for idle ones.
	sweepThreshold int
	stickyKeys     map[job.Key]*stickyKey

	store   stickyStore
	agents  *agentRegistry
	ready   *readyGroups
	credits *creditTracker
}

func newPlacement(cfg *matcherConfig, ready *readyGroups, credits *creditTracker) *placement {
	return &placement{
		pools: make(map[agentRequirement]*agentClass), gaugePools: make(map[*agentClass]struct{}),
		poolsByIndexKey: make(map[selector.IndexKey]map[*agentClass]struct{}), agentsByIndexKey: make(map[selector.IndexKey]map[*agent]struct{}),
		pendingPools: make(map[string][]*agentClass), kick: newWakeChannel(), stickyKeys: make(map[job.Key]*stickyKey),
		store: cfg.store, agents: cfg.agents, ready: ready, credits: credits,
	}
}

// enableAgent makes an agent eligible for jobs, according to its current row.
func (pl *placement) enableAgent(a *agent) {
	pl.disableAgent(a)
	a.class = pl.ready.getOrAddClass(&a.row)
	pl.ready.addClassMember(a.class)
	pl.joinPools(a)
	pl.recheckSticky(a) // it may offer something else than before
	pl.credits.updateAvailability(a)
}

// disableAgent stops offering jobs to an agent.
func (pl *placement) disableAgent(a *agent) {
	if a.class == nil {
		return
	}
	a.class.availableAgents.remove(&a.classEntry)
	pl.leavePools(a)
	c := a.class
	a.class = nil
	pl.ready.removeClassMember(c)
}

// retain gives s the sticky key or the spread zones that p names.
func (pl *placement) retain(s *constraints, d groupKey, p model.Placement) {
	if p.Strategy == model.Sticky {
		namespace, _ := d.queue.Split()
		s.sticky = pl.retainSticky(job.KeyOf(namespace, p.Argument))
		return
	}
	s.zones = pl.getOrAddPool(requirementOf(d)).zones
	s.zones.refs++
}

// unref reverses retainPlacement.
func (pl *placement) unref(s *constraints) {
	if s.sticky != nil {
		if s.sticky.refs--; s.sticky.refs == 0 {
			delete(pl.stickyKeys, s.sticky.key)
		}
	}
	if s.zones != nil {
		s.zones.refs--
	}
}

// placementOrder is how agents stand in line; nil is the least loaded first.
type placementOrder struct {
	strategy     model.PlacementStrategy
	labelOrGauge string
}

func placementOrderOf(p model.Placement) *placementOrder {
	if p.Strategy == "" || p.Strategy == model.Sticky {
		return nil
	}
	return &placementOrder{p.Strategy, p.Argument}
}

// usesGauges reports whether the order changes with what heartbeats say.
func (o *placementOrder) usesGauges() bool {
	return o != nil && (o.strategy == model.Lowest || o.strategy == model.Highest)
}

// before reports whether p's agent gets a job rather than q's. Whatever the order, one with a free
// slot comes before one where the job would wait.
func (o *placementOrder) before(p, q *agentHeapEntry) bool {
	a, b := p.agent, q.agent
	if o == nil {
		return a.lessLoaded(b)
	}
	if x, y := a.hasFreeSlot(), b.hasFreeSlot(); x != y {
		return x
	} else if !x {
		return a.lessLoaded(b)
	}
	switch o.strategy {
	case model.RoundRobin:
		return a.lastDispatchSeq < b.lastDispatchSeq
	case model.Pack:
		if x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots; x != y {
			return x > y
		}
		return a.id < b.id
	case model.Lowest, model.Highest:
		if x, y := a.gaugeRank(o), b.gaugeRank(o); x != y {
			return x < y
		}
	case model.Spread:
		if p.zone.jobCount != q.zone.jobCount {
			return p.zone.jobCount < q.zone.jobCount
		}
	default:
	}
	return a.lessLoaded(b)
}

// hasFreeSlot reports whether the agent has a free slot.
func (a *agent) hasFreeSlot() bool { return a.inflight() < a.row.Slots }

// gaugeRank is what the agent reports of what an order goes by: less is better, and who says nothing
// is the last.
func (a *agent) gaugeRank(o *placementOrder) float64 {
	v, ok := a.gauges[o.labelOrGauge]
	switch {
	case !ok || math.IsNaN(v):
		return math.Inf(1)
	case o.strategy == model.Highest:
		return -v
	}
	return v
}

// bestAgent returns the agent that is first in line for g, nil when there is none.
func (g *readyGroup) bestAgent() *agent {
	var best *agentHeapEntry
	for _, m := range g.links {
		if p := m.class.availableAgents.first(); p != nil && (best == nil || m.class.availableAgents.order.before(p, best)) {
			best = p
		}
	}
	if best == nil {
		return nil
	}
	return best.agent
}

// bestAgentWhere is like bestAgent, but considers only the agents for which allowed returns true. It
// examines every available agent.
func (g *readyGroup) bestAgentWhere(allowed func(*agent) bool) *agent {
	var best *agentHeapEntry
	for _, m := range g.links {
		m.class.forEachAvailable(func(p *agentHeapEntry) {
			if allowed(p.agent) && (best == nil || m.class.availableAgents.order.before(p, best)) {
				best = p
			}
		})
	}
	if best == nil {
		return nil
	}
	return best.agent
}

// preferredAgent returns the agent in free that the job's placement would choose.
func (pl *placement) preferredAgent(row *job.Job, free []*agent) *agent {
	o := requirementOf(groupKeyOf(row))
	if o.placement == "" {
		return slices.MinFunc(free, func(a, b *agent) int {
			if a.lessLoaded(b) {
				return -1
			}
			return 1
		})
	}
	c := pl.getOrAddPool(o)
	var best *agentHeapEntry
	c.forEachAvailable(func(p *agentHeapEntry) {
		if slices.Contains(free, p.agent) && (best == nil || c.availableAgents.order.before(p, best)) {
			best = p
		}
	})
	if best == nil {
		return free[0]
	}
	return best.agent
}
