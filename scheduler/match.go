package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// matching is what jobs and agents are matched by: the groups of waiting jobs, the classes
// of agents, and what stands between them. It is used under the term's mutex.
type matching struct {
	groups map[demand]*group
	// offers has the groups by what an agent must offer for them.
	offers  map[offer][]*group
	windows *windowRoom
	shared  *shared
	classes map[string]*class
	// hot are the classes to be matched, refills the groups whose windows run low.
	hot     []*class
	refills []*group
	// barred are groups that can be forgotten once the feed has come far enough.
	barred []*group
	// gates are asked in this order; they are pauses, types, keys, restored and shared.
	gates    []gate
	pauses   pauses
	types    pausedTypes
	keys     *pausedKeys
	restored *restored
	paces    paces
	pools    pools
	budget   groupBudget

	dispatchKick, refillKick chan struct{} // see kick
}

func newMatching(groupLimit int) matching {
	p, types, keys, r, x := make(pauses), make(pausedTypes), new(pausedKeys), new(restored), newShared()
	return matching{
		groups: make(map[demand]*group), offers: make(map[offer][]*group), shared: x, windows: new(windowRoom), classes: make(map[string]*class),
		gates: []gate{p, types, keys, r, x}, pauses: p, types: types, keys: keys, restored: r, paces: make(paces), pools: newPools(),
		budget: newGroupBudget(groupLimit), dispatchKick: make(chan struct{}, 1), refillKick: make(chan struct{}, 1),
	}
}

// best returns the group whose head comes first of all that the class has and the gates
// admit.
func (mt *matching) best(c *class) *group {
	for len(c.work) > 0 {
		m := c.work[0]
		g := m.group
		if m.rota != nil {
			g = mt.inTurn(m.rota)
		} else if _, ok := g.win.head(); !ok || !mt.admits(g) {
			g = nil
		}
		if g == nil {
			c.work.remove(m)
			continue
		}
		first, _ := g.win.head()
		if first == m.first {
			return g
		}
		m.first = first
		c.work.down(0)
	}
	return nil
}

// inTurn returns the group whose tenant has its turn, of those that the gates admit.
func (mt *matching) inTurn(r *rota) *group {
	for m := r.first(); m != nil; m = r.first() {
		first, ok := m.group.win.head()
		switch {
		case !ok || !mt.admits(m.group):
			r.remove(m)
		case first != m.first:
			m.first = first
			m.in.groups.down(0)
		default:
			return m.group
		}
	}
	return nil
}

// decision gives a job to an agent. The agent's credit is reserved.
type decision struct {
	entry entry
	group *group
	agent *agent
	stake stake
	marks []command.RateMark
}

// before returns the group that comes first of all from which the next agent of a class may get a
// job: g, or one of a pool that it belongs to, or of its own class.
func (t *term) before(g *group, c *class) *group {
	a := c.free.posts[0].agent
	if len(a.pools) == 0 {
		return g
	}
	first, _ := g.win.head()
	look := func(o *class) {
		if o == c || len(o.work) == 0 {
			return
		}
		if other := t.best(o); other != nil {
			if head, _ := other.win.head(); head.before(first) {
				g, first = other, head
			}
		}
	}
	look(a.class)
	for _, p := range a.pools {
		look(p.class)
	}
	return g
}

// match makes at most limit decisions.
func (t *term) match(decisions []decision, limit int, now job.Time) []decision {
	for len(decisions) < limit && !t.choked() && (len(t.hot) > 0 || t.relieve()) {
		c := t.hot[len(t.hot)-1]
		g := t.best(c)
		if g != nil && len(c.free.posts) > 0 {
			g = t.before(g, c)
		}
		if g == nil || len(c.free.posts) == 0 || !t.takes(c.free.posts[0].agent, g.key.typ) {
			c.hot = false
			t.hot = t.hot[:len(t.hot)-1]
			continue
		}
		e, _ := g.win.pop()
		if g.win.hungry() {
			t.refill(g)
		}
		if e.expires != 0 && e.expires <= now {
			continue // the expiry loop ends it
		}
		a := t.choose(g, e.id)
		if a == nil {
			t.park(g, e)
			continue
		}
		t.reserve(a, e.kib())
		s, marks := t.shared.take(g.shares, a)
		decisions = append(decisions, decision{e, g, a, s, marks})
		t.sticks(g, a)
	}
	return decisions
}
