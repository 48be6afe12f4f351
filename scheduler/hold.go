package scheduler

import (
	"slices"
	"time"
)

// A blocked group waits for one limit at a time. A job that needs several limits, or a limit and a
// busy agent, might therefore never find all of them available at the same time. After the group
// has missed a few turns, it places a hold on its units of every concurrency key. (The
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

const (
	// turnsBeforeHold is the number of missed turns after which a group places a hold, if it is
	// first in line at all of its limits. After turnsBeforeHoldAcrossTenants, it only has to be the
	// first of its tenant, because its tenant might never be first everywhere at the same time.
	turnsBeforeHold, turnsBeforeHoldAcrossTenants = 2, 8
	// maxRateWaitWithUnits is the longest wait for a rate limit during which a group may keep
	// concurrency units idle.
	maxRateWaitWithUnits = 5 * time.Second
)

// hasCapacityFor reports whether g's next job fits in the semaphore. The job must also leave room
// for the groups whose holds are older than g's own, within each of their limits.
func (c *semaphoreClaim) hasCapacityFor(g *readyGroup) bool {
	limit := c.effectiveLimit()
	needed := c.runningUnits + c.reservedUnits + c.cappedUnits()
	for _, h := range c.holds {
		if h == g || limit > 0 && needed > limit {
			break
		}
		if held := c.claimOf(h.constraints); held.effectiveLimit() > 0 {
			needed += held.cappedUnits()
			if limit == 0 || held.effectiveLimit() < limit {
				limit = held.effectiveLimit()
			}
		}
	}
	return limit == 0 || needed <= limit
}

// needsHold reports whether g, which a semaphore is about to block, should place a hold.
func (g *readyGroup) needsHold() bool {
	if g.missedTurns < turnsBeforeHold || g.holdSeq != 0 {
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
	for _, c := range g.constraints.semaphoreClaims {
		c.holds = append(c.holds, g)
	}
	g.removeReadyLinks() // the group's sort key has changed
}

// stopWaiting removes g from its blocker's queue and releases its hold. If the group still has
// jobs, the caller must offer it to its classes again.
func (li *limiters) stopWaiting(g *readyGroup) {
	if b := g.blockedBy; b != nil {
		g.blockedBy = nil
		if b.blockedGroups.remove(&g.blockerWaitLink); b.limiter != nil {
			li.queueRecheck(b) // the next group may need fewer units
		}
	}
	if g.holdSeq == 0 {
		return
	}
	g.holdSeq = 0
	for _, c := range g.constraints.semaphoreClaims {
		c.holds = slices.DeleteFunc(c.holds, func(h *readyGroup) bool { return h == g })
		li.queueRecheck(&c.dispatchBlocker)
	}
	g.removeReadyLinks()
}

// endTurn resets g's missed turns and releases its hold. Call it when a job leaves the front of the
// group, after reserving the job's units.
func (rg *readyGroups) endTurn(g *readyGroup) {
	if g.missedTurns = 0; g.holdSeq != 0 {
		rg.limiters.stopWaiting(g)
		rg.offerGroupToClasses(g)
	}
}

// slowRateBlocker returns a rate limit that will block g for longer than maxRateWaitWithUnits, or nil.
func (li *limiters) slowRateBlocker(g *readyGroup) *dispatchBlocker {
	for i := range g.constraints.rateClaims {
		if c := &g.constraints.rateClaims[i]; c.earliestStartMicros() > li.rateClockMicros()+maxRateWaitWithUnits.Microseconds() {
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
		b := rg.blockerFor(g)
		return b != nil && b.limiter == nil || rg.limiters.slowRateBlocker(g) != nil && (g.holdSeq != 0 || !g.constraints.hasWhenFullPolicy)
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

// recheckSemaphores rechecks every semaphore that has blocked groups. Call it after a pause, which
// may have stalled the first group in line or a group with a hold.
func (li *limiters) recheckSemaphores() {
	for _, s := range li.semaphores {
		li.queueRecheck(&s.dispatchBlocker)
	}
}
