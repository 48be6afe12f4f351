package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
)

// A job with a sticky key goes to the agent that ran the previous job with the same key. This agent
// is called the key's holder. If the holder is busy, the job waits. The key moves to another agent
// in these cases:
//   - The holder's lease expires, or the holder shuts down.
//   - The holder is draining or cordoned.
//   - The holder does not meet a job's requirements.
//
// Each committed dispatch also stores the key's holder.

// stickyKeyState tracks the holder of a sticky key while pending or active jobs use the key.
type stickyKeyState struct {
	key model.Key
	// agentID is the ID of the agent that holds the key, or "" before the first dispatch.
	agentID  string
	groups   []*readyGroup
	refCount int
}

// stickyStore is the part of the state machine that stores the holders of sticky keys.
type stickyStore interface {
	StickyAgent(key model.Key) string
}

// retainStickyKey returns the stickyKeyState for key, creating it if needed, and increments its
// reference count.
func (pl *placement) retainStickyKey(key model.Key) *stickyKeyState {
	s := pl.stickyKeys[key]
	if s == nil {
		s = &stickyKeyState{key: key, agentID: pl.store.StickyAgent(key)}
		pl.stickyKeys[key] = s
	}
	s.refCount++
	return s
}

// isGoneOrLeaving reports whether the agent gives up a job's sticky key, depending on whether that job
// is pinned. A brief disconnection does not count.
func (a *agent) isGoneOrLeaving(pinned bool) bool {
	gone := a.leaseExpired || a.byeReceived
	return gone || !a.registration.AcceptsJobs(pinned) || a.registration.Status == job.AgentDraining
}

// stickyAgentEligible reports whether the agent that is assigned to a sticky key may run jobs with
// the given requirement.
func (pl *placement) stickyAgentEligible(sticky *stickyKeyState, requirement agentRequirement) bool {
	namespace, _ := sticky.key.Split()
	a := pl.agents.byKey[model.KeyOf(namespace, sticky.agentID)]
	if a == nil || a.isGoneOrLeaving(requirement.pinnedVersion != "") {
		return false
	}

	_, queue := requirement.queue.Split()
	if !a.registration.ServesVersion(queue, requirement.jobType, requirement.pinnedVersion) {
		return false
	}

	if !a.registration.Resources.Covers(requirement.resources.resources()) {
		return false
	}

	if selector.IsSimple(requirement.selectorText) {
		costBudget := budget.WithLimit(inlineSelectorCostLimit)
		sel, err := pl.selectorCache.Parse(requirement.selectorText)
		matches := err == nil && sel.MatchesWithin(a.selectorInput(), costBudget)
		if costBudget.Err() == nil {
			return matches
		}
	}

	// The selector is too expensive to evaluate here, so selectionLoop evaluates it later. Until
	// then, assume that the agent matches, and let the jobs wait for this agent.
	requirement.onlyAgentID = sticky.agentID
	c := pl.pools[requirement]
	return c == nil || !c.soleAgentMismatched
}

// requirementFor returns the requirement that an agent must meet to run the jobs of group g. If the
// group's sticky key is assigned to an agent that is still eligible, only that agent meets the
// requirement.
func (pl *placement) requirementFor(g *readyGroup) agentRequirement {
	r := requirementOf(g.key)
	if g.constraints != nil && g.constraints.stickyKey != nil && pl.stickyAgentEligible(g.constraints.stickyKey, r) {
		r.onlyAgentID = g.constraints.stickyKey.agentID
	}
	return r
}

// assignStickyKey makes the agent the holder of the group's sticky key, if the group has such a
// key.
func (pl *placement) assignStickyKey(g *readyGroup, a *agent) {
	if g.constraints == nil || g.constraints.stickyKey == nil || g.constraints.stickyKey.agentID == a.id {
		return
	}

	g.constraints.stickyKey.agentID = a.id
	for _, o := range slices.Clone(g.constraints.stickyKey.groups) {
		pl.reindexGroup(o)
	}
}

// recheckStickyGroups reindexes the job groups that a sticky key binds to the given agent. It is
// called when the agent may have become eligible or ineligible for jobs.
func (pl *placement) recheckStickyGroups(a *agent) {
	var groups []*readyGroup
	for c := range pl.poolsByIndexKey[agentIDIndexKey(a.id)] {
		if c.poolRequirement.onlyAgentID == a.id {
			groups = append(groups, pl.readyGroups.byRequirement[*c.poolRequirement]...)
		}
	}
	for _, g := range groups {
		pl.reindexGroup(g)
	}
}

// reindexGroup recomputes which agents may run a group's jobs, for example after its sticky key has
// moved. If the requirement has changed, it links the group to the new set of agents.
func (pl *placement) reindexGroup(g *readyGroup) {
	r := pl.requirementFor(g)
	if r == g.agentRequirement {
		return
	}

	pl.readyGroups.limiters.stopWaiting(g)
	g.removeReadyLinks()
	g.classLinks = nil
	pl.readyGroups.unindexGroup(g)
	pl.readyGroups.indexAndLinkGroup(g, r)
}

// stickyAgentID returns the ID of the agent that a job must wait for, or "" if any agent may run it.
func (pl *placement) stickyAgentID(row *model.Job) string {
	k := groupKeyOf(row)
	if row.Placement == "" {
		return ""
	}

	constraints := pl.readyGroups.limiters.retainConstraints(k)
	defer pl.readyGroups.limiters.unrefConstraints(constraints)
	if s := constraints.stickyKey; s != nil && pl.stickyAgentEligible(s, requirementOf(k)) {
		return s.agentID
	}
	return ""
}
