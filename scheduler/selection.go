package scheduler

import (
	"context"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/selector"
)

// Selectors are user input, and their cost multiplies with the number of agents and pools. So an
// operation under the mutex evaluates only simple selectors, and only for inlineSelectorSteps. Everything
// else, including the compilation of CEL, is left to selectionLoop, which works on snapshots
// without the mutex. An agent joins or leaves such a pool a moment later.

const (
	// inlineSelectorSteps is the budget for selectors when a pool is created, an agent is enabled or a
	// heartbeat arrives.
	inlineSelectorSteps = 2000
	// selectorStepsPerSlice is the work that selectionLoop does for one namespace before it turns to the next.
	selectorStepsPerSlice = 50_000
)

// poolMembership is the state of a pool's membership.
type poolMembership struct {
	members map[*agent]*agentHeapEntry
	// chargedBytes is the part of the group budget that the members use, in bytes.
	chargedBytes int
	// pendingAgents has the agents that wait for selectionLoop; allPending means all candidates.
	pendingAgents map[*agent]struct{}
	allPending    bool
	// simpleSelector is set if the selector may be evaluated under the mutex.
	simpleSelector bool
	// compiled is set once the selector is parsed and the pool is indexed by its index key.
	compiled bool
	// queued is set while the pool waits for selectionLoop or is being evaluated by it.
	queued bool
	// evaluated is set once selectionLoop has evaluated the selector.
	evaluated bool
	closed    bool
	// agentMismatched is set in a pool for a single agent if selectionLoop found that it does not match.
	agentMismatched bool
}

// matchInline reports whether an agent belongs to a pool, if that can be decided within b.
func (c *agentClass) matchInline(a *agent, cache *selector.Cache, b *budget.Budget) (member, decided bool) {
	switch {
	case !c.isCandidate(a):
		return false, true
	case c.poolRequirement.requires == "":
		return true, true
	case !c.simpleSelector || c.queued || b.Err() != nil:
		return false, false
	}
	s, err := cache.ParseWithin(c.poolRequirement.requires, b)
	member = err == nil && s.MatchesWithin(a.selectorInput(), b)
	return member, b.Err() == nil
}

// updateMembership updates an agent's membership of a pool, now or by way of selectionLoop.
func (pl *placement) updateMembership(a *agent, c *agentClass, b *budget.Budget) {
	if member, decided := c.matchInline(a, &pl.selectorCache, b); decided {
		pl.setMember(a, c, member)
		return
	}
	if !c.allPending {
		if c.pendingAgents == nil {
			c.pendingAgents = make(map[*agent]struct{})
		}
		c.pendingAgents[a] = struct{}{}
	}
	pl.enqueueSelection(c)
}

// enqueueSelection hands a pool to selectionLoop.
func (pl *placement) enqueueSelection(c *agentClass) {
	if c.queued {
		return
	}
	c.queued = true
	namespace, _ := c.poolRequirement.queue.Split()
	pl.pendingPools[namespace] = append(pl.pendingPools[namespace], c)
	kick(pl.kick)
}

// selectionRound is the work of selectionLoop for one pool: compiling its selector, or evaluating it for
// some agents. Its results take effect together, so placement never chooses from part of a new pool.
type selectionRound struct {
	pool        *agentClass
	compileOnly bool
	selector    *selector.Selector
	err         error

	agents    []*agent
	snapshots []selector.Agent
	matches   []bool
}

// selectionLoop runs one round per namespace at a time, in slices, so that expensive selectors
// delay only the other selectors of their own namespace. mu is the mutex that guards pl.
func (pl *placement) selectionLoop(ctx context.Context, mu *sync.Mutex) error {
	rounds := make(map[string]*selectionRound)
	for ctx.Err() == nil {
		mu.Lock()
		pl.startRounds(rounds)
		mu.Unlock()
		if len(rounds) == 0 {
			select {
			case <-ctx.Done():
			case <-pl.kick:
			}
		}
		for namespace, r := range rounds {
			if r.runSlice(&pl.selectorCache) {
				delete(rounds, namespace)
				mu.Lock()
				pl.finishRound(r)
				mu.Unlock()
			}
		}
	}
	return nil
}

// startRounds starts a round for each namespace that has a waiting pool and no round.
func (pl *placement) startRounds(rounds map[string]*selectionRound) {
	for namespace, queue := range pl.pendingPools {
		for len(queue) > 0 && rounds[namespace] == nil {
			if !queue[0].closed {
				rounds[namespace] = pl.newRound(queue[0])
			}
			queue[0], queue = nil, queue[1:]
		}
		if pl.pendingPools[namespace] = queue; len(queue) == 0 {
			delete(pl.pendingPools, namespace)
		}
	}
}

func (pl *placement) newRound(c *agentClass) *selectionRound {
	r := &selectionRound{pool: c, compileOnly: !c.compiled}
	candidates := c.pendingAgents
	if c.allPending {
		candidates = pl.agentsByIndexKey[c.indexKey]
	}
	c.pendingAgents, c.allPending = nil, false
	for a := range candidates {
		if a.class != nil && c.isCandidate(a) {
			r.agents = append(r.agents, a)
			r.snapshots = append(r.snapshots, selector.Agent{Agent: a.rowSnapshot, Gauges: a.gauges})
		}
	}
	return r
}

// runSlice does one slice of a round, without the mutex, and reports whether the round is complete.
func (r *selectionRound) runSlice(cache *selector.Cache) bool {
	if r.selector == nil && (r.compileOnly || len(r.agents) > 0) {
		r.selector, r.err = cache.Parse(r.pool.poolRequirement.requires)
	}
	if r.compileOnly {
		return true
	}
	// The selector's own limit ends each evaluation long before this budget does.
	b := budget.WithLimit(2 * selectorStepsPerSlice)
	for len(r.matches) < len(r.agents) && b.Used() < selectorStepsPerSlice {
		r.matches = append(r.matches, r.err == nil && r.selector.MatchesWithin(r.snapshots[len(r.matches)], b))
	}
	return len(r.matches) == len(r.agents)
}

// finishRound applies the results of a round.
func (pl *placement) finishRound(r *selectionRound) {
	c := r.pool
	if c.queued = false; c.closed {
		return
	}
	if r.compileOnly {
		pl.initPool(c, r.selector, r.err)
		c.agentMismatched = c.invalidSelector
	} else {
		c.evaluated = true
	}
	for i, a := range r.agents {
		// An agent that was enabled again in the meantime has a new snapshot, and will be evaluated
		// again.
		if a.class != nil && a.rowSnapshot == r.snapshots[i].Agent {
			pl.setMember(a, c, r.matches[i])
			c.agentMismatched = !r.matches[i]
		}
	}
	pl.updatePoolBudget(c)
	pl.ready.wakeClass(c)
	if len(c.pendingAgents) > 0 {
		pl.enqueueSelection(c)
	}
	if c.poolRequirement.onlyAgentID != "" && c.agentMismatched {
		for _, g := range slices.Clone(pl.ready.byRequirement[*c.poolRequirement]) {
			pl.reindexGroup(g)
		}
	}
}
