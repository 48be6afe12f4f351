package scheduler

import (
	"slices"
	"time"
)

// A blocked group waits for one limit at a time. A job that needs several limits, or a limit and a
// busy agent, might therefore never find all of them available at the same time. After the group
// has missed a few turns, it places a hold on its units of every key. (The
// guide calls this a reservation. In this package, that word refers to uncommitted dispatches.)
//
//   - Other jobs may use only the units that the holds leave over.
//   - The group goes first at every limit and for the next free slot.
//
// Holds are ordered by age, and a group respects only the holds that are older than its own. The
// oldest hold thus waits only for running jobs, so holds cannot deadlock.
//
// Holds leave units idle, which is why a group does not place one immediately. For example, the jobs
// that wait for their own customer's key would otherwise hold most units of a shared database key.
//
// A rate limit's idle time is lost, so a hold on rate keys protects only one planned start: the time
// at which all of the group's rate limits allow a start. Other jobs may start if they do not delay it.
// If the group misses that time, for example because it has no slot, the keys are free again.
// No slot is ever kept idle, so jobs on other agents can take every start from a job whose own agents
// are always busy. docs/guides/limits.md lists this case.

const (
	// turnsBeforeHold is the number of missed turns after which a group places a hold, if it is
	// first in line at all of its limits. After turnsBeforeHoldAcrossTenants, it only has to be the
	// first of its tenant, because its tenant might never be first everywhere at the same time.
	turnsBeforeHold, turnsBeforeHoldAcrossTenants = 2, 8
	// maxRateWaitWithUnits is the longest wait for a rate limit during which a group may keep
	// concurrency units idle.
	maxRateWaitWithUnits = 5 * time.Second
	// plannedStartGrace is how long a hold on rate keys lasts after the planned start. It allows for
	// a late timer.
	plannedStartGrace = 100 * time.Millisecond
)

// hasCapacityFor reports whether g's next job fits in the semaphore. The job must also leave room
// for the groups whose holds are older than g's own, within each of their limits.
func (c *semaphoreClaim) hasCapacityFor(g *readyGroup) bool {
	limit := c.effectiveLimit()
	needed := c.runningUnits + c.tentativeUnits + c.cappedUnits()
	for _, h := range c.holds {
		if h == g || limit > 0 && needed > limit {
			break
		}
		if held := c.claimOf(h.constraints); held.effectiveLimit() > 0 && !h.plansDistantStart() {
			needed += held.cappedUnits()
			if limit == 0 || held.effectiveLimit() < limit {
				limit = held.effectiveLimit()
			}
		}
	}
	return limit == 0 || needed <= limit
}

// earliestStartFor returns the time on the rate clock at which g's next job may start. The job must
// not delay the planned start of a group whose hold is older than g's own.
func (c *rateClaim) earliestStartFor(g *readyGroup) int64 {
	start := c.earliestStartMicros()
	if len(c.holds) == 0 || c.intervalMicros() == 0 {
		return start
	}
	now := c.limiters.rateClockMicros()
	for _, h := range c.holds {
		if h == g {
			break
		}
		at, end := max(start, now), h.plannedStartMicros+plannedStartGrace.Microseconds()
		if h.plannedStartMicros == 0 || end <= at {
			continue
		}
		next := max(c.state.NextStartMicros, at) + c.costMicros()
		if held := c.claimOf(h.constraints); held.intervalMicros() > 0 && next-held.burstSlackMicros() > max(h.plannedStartMicros, at) {
			start = end
		}
	}
	return start
}

// planStart sets the planned start of a group that has a hold and waits for a rate limit.
func (li *limiters) planStart(g *readyGroup) {
	g.plannedStartMicros = li.rateClockMicros()
	for i := range g.constraints.rateClaims {
		g.plannedStartMicros = max(g.plannedStartMicros, g.constraints.rateClaims[i].earliestStartMicros())
	}
}

// plansDistantStart reports whether g's planned start is more than maxRateWaitWithUnits away.
func (g *readyGroup) plansDistantStart() bool {
	return g.plannedStartMicros != 0 &&
		g.plannedStartMicros > g.constraints.rateClaims[0].limiters.rateClockMicros()+maxRateWaitWithUnits.Microseconds()
}

// isOneOfSeveralRates reports whether b, which blocks g, is a rate limit and more than one rate
// applies to g's jobs.
func (g *readyGroup) isOneOfSeveralRates(b *dispatchBlocker) bool {
	l, ok := b.limiter.(*rateLimiter)
	return ok && slices.ContainsFunc(g.constraints.rateClaims, func(c rateClaim) bool { return c.rateLimiter != l && c.intervalMicros() > 0 })
}

