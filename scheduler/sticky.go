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

// stickyKey is a sticky key that some jobs name.
type stickyKey struct {
	key job.Key
	// holder is the id of the agent that has it, "" before the first job.
	holder string
	groups []*readyGroup
	refs   int
}

// retainSticky returns the one for a key, for one more that uses it.
func (x *limiters) retainSticky(key job.Key) *stickyKey {
	s := x.stickyKeys[key]
	if s == nil {
		s = &stickyKey{key: key, holder: x.t.s.machine.StickyAgent(key)}
		x.stickyKeys[key] = s
	}
	s.refs++
	return s
}

// stickyAgentEligible reports whether the agent that has the key of a group may have its jobs.
func (t *term) stickyAgentEligible(s *stickyKey, o requirement) bool {
	namespace, _ := s.key.Split()
	a := t.agents[job.KeyOf(namespace, s.holder)]
	if s.holder == "" || a == nil || a.leaseExpired || a.left || !a.row.AcceptsJobs() || a.row.Status == job.AgentDraining {
		return false
	}
	_, queue := o.queue.Split()
	if !handlesJob(&a.row, &job.Spec{Type: o.typ, Queue: queue}) {
		return false
	}
	if selector.IsSimple(o.requires) {
		b := budget.WithLimit(inlineSteps)
		fits, err := t.pools.cache.Parse(o.requires)
		if matches := err == nil && fits.MatchesWithin(a.selectorInput(), b); b.Err() == nil {
			return matches
		}
	}
	// The jobs wait for the agent until selectionLoop finds that it does not match.
	o.agent = s.holder
	c := t.pools.all[o]
	return c == nil || !c.rejected
}

// requirementFor is what an agent must offer for a group, or which agent it must be.
func (mt *matching) requirementFor(g *readyGroup) requirement {
	o := requirementOf(g.key)
	if g.constraints != nil && g.constraints.sticky != nil && mt.limiters.t.stickyAgentEligible(g.constraints.sticky, o) {
		o.agent = g.constraints.sticky.holder
	}
	return o
}

// assignSticky notes that an agent gets a job of a group, and with it the group's sticky key.
func (t *term) assignSticky(g *readyGroup, a *agent) {
	if g.constraints == nil || g.constraints.sticky == nil || g.constraints.sticky.holder == a.id {
		return
	}
	g.constraints.sticky.holder = a.id
	for _, o := range slices.Clone(g.constraints.sticky.groups) {
		t.reindexGroup(o)
	}
}

// recheckSticky looks again at the groups that wait for this agent alone, after something has changed
// with it.
func (t *term) recheckSticky(a *agent) {
	var groups []*readyGroup
	for c := range t.pools.byFact[agentIDFact(a.id)] {
		if c.pool.agent == a.id {
			groups = append(groups, t.byRequirement[*c.pool]...)
		}
	}
	for _, g := range groups {
		t.reindexGroup(g)
	}
}

// reindexGroup moves a group to the agents that may have its jobs now.
func (mt *matching) reindexGroup(g *readyGroup) {
	o := mt.requirementFor(g)
	if o == g.requirement {
		return
	}
	for _, m := range g.links {
		m.class.removeLink(m)
	}
	g.links = nil
	mt.unindexGroup(g)
	mt.indexGroup(g, o)
}

// stickyHolder returns the agent that a job with a sticky key is for, "" when any may have it.
func (t *term) stickyHolder(row *job.Job) string {
	d := groupKeyOf(row)
	if row.Placement == "" {
		return ""
	}
	shares := t.limiters.retain(d)
	defer t.limiters.unref(shares)
	if s := shares.sticky; s != nil && t.stickyAgentEligible(s, requirementOf(d)) {
		return s.holder
	}
	return ""
}
