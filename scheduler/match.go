package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// matching is what jobs and agents are matched by: the groups of waiting jobs, the classes
// of agents, and what stands between them. It is used under the term's mutex.
type matching struct {
	groups map[groupKey]*readyGroup
	// byRequirement has the groups by what an agent must offer for them.
	byRequirement map[requirement][]*readyGroup
	windowUsage   *window.Usage
	limiters      *limiters
	classes       map[string]*agentClass
	// activeClasses are the classes to be matched, refills the groups whose windows run low.
	activeClasses []*agentClass
	refills       []*readyGroup
	// removeAfterFeed are groups that can be forgotten once the feed has come far enough.
	removeAfterFeed []*readyGroup
	// gates are asked in this order; they are pauses, types, keys, restored and shared.
	gates     []gate
	pauses    queuePauseGate
	types     typePauseGate
	keys      *keyPauseGate
	restored  *restoreGate
	durations typeDurations
	pools     pools
	budget    groupBudget

	dispatchKick, refillKick chan struct{} // see kick
}

func newMatching(groupLimit int) matching {
	p, types, keys, r, x := make(queuePauseGate), make(typePauseGate), new(keyPauseGate), new(restoreGate), newLimiters()
	return matching{
		groups: make(map[groupKey]*readyGroup), byRequirement: make(map[requirement][]*readyGroup), limiters: x, windowUsage: new(window.Usage), classes: make(map[string]*agentClass),
		gates: []gate{p, types, keys, r, x}, pauses: p, types: types, keys: keys, restored: r, durations: make(typeDurations), pools: newPools(),
		budget: newGroupBudget(groupLimit), dispatchKick: make(chan struct{}, 1), refillKick: make(chan struct{}, 1),
	}
}

// nextGroup returns the group whose head comes first of all that the class has and the gates
// admit.
func (mt *matching) nextGroup(c *agentClass) *readyGroup {
	for len(c.ready) > 0 {
		m := c.ready[0]
		g := m.group
		if m.fairQueue != nil {
			g = mt.nextFairGroup(m.fairQueue)
		} else if _, ok := g.window.Head(); !ok || !mt.passesGates(g) {
			g = nil
		}
		if g == nil {
			c.ready.remove(m)
			continue
		}
		first, _ := g.window.Head()
		if first == m.head {
			return g
		}
		m.head = first
		c.ready.down(0)
	}
	return nil
}

// nextFairGroup returns the group whose tenant has its turn, of those that the gates admit.
func (mt *matching) nextFairGroup(r *fairQueue) *readyGroup {
	for m := r.first(); m != nil; m = r.first() {
		first, ok := m.group.window.Head()
		switch {
		case !ok || !mt.passesGates(m.group):
			r.remove(m)
		case first != m.head:
			m.head = first
			m.lane.groups.down(0)
		default:
			return m.group
		}
	}
	return nil
}

// decision gives a job to an agent. The agent's credit is reserved.
type decision struct {
	entry       window.Job
	group       *readyGroup
	agent       *agent
	reservation reservation
	rateMarks   []command.RateCharge
}

// preferEarlierGroup returns the group that comes first of all from which the next agent of a class may get a
// job: g, or one of a pool that it belongs to, or of its own class.
func (t *term) preferEarlierGroup(g *readyGroup, c *agentClass) *readyGroup {
	a := c.available.entries[0].agent
	if len(a.pools) == 0 {
		return g
	}
	first, _ := g.window.Head()
	look := func(o *agentClass) {
		if o == c || len(o.ready) == 0 {
			return
		}
		if other := t.nextGroup(o); other != nil {
			if head, _ := other.window.Head(); head.Before(first) {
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
	for len(decisions) < limit && !t.sendLimitReached() && (len(t.activeClasses) > 0 || t.unblockLimited()) {
		c := t.activeClasses[len(t.activeClasses)-1]
		g := t.nextGroup(c)
		if g != nil && len(c.available.entries) > 0 {
			g = t.preferEarlierGroup(g, c)
		}
		if g == nil || len(c.available.entries) == 0 || !t.acceptsType(c.available.entries[0].agent, g.key.typ) {
			c.active = false
			t.activeClasses = t.activeClasses[:len(t.activeClasses)-1]
			continue
		}
		e, _ := g.window.Pop()
		if g.window.NeedsRefill() {
			t.requestRefill(g)
		}
		if e.Expires != 0 && e.Expires <= now {
			continue // the expiry loop ends it
		}
		a := t.chooseAgent(g, e.ID)
		if a == nil {
			t.parkJob(g, e)
			continue
		}
		t.reserveCredit(a, e.KiB())
		s, marks := t.limiters.reserve(g.constraints, a)
		decisions = append(decisions, decision{e, g, a, s, marks})
		t.assignSticky(g, a)
	}
	return decisions
}