// needsHold reports whether g, which b is about to block, should place a hold.
func (g *readyGroup) needsHold(b *dispatchBlocker) bool {
	_, isSemaphore := b.limiter.(*semaphore)
	return g.isDueForHold() && (isSemaphore || g.isOneOfSeveralRates(b))
}

// isDueForHold reports whether g has missed enough turns for a new hold and is first in line.
func (g *readyGroup) isDueForHold() bool {
	if g.holdSeq != 0 || g.missedTurns < turnsBeforeHold {
		return false
	}
	first, ok := g.jobWindow.Head()
	return ok && !slices.ContainsFunc(g.constraints.limitTenants, func(t *tenant) bool {
		q := &t.limit.blockedGroups
		if g.missedTurns < turnsBeforeHoldAcrossTenants {
			return q.hasGroupBefore(g, t)
		}
		l := q.findLane(t)
		return l != nil && l.groupLinks[0].sortKeyJob.Before(first)
	})
}

// placeHold places g's hold. The group must not be in a blocker's queue.
func (li *limiters) placeHold(g *readyGroup) {
	li.lastHoldSeq++
	g.holdSeq = li.lastHoldSeq
	for _, t := range g.constraints.limitTenants {
		t.limit.holds = append(t.limit.holds, g)
	}
	g.removeReadyLinks() // the group's sort key has changed
}

// stopWaiting removes g from its blocker's queue and releases its hold. If the group still has
// jobs, the caller must offer it to its classes again.
func (li *limiters) stopWaiting(g *readyGroup) {
	if b := g.blockedBy; b != nil {
		g.blockedBy = nil
		b.blockedGroups.remove(&g.blockerWaitLink)
		if b.limiter != nil {
			li.queueRecheck(b) // the next group may need fewer units
		}
	}
	if g.holdSeq == 0 {
		return
	}
	g.holdSeq = 0
	g.plannedStartMicros = 0
	g.awaitsSlotWithHold = false
	for _, t := range g.constraints.limitTenants {
		t.limit.holds = slices.DeleteFunc(t.limit.holds, func(h *readyGroup) bool { return h == g })
		li.queueRecheck(t.limit)
	}
	g.removeReadyLinks()
}

// releaseIfOvertaken releases g's hold if the blocker b is a rate limit that other jobs used while g
// waited for a slot. That can recur indefinitely, and g must not keep its other keys idle for so long.
func (li *limiters) releaseIfOvertaken(g *readyGroup, b *dispatchBlocker) {
	if _, isRate := b.limiter.(*rateLimiter); isRate && g.awaitsSlotWithHold {
		g.missedTurns = 0
		li.stopWaiting(g)
	}
}

// endTurn resets g's missed turns and releases its hold. Call it when a job leaves the front of the
// group, after taking the job's units.
func (rg *readyGroups) endTurn(g *readyGroup) {
	g.missedTurns = 0
	if g.holdSeq != 0 {
		rg.limiters.stopWaiting(g)
		rg.offerGroupToClasses(g)
	}
}

// slowRateBlocker returns a rate limit that will block g for longer than maxRateWaitWithUnits, or nil.
func (li *limiters) slowRateBlocker(g *readyGroup) *dispatchBlocker {
	for i := range g.constraints.rateClaims {
		if c := &g.constraints.rateClaims[i]; c.earliestStartFor(g) > li.rateClockMicros()+maxRateWaitWithUnits.Microseconds() {
			return &c.dispatchBlocker
		}
	}
	return nil
}

// evictStalledGroup finds a group that keeps units of s idle although it could not start with them,
// and moves it to the blocker that it really waits for. The candidates are the groups with holds and
// the first group in line. It reports whether it moved a group.
func (rg *readyGroups) evictStalledGroup(s *semaphore) bool {
	stalled := func(g *readyGroup) bool {
		if b := rg.blockerFor(g); b != nil && b.limiter == nil {
			return true
		}
		return rg.limiters.slowRateBlocker(g) != nil && (g.holdSeq != 0 || !g.constraints.hasWhenFullPolicy)
	}
	g := s.blockedGroups.nextLink().group
	if i := slices.IndexFunc(s.holds, stalled); i >= 0 {
		g = s.holds[i]
	} else if !stalled(g) {
		return false
	}
	g.missedTurns = 0
	rg.limiters.stopWaiting(g)
	rg.offerGroupToClasses(g)
	return true
}

// recheckAfterPause rechecks every semaphore that has blocked groups, because the
// pause may have stalled the first group in line or a group with a hold.
func (rg *readyGroups) recheckAfterPause() {
	li := rg.limiters
	for _, s := range li.semaphores {
		li.queueRecheck(&s.dispatchBlocker)
	}
}
