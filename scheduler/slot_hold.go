package scheduler

import (
	"cmp"
	"slices"
	"time"
)

// A rate-limited job needs a free slot at a time when its rates allow a start. If its agents are
// always busy, other agents can take every start while the job waits for a slot. Either the slot or
// the rate must then be idle until the other one is available. Both waits can take hours and would
// stall other jobs, so both are capped:
//
//   - If the rate allows a start soon, the job's hold (see hold.go) keeps one slot free until then.
//   - Otherwise, the other jobs leave a short window at each start in which only this job can start.

const (
	// maxSlotHold is the longest wait for a rate limit during which a group may keep a slot idle.
	maxSlotHold = time.Second
	// slotHoldShareDivisor is the ratio of an agent's slot time to the time that holds may leave idle.
	slotHoldShareDivisor = 5
	// slotWindowDivisor is the ratio of a rate's interval to the window. The key still delivers
	// more than 90% of its rate if no window is ever used.
	slotWindowDivisor = 10
)

// needsSlotHold reports whether g, which b would block, should hold the next slot that it is offered.
func (li *limiters) needsSlotHold(g *readyGroup, b *dispatchBlocker) bool {
	if _, ok := b.limiter.(*rateLimiter); !ok || g.holdSeq == 0 && !g.isDueForHold() || !g.isOvertaken() {
		return false
	}
	if a := g.bestAgent(); a != nil && !li.mayHoldSlot(g, a) {
		return false
	}
	return !slices.ContainsFunc(g.constraints.rateClaims, func(c rateClaim) bool {
		// The key starts one job at a time, so a second slot on the same agents would only be idle.
		return c.intervalMicros() > 0 && (c.earliestStartFor(g) > li.rateClockMicros()+maxSlotHold.Microseconds() ||
			slices.ContainsFunc(c.holds, func(h *readyGroup) bool { return h.heldAgent != nil && g.isServedBy(h.heldAgent) }))
	})
}

// mayHoldSlot reports whether the agent allows g to hold a slot now.
func (li *limiters) mayHoldSlot(g *readyGroup, a *agent) bool {
	next := li.nextSlotHolder(a)
	return a.slotHolder == nil && li.clock.now() >= a.nextSlotHoldAt && (next == nil || next == g || g.hasHigherPriorityThan(next))
}

// hasHigherPriorityThan compares the first jobs of two groups. It returns true if other has no job.
func (g *readyGroup) hasHigherPriorityThan(other *readyGroup) bool {
	first, _ := g.jobWindow.Head()
	otherFirst, ok := other.jobWindow.Head()
	return !ok || first.Priority > otherFirst.Priority
}

// nextSlotHolder returns the group that has the first claim to the agent's next slot hold, or nil.
// The claim expires if the group does not get its units back in time.
func (li *limiters) nextSlotHolder(a *agent) *readyGroup {
	if li.clock.now() >= a.nextSlotHoldAt+maxRateWaitWithUnits {
		a.postponedGroup = nil
	}
	return a.postponedGroup
}

// postponeHold releases g's concurrency units if g needs a slot hold, but its agent does not allow
// one. The units would be idle until the agent does, so g places no new hold before then. The
// first such group gets the next slot hold, which jobs that need no units would otherwise always take.
func (li *limiters) postponeHold(g *readyGroup, b *dispatchBlocker) {
	_, isRate := b.limiter.(*rateLimiter)
	a := g.bestAgent()
	if isRate && a != nil && !li.mayHoldSlot(g, a) && g.heldAgent == nil && len(g.constraints.semaphoreClaims) > 0 && g.isOvertaken() {
		next := cmp.Or(li.nextSlotHolder(a), g)
		if a.postponedGroup, g.nextHoldAt = next, a.nextSlotHoldAt; next != g {
			g.nextHoldAt = max(g.nextHoldAt, li.clock.now()+maxSlotHold)
		}
		li.stopWaiting(g)
	}
}

// isOvertaken reports whether one of g's rates was last used on an agent that cannot run g's jobs.
// A job that started on one of g's own agents was ahead of g in the line for slots.
func (g *readyGroup) isOvertaken() bool {
	return slices.ContainsFunc(g.constraints.rateClaims, func(c rateClaim) bool {
		return c.intervalMicros() > 0 && c.lastAgent != nil && !g.isServedBy(c.lastAgent)
	})
}

// requestSlotWindows asks g's rates to leave windows for it, if it keeps missing its turn. Call it
// when a limit has unblocked g. The request applies until g is blocked again or its job starts.
func (g *readyGroup) requestSlotWindows() {
	if g.mayAwaitSlotHold() && g.isOvertaken() {
		for _, c := range g.constraints.rateClaims {
			c.slotWaiter = g
		}
	}
}

// delayForSlotWindow returns the time at which g's next job may start, given that the rate allows it
// at start. The job waits for the end of the window if another group is waiting for a slot, and could
// not hold one after this job has used the rate. Groups that have missed turns share the window.
func (c *rateClaim) delayForSlotWindow(g *readyGroup, start int64) int64 {
	w := c.slotWaiter
	if w == nil || w.blockedBy != nil || !w.hasAgents() || !w.mayAwaitSlotHold() || g.mayAwaitSlotHold() || c.intervalMicros() == 0 {
		return start
	}
	waiting := c.claimOf(w.constraints)
	opens := max(waiting.earliestStartMicros(), w.plannedStartMicros)
	wait := c.costMicros() + c.burstSlackMicros() - waiting.burstSlackMicros()
	if wait <= maxSlotHold.Microseconds() || opens > max(start, c.limiters.rateClockMicros()) {
		return start
	}
	return max(start, opens+wait/slotWindowDivisor)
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
		g.blockedBy = b
		li.holdSlot(g, g.bestAgent())
	}
	rg.passGatesOrBlock(g)
	return true
}

// holdSlot keeps a slot of the agent free for g's planned start, and charges the idle time to g's
// tenant. The timer releases the slot if that start is delayed, for example by an older hold.
func (li *limiters) holdSlot(g *readyGroup, a *agent) {
	g.heldAgent, a.slotHolder, a.slotHoldTimer.Owner, a.postponedGroup = a, g, g, nil
	li.timers.Set(&a.slotHoldTimer, li.clock.now()+maxSlotHold+plannedStartGrace)
	li.credits.updateAvailability(a)

	idle := time.Duration(max(0, g.plannedStartMicros-li.rateClockMicros())) * time.Microsecond
	a.nextSlotHoldAt = li.clock.now() + idle*slotHoldShareDivisor/time.Duration(max(1, a.registration.Slots))
	t := g.tenant()
	t.usage += idle.Seconds() / float64(t.weight)
	t.fixHeapPositions()
}

// usableSlots returns the number of the agent's slots that no group holds.
func (a *agent) usableSlots() int {
	if a.slotHolder != nil {
		return a.registration.Slots - 1
	}
	return a.registration.Slots
}

// releaseSlot releases the slot that g holds, if any. A group that keeps its hold is first in line
// for that slot.
func (li *limiters) releaseSlot(g *readyGroup) {
	if a := g.heldAgent; a != nil {
		g.heldAgent, a.slotHolder = nil, nil
		li.timers.Stop(&a.slotHoldTimer)
		li.credits.updateAvailability(a)
	}
}
