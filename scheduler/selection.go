package scheduler

import (
	"context"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// Evaluating selectors can be expensive. Selectors are user input, and the total cost grows with
// the number of agents and pools. Code that holds the mutex therefore evaluates only simple
// selectors, and only up to inlineSelectorCostLimit.
//
// selectionLoop does all other work, including compiling CEL. It uses snapshots of the agents and
// does not hold the mutex. If a pool depends on selectionLoop, its members are updated after a
// short delay.

// inlineSelectorCostLimit is the cost budget for evaluating selectors while the mutex is held.
// Such evaluations happen when a pool is created, an agent is enabled or a heartbeat arrives.
const inlineSelectorCostLimit = 2000

// selectorPhase is how far a pool's selector has been processed.
type selectorPhase uint8

const (
	selectorNew       selectorPhase = iota
	selectorCompiled                // parsed, and the pool is in placement.poolsByIndexKey
	selectorEvaluated               // selectionLoop has evaluated it at least once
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
	selectorPhase    selectorPhase
	// evaluationQueued is set while the pool waits for selectionLoop or is being evaluated by it.
	evaluationQueued bool
	closed           bool
	// soleAgentMismatched applies to a pool that is restricted to one agent. It is set if
	// selectionLoop found that this agent does not match the pool's selector.
	soleAgentMismatched bool
}

// matchSelectorInline tries to decide immediately whether an agent belongs to the pool c.
//
// It returns decided == false if the pool's selector is too complex to evaluate here, or if the
// budget runs out. The caller must then leave the decision to selectionLoop.
func (c *agentClass) matchSelectorInline(a *agent, cache *selector.Cache, costBudget *budget.Budget) (member, decided bool) {
	switch {
	case !c.isPoolCandidate(a):
		return false, true
	case c.poolRequirement.selectorText == "":
		return true, true
	case !c.selectorIsSimple || c.evaluationQueued || costBudget.Err() != nil:
		return false, false
	}

	sel, err := cache.ParseWithin(c.poolRequirement.selectorText, costBudget)
	member = err == nil && sel.MatchesWithin(a.selectorInput(), costBudget)
	return member, costBudget.Err() == nil
}

// updateMembership decides whether the agent belongs to the pool. If the pool's selector is too
// expensive to evaluate here, selectionLoop makes the decision later.
func (pl *placement) updateMembership(a *agent, pool *agentClass, costBudget *budget.Budget) {
	if member, decided := pool.matchSelectorInline(a, &pl.selectorCache, costBudget); decided {
		pl.setPoolMembership(a, pool, member)
		return
	}

	if !pool.evaluateAllAgents {
		if pool.agentsToEvaluate == nil {
			pool.agentsToEvaluate = make(map[*agent]struct{})
		}
		pool.agentsToEvaluate[a] = struct{}{}
	}
	pl.queueSelectorEvaluation(pool)
}

// queueSelectorEvaluation hands a pool to selectionLoop.
func (pl *placement) queueSelectorEvaluation(c *agentClass) {
	if c.evaluationQueued {
		return
	}
	c.evaluationQueued = true
	pl.poolsAwaitingSelection = append(pl.poolsAwaitingSelection, c)
	chanutil.Notify(pl.selectionWakeup)
}

// selectionRound is one unit of work for selectionLoop. A round either compiles a pool's selector,
// or evaluates the selector for a set of agents. All results of a round take effect together, so an
// agent is never chosen from a new pool that is only partly filled.
type selectionRound struct {
	pool        *agentClass
	compileOnly bool
	selector    *selector.Selector
	compileErr  error

	agents         []*agent
	agentSnapshots []selector.AgentAttributes
	matchResults   []bool
}

// selectionLoop evaluates selectors in the background, one round at a time. mu is the mutex that guards pl.
func (pl *placement) selectionLoop(ctx context.Context, mu *sync.Mutex) {
	for chanutil.Wait(ctx, pl.selectionWakeup) {
		mu.Lock()
		for len(pl.poolsAwaitingSelection) > 0 && ctx.Err() == nil {
			round := pl.nextSelectionRound()
			mu.Unlock()
			round.evaluate(ctx, &pl.selectorCache)
			mu.Lock()
			pl.finishSelectionRound(round)
		}
		mu.Unlock()
	}
}

// nextSelectionRound takes the first waiting pool and the agents to evaluate for it.
func (pl *placement) nextSelectionRound() *selectionRound {
	pool := pl.poolsAwaitingSelection[0]
	pl.poolsAwaitingSelection[0] = nil
	pl.poolsAwaitingSelection = pl.poolsAwaitingSelection[1:]

	round := &selectionRound{pool: pool, compileOnly: pool.selectorPhase == selectorNew}
	candidates := pool.agentsToEvaluate
	if pool.evaluateAllAgents {
		candidates = pl.agentsByIndexKey[pool.selectorIndexKey]
	}
	pool.agentsToEvaluate = nil
	pool.evaluateAllAgents = false

	for a := range candidates {
		if !pool.closed && a.class != nil && pool.isPoolCandidate(a) {
			round.agents = append(round.agents, a)
			round.agentSnapshots = append(round.agentSnapshots, selector.AgentAttributes{Agent: a.registrationSnapshot, Gauges: a.gauges})
		}
	}
	return round
}

// evaluate does the work of a round. It runs without the mutex. Once ctx is done, no further agent matches.
func (r *selectionRound) evaluate(ctx context.Context, cache *selector.Cache) {
	r.selector, r.compileErr = cache.Parse(r.pool.poolRequirement.selectorText)
	for _, a := range r.agentSnapshots {
		matches := r.compileErr == nil && ctx.Err() == nil && r.selector.MatchesWithin(a, budget.Unlimited())
		r.matchResults = append(r.matchResults, matches)
	}
}

// finishSelectionRound applies the results of a round.
func (pl *placement) finishSelectionRound(round *selectionRound) {
	pool := round.pool
	pool.evaluationQueued = false
	if pool.closed {
		return
	}

	if round.compileOnly {
		pl.initPool(pool, round.selector, round.compileErr)
		pool.soleAgentMismatched = pool.selectorIsInvalid
	} else {
		pool.selectorPhase = selectorEvaluated
	}

	for i, a := range round.agents {
		// The agent may have changed while the selector was being evaluated. Ignore the result if
		// the agent is now disabled. Also ignore it if the agent has a new snapshot because it was
		// enabled again. In that case, the selector will be evaluated again.
		if a.class != nil && a.registrationSnapshot == round.agentSnapshots[i].Agent {
			pl.setPoolMembership(a, pool, round.matchResults[i])
			pool.soleAgentMismatched = !round.matchResults[i]
		}
	}

	pl.updatePoolMemoryCharge(pool)
	pl.readyGroups.queueClassForMatching(pool)
	if len(pool.agentsToEvaluate) > 0 {
		pl.queueSelectorEvaluation(pool)
	}

	// The pool was for the holder of a sticky key, which has turned out not to match the selector. Reindexing
	// lets the waiting groups use other agents.
	if pool.poolRequirement.onlyAgentID != "" && pool.soleAgentMismatched {
		for _, g := range slices.Clone(pl.readyGroups.byRequirement[*pool.poolRequirement]) {
			pl.reindexGroup(g)
		}
	}
}
