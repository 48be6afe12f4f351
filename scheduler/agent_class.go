package scheduler

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// agentClass is a set of agents that serve the same queues, job types and versions. There are few classes
// even when there are many agents.
//
// The same struct also represents a pool. A pool is the set of agents that meet one
// agentRequirement.
type agentClass struct {
	classKey       string
	servedQueues   map[model.Key]struct{}
	servedHandlers map[handlerKey]struct{}
	// declaredTypes is nil unless the agents have type patterns. It includes withheld types, whose jobs
	// must not fall through to a wider pattern.
	declaredTypes map[string]string
	// enabledAgentCount is the number of enabled agents.
	//
	// availableAgents holds the agents that have credit, meaning that they can receive another job.
	//
	// queues has an entry for each queue whose groups have been offered to the class.
	enabledAgentCount int
	availableAgents   agentHeap
	queues            []*classQueue
	// fairQueueLinks has one link for each job queue that uses fair queuing. In classQueue.readyLinks,
	// this single link represents all of the queue's groups. The groups themselves are kept in a
	// fairQueue.
	fairQueueLinks map[model.Key]*groupClassLink
	// These fields are used only if the class is a pool:
	//   - poolRequirement describes the pool's members. It is nil for an ordinary class.
	//   - spreadZones is set if the pool uses spread placement.
	//   - selectorIndexKey is an index key that all members share.
	//   - selectorIsInvalid is set if the selector does not parse. The pool then matches no agent.
	poolRequirement   *agentRequirement
	spreadZones       *spreadZones
	selectorIndexKey  selector.IndexKey
	selectorIsInvalid bool
	poolMembership
	resourcePoolState
	// queuedForMatching is set while the class is in readyGroups.classesToMatch.
	queuedForMatching bool
}

// classQueue links a class to one queue's groups that have pending jobs.
type classQueue struct {
	key        model.Key
	readyLinks groupLinkHeap
}

// readyLinksOf returns the class's heap for a queue, and creates it on first use. A linear search is
// enough, because an agent serves at most 100 queues.
func (c *agentClass) readyLinksOf(queue model.Key) *groupLinkHeap {
	for _, q := range c.queues {
		if q.key == queue {
			return &q.readyLinks
		}
	}

	q := &classQueue{key: queue}
	c.queues = append(c.queues, q)
	return &q.readyLinks
}

// hasReadyLinks reports whether the class may have pending jobs.
func (c *agentClass) hasReadyLinks() bool {
	return slices.ContainsFunc(c.queues, func(q *classQueue) bool { return len(q.readyLinks) > 0 })
}

// serves reports whether the class's agents serve the requirement's queue, job type and pinned version.
// If they have type patterns, the job type is first resolved to the type or pattern that handles it.
func (c *agentClass) serves(r agentRequirement) bool {
	if _, ok := c.servedQueues[r.queue]; !ok {
		return false
	}
	if c.declaredTypes != nil {
		r.jobType = job.LookupType(c.declaredTypes, r.jobType)
	}
	_, ok := c.servedHandlers[handlerKey{r.jobType, r.pinnedVersion}]
	return ok
}

// declaredTypesOf maps each of an agent's types and patterns to itself, for job.LookupType.
func declaredTypesOf(a *model.Agent) map[string]string {
	types := make(map[string]string, len(a.Capabilities))
	for _, c := range a.Capabilities {
		types[c.Type] = c.Type
	}
	return types
}

func hasTypePatterns(a *model.Agent) bool {
	return slices.ContainsFunc(a.Capabilities, func(c job.Capability) bool { return job.IsTypePattern(c.Type) })
}

// classKeyOf returns a key that is equal for agents with the same namespace, queues and
// handler keys. Its separators are safe because a name cannot contain a space, and a version is printable.
func classKeyOf(a *model.Agent) string {
	queues := slices.Clone(a.Queues)
	slices.Sort(queues)

	types := make([]string, 0, len(a.Capabilities))
	for _, k := range handlerKeysOf(a) {
		types = append(types, k.jobType+" "+k.pinnedVersion)
	}
	if hasTypePatterns(a) {
		types = slices.AppendSeq(types, maps.Keys(declaredTypesOf(a)))
	}
	slices.Sort(types)

	return a.Namespace + "\n" + strings.Join(slices.Compact(queues), " ") + "\n" + strings.Join(slices.Compact(types), "\n")
}

// classKeyCache holds the latest results of classKeyOf, which sorts all of an agent's job types. After a failover,
// many agents of a few programs are enabled in a row.
type classKeyCache struct {
	entries [8]classKeyEntry
	next    int
}

type classKeyEntry struct {
	key          string
	namespace    string
	queues       []string
	capabilities []job.Capability
	// accepts holds the results of AcceptsJobs for unpinned and pinned jobs.
	accepts [2]bool
}

func (c *classKeyCache) keyOf(a *model.Agent) string {
	accepts := [2]bool{a.AcceptsJobs(false), a.AcceptsJobs(true)}
	for i := range c.entries {
		e := &c.entries[i]
		sameOffers := slices.Equal(e.queues, a.Queues) && slices.Equal(e.capabilities, a.Capabilities)
		if e.key != "" && e.namespace == a.Namespace && e.accepts == accepts && sameOffers {
			return e.key
		}
	}

	key := classKeyOf(a)
	c.entries[c.next] = classKeyEntry{key: key, namespace: a.Namespace, queues: a.Queues, capabilities: a.Capabilities, accepts: accepts}
	c.next = (c.next + 1) % len(c.entries)
	return key
}

// fairQueueLink returns the link to the class's fairQueue for a job queue, and creates it on first
// use.
func (c *agentClass) fairQueueLink(queue model.Key) *groupClassLink {
	queueLink := c.fairQueueLinks[queue]
	if queueLink == nil {
		queueLink = &groupClassLink{class: c, fairQueue: new(fairQueue)}
		if c.fairQueueLinks == nil {
			c.fairQueueLinks = make(map[model.Key]*groupClassLink)
		}
		c.fairQueueLinks[queue] = queueLink
	}
	return queueLink
}

// addToFairQueue adds the job group link.group to a fairQueue of this agent class.
func (c *agentClass) addToFairQueue(link *groupClassLink, first window.Job, now time.Duration) {
	queueLink := c.fairQueueLink(link.group.key.queue)
	queueLink.fairQueue.push(link, link.group.tenant(), first, now)
	c.readyLinksOf(link.group.key.queue).insertOrPromote(queueLink, first)
}

// removeReadyLink removes a group from the class's groups with pending jobs.
func (c *agentClass) removeReadyLink(link *groupClassLink) {
	if link.lane != nil {
		link.lane.fairQueue.remove(link)
	} else if link.InHeap() {
		c.readyLinksOf(link.group.key.queue).remove(link)
	}
}
