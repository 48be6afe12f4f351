package scheduler

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// agentClass is the set of agents that serve the same queues and types, or a pool. There are few
// classes even when there are many agents.
type agentClass struct {
	signature string
	queues    map[job.Key]struct{}
	types     map[string]struct{}
	// agentCount counts the enabled agents. availableAgents has those with credit, and readyGroupLinks
	// has the groups with pending jobs.
	agentCount      int
	availableAgents agentHeap
	readyLinks      groupHeap
	// fairQueues has, for each queue with fair queuing, the one link that represents it in
	// readyGroupLinks.
	fairQueues map[job.Key]*groupLink
	// poolRequirement is the requirement of a pool, and nil for other classes. spreadZones is set for
	// spread placement. selectorIndexKey applies to every agent in the pool. No agent matches if
	// invalidSelector is set.
	poolRequirement *agentRequirement
	zones           *spreadZones
	indexKey        selector.IndexKey
	invalidSelector bool
	poolMembership
	// active is set while the class is in readyGroups.activeClasses.
	active bool
}

func (c *agentClass) serves(k groupKey) bool {
	if _, ok := c.queues[k.queue]; !ok {
		return false
	}
	_, ok := c.types[k.typ]
	return ok
}

// classSignature is equal for agents that serve the same. Names hold no spaces.
func classSignature(a *job.Agent) string {
	queues := slices.Clone(a.Queues)
	slices.Sort(queues)
	types := make([]string, 0, len(a.Capabilities))
	for _, c := range a.Capabilities {
		types = append(types, c.Type)
	}
	slices.Sort(types)
	return a.Namespace + "\n" + strings.Join(slices.Compact(queues), " ") + "\n" + strings.Join(slices.Compact(types), " ")
}

// addToFairQueue puts a group among those whose tenants take turns.
func (c *agentClass) addToFairQueue(m *groupLink, first window.Job) {
	queueLink := c.fairQueues[m.group.key.queue]
	if queueLink == nil {
		queueLink = &groupLink{class: c, fairQueue: new(fairQueue)}
		if c.fairQueues == nil {
			c.fairQueues = make(map[job.Key]*groupLink)
		}
		c.fairQueues[m.group.key.queue] = queueLink
	}
	queueLink.fairQueue.push(m, first)
	c.readyLinks.push(queueLink, first)
}

// removeLink takes a group out of the class's work.
func (c *agentClass) removeLink(m *groupLink) {
	if m.lane != nil {
		m.lane.owner.remove(m)
	} else {
		c.readyLinks.remove(m)
	}
}
