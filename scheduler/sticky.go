package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/selector"
)

// Jobs with a sticky key go to the agent that had the one before, for as long as it is there:
// connected, or away for less than its lease, and neither draining nor cordoned. They wait for it
// while it is busy. When it is gone, or is not what a job needs, the job goes where it would go
// without a key, and the key with it. Which agent has a key is recorded with the dispatch.

// stick is a sticky key that some jobs name.
type stick struct {
	key job.Key
	// holder is the id of the agent that has it, "" before the first job.
	holder string
	groups []*group
	refs   int
}

// stick returns the one for a key, for one more that uses it.
func (x *shared) stick(key job.Key) *stick {
	s := x.sticks[key]
	if s == nil {
		s = &stick{key: key, holder: x.t.s.machine.Sticky(key)}
		x.sticks[key] = s
	}
	s.refs++
	return s
}

// there reports whether the agent that has the key of a group may have its jobs.
func (t *term) there(s *stick, o offer) bool {
	namespace, _ := s.key.Split()
	a := t.agents[job.KeyOf(namespace, s.holder)]
	if s.holder == "" || a == nil || a.gone || a.left || !a.row.AcceptsJobs() || a.row.Status == job.AgentDraining {
		return false
	}
	_, queue := o.queue.Split()
	if !offers(&a.row, &job.Spec{Type: o.typ, Queue: queue}) {
		return false
	}
	if selector.IsSimple(o.requires) {
		b := budget.WithLimit(inlineSteps)
		fits, err := t.pools.cache.Parse(o.requires)
		if matches := err == nil && fits.MatchesWithin(a.known(), b); b.Err() == nil {
			return matches
		}
	}
	// The jobs wait for the agent until selectionLoop finds that it does not match.
	o.agent = s.holder
	c := t.pools.all[o]
	return c == nil || !c.rejected
}

// offerFor is what an agent must offer for a group, or which agent it must be.
func (mt *matching) offerFor(g *group) offer {
	o := offerOf(g.key)
	if g.shares != nil && g.shares.stick != nil && mt.shared.t.there(g.shares.stick, o) {
		o.agent = g.shares.stick.holder
	}
	return o
}

// sticks notes that an agent gets a job of a group, and with it the group's sticky key.
func (t *term) sticks(g *group, a *agent) {
	if g.shares == nil || g.shares.stick == nil || g.shares.stick.holder == a.id {
		return
	}
	g.shares.stick.holder = a.id
	for _, o := range slices.Clone(g.shares.stick.groups) {
		t.reseat(o)
	}
}

// restick looks again at the groups that wait for this agent alone, after something has changed
// with it.
func (t *term) restick(a *agent) {
	var groups []*group
	for c := range t.pools.byFact[factOf(a.id)] {
		if c.pool.agent == a.id {
			groups = append(groups, t.offers[*c.pool]...)
		}
	}
	for _, g := range groups {
		t.reseat(g)
	}
}

// reseat moves a group to the agents that may have its jobs now.
func (mt *matching) reseat(g *group) {
	o := mt.offerFor(g)
	if o == g.offer {
		return
	}
	for _, m := range g.members {
		m.class.drop(m)
	}
	g.members = nil
	mt.unlist(g)
	mt.list(g, o)
}

// holder returns the agent that a job with a sticky key is for, "" when any may have it.
func (t *term) holder(row *job.Job) string {
	d := demandOf(row)
	if row.Placement == "" {
		return ""
	}
	shares := t.shared.of(d)
	defer t.shared.letGo(shares)
	if s := shares.stick; s != nil && t.there(s, offerOf(d)) {
		return s.holder
	}
	return ""
}
