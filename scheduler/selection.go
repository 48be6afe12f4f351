package scheduler

import (
	"context"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/selector"
)

// Evaluating selectors can be expensive. Selectors are user input, and the total cost grows with
// the number of agents and pools. Code that holds the mutex therefore evaluates only simple
// selectors, and only up to inlineSelectorCostLimit.
//
// selectionLoop does all other work, including compiling CEL. It uses snapshots of the agents and
// does not hold the mutex. If a pool depends on selectionLoop, its members are updated after a
// short delay.

const (
	// inlineSelectorCostLimit is the cost budget for evaluating selectors while the mutex is held.
	// Such evaluations happen when a pool is created, an agent is enabled or a heartbeat arrives.
	inlineSelectorCostLimit = 2000
	// selectorCostPerSlice is the amount of work that selectionLoop does for one namespace before
	// it moves to the next.
	selectorCostPerSlice = 50_000
)

// poolMembership holds a pool's members and the state of evaluating its selector.
type poolMembership struct {
	members map[*agent]*agentHeapEntry
	// chargedBytes is the memory charged to the groupMemoryBudget for the members.
	chargedBytes int
	// agentsToEvaluate holds the agents that selectionLoop must evaluate. If evaluateAllAgents is
	// set, selectionLoop must evaluate all candidates instead.
	agentsToEvaluate  map[*agent]struct{}
	evaluateAllAgents bool
	// selectorIsSimple is set if the selector is cheap enough to evaluate while holding the
	// scheduler's mutex. See selector.IsSimple.
	selectorIsSimple bool
	// selectorCompiled is set once the selector has been parsed and the pool has been added to
	// placement.poolsByIndexKey.
	selectorCompiled bool
	// evaluationQueued is set while the pool waits for selectionLoop or is being evaluated by it.
	evaluationQueued bool
	// selectorEvaluated is set once selectionLoop has evaluated the selector.
	selectorEvaluated bool
	closed            bool
	// soleAgentMismatched applies to a pool that is restricted to one agent. It is set if
	// selectionLoop found that this agent does not match the pool's selector.
	soleAgentMismatched bool
}

// matchSelectorInline tries to decide immediately whether an agent belongs to the pool c.
//
// It returns decided == false if the pool's selector is too complex to evaluate here, or if the
// budget b runs out. The caller must then leave the decision to selectionLoop.
func (c *agentClass) matchSelectorInline(a *agent, cache *selector.Cache, b *budget.Budget) (member, decided bool) {
	switch {
	case !c.isPoolCandidate(a):
		return false, true
	case c.poolRequirement.selectorText == "":
		return true, true
	case !c.selectorIsSimple || c.evaluationQueued || b.Err() != nil:
		return false, false
	}
	s, err := cache.ParseWithin(c.poolRequirement.selectorText, b)
	member = err == nil && s.MatchesWithin(a.selectorInput(), b)
	return member, b.Err() == nil
}

// updateMembership decides whether the agent belongs to the pool c. If the pool's selector is too
// expensive to evaluate here, selectionLoop makes the decision later.
func (pl *placement) updateMembership(a *agent, c *agentClass, b *budget.Budget) {
	if member, decided := c.matchSelectorInline(a, &pl.selectorCache, b); decided {
		pl.setPoolMembership(a, c, member)
		return
	}
	if !c.evaluateAllAgents {
		if c.agentsToEvaluate == nil {
			c.agentsToEvaluate = make(map[*agent]struct{})
		}
		c.agentsToEvaluate[a] = struct{}{}
	}
	pl.queueSelectorEvaluation(c)
}

// queueSelectorEvaluation hands a pool to selectionLoop.
func (pl *placement) queueSelectorEvaluation(c *agentClass) {
	if c.evaluationQueued {
		return
	}
	c.evaluationQueued = true
	namespace, _ := c.poolRequirement.queue.Split()
	pl.poolsAwaitingSelection[namespace] = append(pl.poolsAwaitingSelection[namespace], c)
	chanutil.Notify(pl.selectionWakeup)
}

// selectorEvalBatch is one unit of work for selectionLoop. A round either compiles a pool's selector,
// or evaluates the selector for a set of agents. All results of a round take effect together, so an
// agent is never chosen from a new pool that is only partly filled.
type selectorEvalBatch struct {
	pool        *agentClass
	compileOnly bool
	selector    *selector.Selector
	compileErr  error

	agents         []*agent
	agentSnapshots []selector.AgentAttributes
	matchResults   []bool
}

