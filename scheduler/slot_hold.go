package scheduler

import "slices"

// A rate-limited job needs a free slot at a time when its rates allow a start. If its agents are
// always busy, other agents can take every start while the job waits for a slot. The job's hold (see
// hold.go) then also keeps one slot free until the rate allows a start. Holding the rate instead
// would leave the rate unused for as long as the running jobs take.

// turnsBeforeLongSlotHold is the number of missed turns after which a group may keep a slot idle for
// longer than maxRateWaitWithUnits. Each missed turn takes an interval of the rate, so the idle time
// is a small part of the job's wait.
const turnsBeforeLongSlotHold = 8

// needsSlotHold reports whether g, which b would block, should hold the next slot that it is offered.
func (li *limiters) needsSlotHold(g *readyGroup, b *dispatchBlocker) bool {
	if _, ok := b.limiter.(*rateLimiter); !ok || g.holdSeq == 0 && !g.isDueForHold() {
		return false
	}
	if g.missedTurns < turnsBeforeLongSlotHold && li.slowRateBlocker(g) != nil {
		return false
	}
	overtaken := false
	for _, c := range g.constraints.rateClaims {
		if c.intervalMicros() == 0 {
			continue
		}
		// The key starts one job at a time, so a second slot on the same agents would only be idle.
		if slices.ContainsFunc(c.holds, func(h *readyGroup) bool { return h.heldAgent != nil && g.isServedBy(h.heldAgent) }) {
			return false
		}
		// A job that started on one of g's own agents was ahead of g in the line for slots.
		overtaken = overtaken || c.lastAgent != nil && !g.isServedBy(c.lastAgent)
	}
	return overtaken
}

// isServedBy reports whether the agent may run the group's jobs.
func (g *readyGroup) isServedBy(a *agent) bool {
	return slices.ContainsFunc(g.classLinks, func(l *groupClassLink) bool {
		return l.class == a.class || slices.ContainsFunc(a.poolHeapEntries, func(e *agentHeapEntry) bool { return e.class == l.class })
	})
}

// mayAwaitSlotHold reports whether g may have passed the gates only to wait for a slot to hold.
func (g *readyGroup) mayAwaitSlotHold() bool { return g.missedTurns >= turnsBeforeHold }

// blockAtFreeSlot checks g's gates again when a slot is free and g is next in line for it. If a gate
// blocks g, it holds the slot if necessary and returns true.
func (rg *readyGroups) blockAtFreeSlot(g *readyGroup) bool {
	b := rg.blockerFor(g)
	if b == nil {
		return false
	}
	if li := rg.limiters; li.needsSlotHold(g, b) {
		if g.holdSeq == 0 {
			li.placeHold(g)
		}
		li.planStart(g)
		g.blockedBy, g.heldAgent = b, g.bestAgent()
		g.heldAgent.heldSlots++
		li.credits.updateAvailability(g.heldAgent)
	}
	rg.passGatesOrBlock(g)
	return true
}

// releaseSlot releases the slot that g holds, if any. A group that keeps its hold is first in line
// for that slot.
func (li *limiters) releaseSlot(g *readyGroup) {
	if a := g.heldAgent; a != nil {
		g.heldAgent = nil
		a.heldSlots--
		li.credits.updateAvailability(a)
	}
}
