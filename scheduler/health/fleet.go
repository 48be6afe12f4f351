package health

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
)

// fleet indexes a namespace's agents on demand, so that a check does not visit every agent for every job type.
type fleet struct {
	agentsByQueue map[string][]*model.Agent
	poolsByQueue  map[string]map[handler][]*pool
}

// handler is a job type and a version of its handler. The version "" matches every version.
type handler struct{ jobType, version string }

// anyPattern is the only key of the pools that have type patterns.
var anyPattern = handler{jobType: "*"}

// pool is the agents of a queue that have the same handlers.
type pool struct {
	agents   []*model.Agent
	supplies map[demand]supply
}

// demand is what a job requires of an agent, other than a queue and a handler.
type demand struct {
	selector  string
	pinned    bool
	resources string
}

// supply counts the agents that have a job's queue and handler, by whether they can take the job.
type supply struct {
	usable, cordoned, offline, mismatched int
	// tooSmall counts the mismatched agents that lack only resources.
	tooSmall int
	// returning counts the cordoned agents whose cordon has an end time.
	returning int
}

func (s supply) connected() int { return s.usable + s.cordoned + s.mismatched }

// pools returns the pools of the agents that have a queue and a handler.
func (n *namespace) pools(queue string, h handler) []*pool {
	f := &n.fleet
	if f.agentsByQueue == nil {
		*f = fleet{agentsByQueue: map[string][]*model.Agent{}, poolsByQueue: map[string]map[handler][]*pool{}}
		for _, a := range n.agents {
			for _, q := range a.Queues {
				f.agentsByQueue[q] = append(f.agentsByQueue[q], a)
			}
		}
	}
	if f.poolsByQueue[queue] == nil {
		f.poolsByQueue[queue] = newPools(f.agentsByQueue[queue])
	}

	byHandler := f.poolsByQueue[queue]
	// The index finds only exact matches. Type patterns, and versions that may name an ancestor, have to be
	// tested against each pool. All agents of a pool have the same handlers, so testing one is enough.
	if withPatterns := byHandler[anyPattern]; len(withPatterns) > 0 || model.MayNameAncestor(h.version) {
		ofType := slices.Concat(withPatterns, byHandler[handler{jobType: h.jobType}])
		return slices.DeleteFunc(ofType, func(p *pool) bool { return !p.agents[0].SatisfiesPin(h.jobType, h.version) })
	}
	return byHandler[h]
}

// newPools groups the agents that have the same handlers, and indexes the groups by handler.
func newPools(agents []*model.Agent) map[handler][]*pool {
	seed := maphash.MakeSeed()
	byHash := map[uint64]*pool{}
	byHandler := map[handler][]*pool{}
	for _, agent := range agents {
		var hash uint64 // a sum, so that the order of the handlers does not matter
		for i := range agent.Capabilities {
			hash += maphash.Comparable(seed, handler{agent.Capabilities[i].Type, agent.Capabilities[i].Version})
		}

		p := byHash[hash]
		if p == nil {
			p = &pool{supplies: map[demand]supply{}}
			byHash[hash] = p
			for _, h := range indexKeysOf(agent) {
				byHandler[h] = append(byHandler[h], p)
			}
		}
		p.agents = append(p.agents, agent)
	}
	return byHandler
}

func indexKeysOf(a *model.Agent) (keys []handler) {
	for _, c := range a.Capabilities {
		if job.IsTypePattern(c.Type) {
			return []handler{anyPattern}
		}
		keys = append(keys, handler{c.Type, ""}, handler{c.Type, c.Version})
	}
	return slices.Compact(keys)
}

// supplyFor counts the agents for the jobs that have a queue, a handler, a selector and resources. It returns
// an error if the selector is invalid. Ignore the results if the budget is exhausted.
func (c *Checker) supplyFor(
	n *namespace, queue string, h handler, requires string, needs job.Resources, work *budget.Budget,
) (sum supply, err error) {
	parsed, err := c.selectors.ParseWithin(requires, work)
	if err != nil {
		return sum, err
	}

	// Waiting for a gauge, such as the load, is normal. If it takes too long, the backlog is old.
	matches := func(a *model.Agent) bool {
		return requires == "" || parsed.NeedsGauges() || parsed.MatchesWithin(selector.AgentAttributes{Agent: a}, work)
	}

	wanted := demand{selector: requires, pinned: h.version != "", resources: needs.String()}
	for _, p := range n.pools(queue, h) {
		counts, ok := p.supplies[wanted]
		if !ok {
			counts = n.countSupply(p.agents, wanted.pinned, needs, matches)
			if work.Err() == nil {
				p.supplies[wanted] = counts
			}
		}

		sum.usable += counts.usable
		sum.cordoned += counts.cordoned
		sum.offline += counts.offline
		sum.mismatched += counts.mismatched
		sum.tooSmall += counts.tooSmall
		sum.returning += counts.returning
		if sum.usable >= enoughAgents {
			break
		}
	}
	return sum, nil
}

// enoughAgents is the number of usable agents at which counting stops.
const enoughAgents = 100

// countSupply classifies agents. One that was only just disconnected or cordoned is usable, because it may be restarting.
func (n *namespace) countSupply(
	agents []*model.Agent, pinned bool, needs job.Resources, matches func(*model.Agent) bool,
) (counts supply) {
	grace := n.settings.HealthGrace
	for _, a := range agents {
		switch {
		case counts.usable == enoughAgents:
			return counts
		case n.wentOffline(a) && a.Resources.Covers(needs) && matches(a):
			counts.offline++
		case a.Status.Offline() && n.now.Sub(a.DisconnectedAt) >= grace:
			continue
		case !matches(a):
			counts.mismatched++
		case !a.Resources.Covers(needs):
			counts.mismatched++
			counts.tooSmall++
		case a.CordonBlocks(pinned) && n.now.Sub(a.Cordoned.At) >= grace:
			counts.cordoned++
			if a.Cordoned.Until != 0 {
				counts.returning++
			}
		default:
			counts.usable++
		}
	}
	return counts
}

// wentOffline reports whether an agent recently disconnected without shutting down. Cordoned agents are
// already out of service.
func (n *namespace) wentOffline(a *model.Agent) bool {
	overdue := n.now.Sub(a.DisconnectedAt) - n.settings.HealthGrace
	inWindow := overdue >= 0 && overdue < n.settings.HealthWindow
	return isMissing(a) && inWindow
}

// isServed reports whether a connected agent has a queue and a handler.
func (c *Checker) isServed(ctx context.Context, n *namespace, queue string, h handler) bool {
	s, err := c.supplyFor(n, queue, h, "", nil, budget.New(ctx, selectorBudget))
	return err != nil || s.connected() > 0 // the empty selector fails only if ctx has ended
}