// selectionLoop evaluates selectors in the background. Each namespace has at most one round in
// progress. The loop does a small slice of work for each namespace in turn, so an expensive
// selector delays only its own namespace. mu is the mutex that guards pl.
func (pl *placement) selectionLoop(ctx context.Context, mu *sync.Mutex) error {
	rounds := make(map[string]*selectorEvalBatch)
	for ctx.Err() == nil {
		mu.Lock()
		pl.startSelectionRounds(rounds)
		mu.Unlock()
		if len(rounds) == 0 {
			select {
			case <-ctx.Done():
			case <-pl.selectionWakeup:
			}
		}
		for namespace, r := range rounds {
			if r.evaluateSlice(&pl.selectorCache) {
				delete(rounds, namespace)
				mu.Lock()
				pl.finishSelectionRound(r)
				mu.Unlock()
			}
		}
	}
	return nil
}

// startSelectionRounds starts a round for each namespace that has a waiting pool and no round.
func (pl *placement) startSelectionRounds(rounds map[string]*selectorEvalBatch) {
	for namespace, queue := range pl.poolsAwaitingSelection {
		for len(queue) > 0 && rounds[namespace] == nil {
			if !queue[0].closed {
				rounds[namespace] = pl.newSelectionRound(queue[0])
			}
			queue[0], queue = nil, queue[1:]
		}
		if pl.poolsAwaitingSelection[namespace] = queue; len(queue) == 0 {
			delete(pl.poolsAwaitingSelection, namespace)
		}
	}
}

func (pl *placement) newSelectionRound(c *agentClass) *selectorEvalBatch {
	r := &selectorEvalBatch{pool: c, compileOnly: !c.selectorCompiled}
	candidates := c.agentsToEvaluate
	if c.evaluateAllAgents {
		candidates = pl.agentsByIndexKey[c.selectorIndexKey]
	}
	c.agentsToEvaluate, c.evaluateAllAgents = nil, false
	for a := range candidates {
		if a.class != nil && c.isPoolCandidate(a) {
			r.agents = append(r.agents, a)
			r.agentSnapshots = append(r.agentSnapshots, selector.AgentAttributes{Agent: a.registrationSnapshot, Gauges: a.gauges})
		}
	}
	return r
}

// evaluateSlice continues a selection round until the round is complete or has cost
// selectorCostPerSlice. It reports whether the round is complete. It runs without the mutex.
func (r *selectorEvalBatch) evaluateSlice(cache *selector.Cache) bool {
	if r.selector == nil && (r.compileOnly || len(r.agents) > 0) {
		r.selector, r.compileErr = cache.Parse(r.pool.poolRequirement.selectorText)
	}
	if r.compileOnly {
		return true
	}
	// The loop below starts no new evaluation once it has spent selectorCostPerSlice. Set the
	// budget to twice that amount, so that the last evaluation can finish. That is enough, because
	// a single evaluation is limited to much less than selectorCostPerSlice.
	b := budget.WithLimit(2 * selectorCostPerSlice)
	for len(r.matchResults) < len(r.agents) && b.Used() < selectorCostPerSlice {
		r.matchResults = append(r.matchResults, r.compileErr == nil && r.selector.MatchesWithin(r.agentSnapshots[len(r.matchResults)], b))
	}
	return len(r.matchResults) == len(r.agents)
}

// finishSelectionRound applies the results of a round.
func (pl *placement) finishSelectionRound(r *selectorEvalBatch) {
	c := r.pool
	if c.evaluationQueued = false; c.closed {
		return
	}
	if r.compileOnly {
		pl.initPool(c, r.selector, r.compileErr)
		c.soleAgentMismatched = c.selectorIsInvalid
	} else {
		c.selectorEvaluated = true
	}
	for i, a := range r.agents {
		// The agent may have changed while the selector was being evaluated. Ignore the result if
		// the agent is now disabled. Also ignore it if the agent has a new snapshot because it was
		// enabled again. In that case, the selector will be evaluated again.
		if a.class != nil && a.registrationSnapshot == r.agentSnapshots[i].Agent {
			pl.setPoolMembership(a, c, r.matchResults[i])
			c.soleAgentMismatched = !r.matchResults[i]
		}
	}
	pl.updatePoolMemoryCharge(c)
	pl.readyGroups.queueClassForMatching(c)
	if len(c.agentsToEvaluate) > 0 {
		pl.queueSelectorEvaluation(c)
	}
	if c.poolRequirement.onlyAgentID != "" && c.soleAgentMismatched {
		for _, g := range slices.Clone(pl.readyGroups.byRequirement[*c.poolRequirement]) {
			pl.reindexGroup(g)
		}
	}
}
