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

// order is how agents stand in line; nil is the least loaded first.
type order struct {
	way job.PlacementStrategy
	by  string
}

func orderOf(p job.Placement) *order {
	if p.Strategy == "" || p.Strategy == job.Sticky {
		return nil
	}
	return &order{p.Strategy, p.By}
}

// gauged reports whether the order changes with what heartbeats say.
func (o *order) gauged() bool { return o != nil && (o.way == job.Lowest || o.way == job.Highest) }

// before reports whether p's agent gets a job rather than q's. Whatever the order, one with a free
// slot comes before one where the job would wait.
func (o *order) before(p, q *post) bool {
	a, b := p.agent, q.agent
	if o == nil {
		return a.less(b)
	}
	if x, y := a.vacant(), b.vacant(); x != y {
		return x
	} else if !x {
		return a.less(b)
	}
	switch o.way {
	case job.RoundRobin:
		return a.turn < b.turn
	case job.Pack:
		if x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots; x != y {
			return x > y
		}
		return a.id < b.id
	case job.Lowest, job.Highest:
		if x, y := a.gauge(o), b.gauge(o); x != y {
			return x < y
		}
	case job.Spread:
		if p.zone.jobs != q.zone.jobs {
			return p.zone.jobs < q.zone.jobs
		}
	default:
	}
	return a.less(b)
}

// vacant reports whether the agent has a free slot.
func (a *agent) vacant() bool { return a.inflight() < a.row.Slots }

// gauge is what the agent reports of what an order goes by: less is better, and who says nothing
// is the last.
func (a *agent) gauge(o *order) float64 {
	v, ok := a.gauges[o.by]
	switch {
	case !ok || math.IsNaN(v):
		return math.Inf(1)
	case o.way == job.Highest:
		return -v
	}
	return v
}

// next returns the agent that is first in line for g, nil when there is none.
func (g *group) next() *agent {
	var best *post
	for _, m := range g.members {
		if p := m.class.free.first(); p != nil && (best == nil || m.class.free.order.before(p, best)) {
			best = p
		}
	}
	if best == nil {
		return nil
	}
	return best.agent
}

// nextOf is next among those agents that are allowed. It looks at each.
func (g *group) nextOf(allowed func(*agent) bool) *agent {
	var best *post
	for _, m := range g.members {
		m.class.eachFree(func(p *post) {
			if allowed(p.agent) && (best == nil || m.class.free.order.before(p, best)) {
				best = p
			}
		})
	}
	if best == nil {
		return nil
	}
	return best.agent
}

// choose returns the agent that gets a job of g, nil when nobody may have it now. The
// agents that have failed to take it a moment ago are passed over; id 0 is a job that
// nobody was given yet.
func (t *term) choose(g *group, id job.ID) *agent {
	if av := t.avoided[id]; av != nil {
		now := t.now()
		return g.nextOf(func(a *agent) bool { return av.until[a.id] <= now && t.takes(a, g.key.typ) })
	}
	if a := g.next(); a != nil && t.takes(a, g.key.typ) {
		return a
	}
	return nil
}

// preferred returns the agent of those that are free which gets a job.
func (t *term) preferred(row *job.Job, free []*agent) *agent {
	o := offerOf(demandOf(row))
	if o.placement == "" {
		return slices.MinFunc(free, func(a, b *agent) int {
			if a.less(b) {
				return -1
			}
			return 1
		})
	}
	c := t.poolOf(o)
	var best *post
	c.eachFree(func(p *post) {
		if slices.Contains(free, p.agent) && (best == nil || c.free.order.before(p, best)) {
			best = p
		}
	})
	if best == nil {
		return free[0]
	}
	return best.agent
}

// whyPlaced says in a clause why the placement of a job takes an agent; "" for the least loaded.
func (t *term) whyPlaced(row *job.Job, a *agent) string {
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
		if t.holder(row) == a.id {
			return "it has " + describe(row.Placement)
		}
		return "it is the least loaded, and gets " + describe(row.Placement)
	default:
		return ""
	}
}

// describe names a sticky key.
func describe(placement string) string {
	p, _ := job.ParsePlacement(placement)
	return fmt.Sprintf("the sticky key %q", p.By)
}
