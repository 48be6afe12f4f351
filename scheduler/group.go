package scheduler

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// groupKey identifies the jobs that have the same agents and limits. They form one group, and a
// blocked group never delays another.
type groupKey struct {
	queue  job.Key
	typ    string
	claims job.ConstraintKey
}

func groupKeyOf(j *job.Job) groupKey {
	return groupKey{j.QueueKey(), j.Type, job.ConstraintKeyOf(j.Spec)}
}

// readyGroup is the waiting jobs with the same demand.
type readyGroup struct {
	key    groupKey
	window window.Window
	// constraints is what its jobs share with others, nil for nothing.
	constraints *constraints
	// blockedBy is what a gate has answered; nil while the group may go on. seat is its place
	// among those that wait for the same.
	blockedBy *blocker
	waitLink  groupLink
	// links has one entry for every class that serves the group.
	links []*groupLink
	// requirementIndex is its place in matching.offers, under offer.
	requirementIndex int
	requirement      requirement

	// refilling is set while a refill reads the database; late has what became
	// ready behind the window meanwhile, which the read may have missed.
	refilling    bool
	lateArrivals []window.Job

	// proposing counts the entries being proposed that hold submissions of this
	// group without an agent; barred is the log index up to which the feed must
	// have come before Prepare assigns anything again, so that it never overtakes
	// a submission that the window has yet to hear of.
	proposing    int
	waitForIndex uint64
	skippedBy    *preparation // the newest of those entries

	// bytes is the group's charge to the groupBudget, turns the number of evictions that it has
	// survived, and arrivals the number of jobs that were offered to its window.
	bytes, evictionsSurvived int
	arrivals                 uint64
}

// agentClass is all agents that serve the same queues and types. There are few classes
// even when there are many agents.
type agentClass struct {
	signature string
	queues    map[job.Key]struct{}
	types     map[string]struct{}
	// size counts the connected agents; free has those with credit.
	size      int
	available agentHeap
	ready     groupHeap
	// fairQueues stand in work for the queues in which tenants take turns.
	fairQueues map[job.Key]*groupLink
	// pool holds the queue, type and selector of a pool, and is nil for other classes. zones groups
	// the pool's agents by a label for spread placement, or is nil. fact holds for every agent in
	// the pool. nobody is set if the selector is invalid, so that no agent matches.
	pool            *requirement
	zones           *spreadZones
	fact            selector.IndexKey
	invalidSelector bool
	poolMembership
	// active means that the class is in the term's list of those to be matched.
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

// addFair puts a group among those whose tenants take turns.
func (c *agentClass) addFair(m *groupLink, first window.Job) {
	all := c.fairQueues[m.group.key.queue]
	if all == nil {
		all = &groupLink{class: c, fairQueue: new(fairQueue)}
		if c.fairQueues == nil {
			c.fairQueues = make(map[job.Key]*groupLink)
		}
		c.fairQueues[m.group.key.queue] = all
	}
	all.fairQueue.push(m, first)
	c.ready.push(all, first)
}

// removeLink takes a group out of the class's work.
func (c *agentClass) removeLink(m *groupLink) {
	if m.lane != nil {
		m.lane.owner.remove(m)
	} else {
		c.ready.remove(m)
	}
}

// tenant is the one whose turns the group takes, nil when it has none.
func (g *readyGroup) tenant() *tenant {
	if g.constraints == nil {
		return nil
	}
	return g.constraints.tenant
}

// head is the group's first job, as far as it is known.
func (g *readyGroup) head() window.Job {
	if first, ok := g.window.Head(); ok {
		return first
	}
	if !g.window.Complete {
		return window.Start
	}
	return window.Job{Priority: -1}
}

// requirement is what an agent may offer: to execute jobs of a type from a queue, and to be what they
// require; "" is nothing. Those who do stand in line as placement says.
type requirement struct {
	queue               job.Key
	typ                 string
	requires, placement string
	// agent is the only one that is meant; "" is any.
	agent string
}

// needsPool reports whether the agents for it are a pool.
func (o *requirement) needsPool() bool { return o.requires != "" || o.placement != "" || o.agent != "" }

// groupLink is a group in the eyes of a class: it has a place in the class's heap
// while the group has work and no gate refuses it.
type groupLink struct {
	class *agentClass
	group *readyGroup
	// lane is the place of its tenant, when tenants take turns. rota, of a member without a
	// group, is all of them in a queue.
	lane      *tenantLane
	fairQueue *fairQueue
	// head is the group's head as it was when the place was computed; the real
	// head may be later.
	head window.Job
	// heapIndex is the index in the heap plus one; 0 means not in it.
	heapIndex int
}

// served reports whether a connected agent serves the group.
func (g *readyGroup) served() bool { return len(g.links) > 0 }

// shrinkIfUnserved gives up a large window that nobody can take anything from. So memory is
// bounded by the groups that are served, however many others there are.
func (g *readyGroup) shrinkIfUnserved() {
	if !g.served() && (g.window.Len() > unservedWindowSize || g.window.Len() > 0 && g.window.OverBudget()) {
		g.window.Clear()
	}
}

// unservedWindowSize is the most jobs that a window holds while no agent serves its group.
const unservedWindowSize = 256
