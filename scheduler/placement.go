package scheduler

import (
	"fmt"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// Who gets a job is decided by how the agents stand in line that may have it and have credit: the
// first one gets it. For most jobs that is the least loaded. Those with another placement have a
// pool of their own, in which the agents stand as the placement says (see order); so finding the
// agent takes as long as a heap does, however many there are.

// placementOrder is how agents stand in line; nil is the least loaded first.
type placementOrder struct {
	strategy job.PlacementStrategy
	by       string
}

func placementOrderOf(p job.Placement) *placementOrder {
	if p.Strategy == "" || p.Strategy == job.Sticky {
		return nil
	}
	return &placementOrder{p.Strategy, p.By}
}

// usesGauges reports whether the order changes with what heartbeats say.
func (o *placementOrder) usesGauges() bool {
	return o != nil && (o.strategy == job.Lowest || o.strategy == job.Highest)
}

// before reports whether p's agent gets a job rather than q's. Whatever the order, one with a free
// slot comes before one where the job would wait.
func (o *placementOrder) before(p, q *agentEntry) bool {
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
	case job.RoundRobin:
		return a.lastDispatch < b.lastDispatch
	case job.Pack:
		if x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots; x != y {
			return x > y
		}
		return a.id < b.id
	case job.Lowest, job.Highest:
		if x, y := a.gaugeRank(o), b.gaugeRank(o); x != y {
			return x < y
		}
	case job.Spread:
		if p.zone.jobs != q.zone.jobs {
			return p.zone.jobs < q.zone.jobs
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
	v, ok := a.gauges[o.by]
	switch {
	case !ok || math.IsNaN(v):
		return math.Inf(1)
	case o.strategy == job.Highest:
		return -v
	}
	return v
}

// bestAgent returns the agent that is first in line for g, nil when there is none.
func (g *readyGroup) bestAgent() *agent {
	var best *agentEntry
	for _, m := range g.links {
		if p := m.class.available.first(); p != nil && (best == nil || m.class.available.order.before(p, best)) {
			best = p
		}
	}
	if best == nil {
		return nil
	}
	return best.agent
}

// bestAgentWhere is next among those agents that are allowed. It looks at each.
func (g *readyGroup) bestAgentWhere(allowed func(*agent) bool) *agent {
	var best *agentEntry
	for _, m := range g.links {
		m.class.forEachAvailable(func(p *agentEntry) {
			if allowed(p.agent) && (best == nil || m.class.available.order.before(p, best)) {
				best = p
			}
		})
	}
	if best == nil {
		return nil
	}
	return best.agent
}

// chooseAgent returns the agent that gets a job of g, nil when nobody may have it now. The
// agents that have failed to take it a moment ago are passed over; id 0 is a job that
// nobody was given yet.
func (t *term) chooseAgent(g *readyGroup, id job.ID) *agent {
	if av := t.avoided[id]; av != nil {
		now := t.now()
		return g.bestAgentWhere(func(a *agent) bool { return av.until[a.id] <= now && t.acceptsType(a, g.key.typ) })
	}
	if a := g.bestAgent(); a != nil && t.acceptsType(a, g.key.typ) {
		return a
	}
	return nil
}

// preferredAgent returns the agent of those that are free which gets a job.
func (t *term) preferredAgent(row *job.Job, free []*agent) *agent {
	o := requirementOf(groupKeyOf(row))
	if o.placement == "" {
		return slices.MinFunc(free, func(a, b *agent) int {
			if a.lessLoaded(b) {
				return -1
			}
			return 1
		})
	}
	c := t.getOrAddPool(o)
	var best *agentEntry
	c.forEachAvailable(func(p *agentEntry) {
		if slices.Contains(free, p.agent) && (best == nil || c.available.order.before(p, best)) {
			best = p
		}
	})
	if best == nil {
		return free[0]
	}
	return best.agent
}

// explainPlacement says in a clause why the placement of a job takes an agent; "" for the least loaded.
func (t *term) explainPlacement(row *job.Job, a *agent) string {
	p, _ := job.ParsePlacement(row.Placement)
	switch p.Strategy {
	case job.RoundRobin:
		return "it got its last job longest ago (round_robin)"
	case job.Pack:
		return "it is the fullest with a free slot (pack)"
	case job.Lowest, job.Highest:
		if v, ok := a.gauges[p.By]; ok {
			return fmt.Sprintf("its %s is %g (%s)", p.By, v, p)
		}
		return fmt.Sprintf("no free agent reports %s (%s)", p.By, p)
	case job.Spread:
		v, _ := a.row.Label(p.By)
		return fmt.Sprintf("the fewest such jobs run where %s is %q (%s)", p.By, v, p)
	case job.Sticky:
		if t.stickyHolder(row) == a.id {
			return "it has " + describeStickyKey(row.Placement)
		}
		return "it is the least loaded, and gets " + describeStickyKey(row.Placement)
	default:
		return ""
	}
}

// describeStickyKey names a sticky key.
func describeStickyKey(placement string) string {
	p, _ := job.ParsePlacement(placement)
	return fmt.Sprintf("the sticky key %q", p.By)
}
