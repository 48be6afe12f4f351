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
			r := pl.nextSelectionRound()
			mu.Unlock()
			r.evaluate(ctx, &pl.selectorCache)
			mu.Lock()
			pl.finishSelectionRound(r)
		}
		mu.Unlock()
	}
}

// nextSelectionRound takes the first waiting pool and the agents to evaluate for it.
func (pl *placement) nextSelectionRound() *selectionRound {
	c := pl.poolsAwaitingSelection[0]
	pl.poolsAwaitingSelection[0] = nil
	pl.poolsAwaitingSelection = pl.poolsAwaitingSelection[1:]
	r := &selectionRound{pool: c, compileOnly: c.selectorPhase == selectorNew}
	candidates := c.agentsToEvaluate
	if c.evaluateAllAgents {
		candidates = pl.agentsByIndexKey[c.selectorIndexKey]
	}
	c.agentsToEvaluate = nil
	c.evaluateAllAgents = false
	for a := range candidates {
		if !c.closed && a.class != nil && c.isPoolCandidate(a) {
			r.agents = append(r.agents, a)
			r.agentSnapshots = append(r.agentSnapshots, selector.AgentAttributes{Agent: a.registrationSnapshot, Gauges: a.gauges})
		}
	}
	return r
}

// evaluate does the work of a round. It runs without the mutex. Once ctx is done, no further agent matches.
func (r *selectionRound) evaluate(ctx context.Context, cache *selector.Cache) {
	r.selector, r.compileErr = cache.Parse(r.pool.poolRequirement.selectorText)
	for _, a := range r.agentSnapshots {
		r.matchResults = append(r.matchResults, r.compileErr == nil && ctx.Err() == nil && r.selector.MatchesWithin(a, budget.Unlimited()))
	}
}

// finishSelectionRound applies the results of a round.
func (pl *placement) finishSelectionRound(r *selectionRound) {
	c := r.pool
	c.evaluationQueued = false
	if c.closed {
		return
	}
	if r.compileOnly {
		pl.initPool(c, r.selector, r.compileErr)
		c.soleAgentMismatched = c.selectorIsInvalid
	} else {
		c.selectorPhase = selectorEvaluated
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
