package scheduler

// dispatchBlocker holds the groups that wait for one limit, or for dispatchGates.
type dispatchBlocker struct {
	blockedGroups fairQueue
	// limiter is set if the blocker is a concurrency limit, a rate limit or a lock. When a limit has capacity
	// again, the blocked groups are released one at a time.
	//
	// recheckQueued is true while the blocker is in the list limiters.limitsToRecheck.
	limiter       limiter
	recheckQueued bool
	// reservations lists the groups that have a reservation on units of the limit, oldest first.
	reservations []*readyGroup
}

// releasesInOrder reports whether the blocker is a semaphore or a rate limit. The others release all of their
// groups together.
func (b *dispatchBlocker) releasesInOrder() bool {
	_, isLock := b.limiter.(*keyLock)
	return b.limiter != nil && !isLock
}

// passGatesOrBlock reports whether the group's next job may be dispatched. If a gate refuses, the
// group is marked as blocked. The gates are not asked about the group again until it is unblocked.
//
// A group that is due for a reservation passes while none of its agents is free. It then places the
// reservation only when it is next in line for a slot, and does not keep units idle until then.
func (rg *readyGroups) passGatesOrBlock(g *readyGroup) bool {
	blocker := g.blockedBy
	if blocker == nil {
		blocker = rg.blockerFor(g)
		if blocker == nil {
			g.awaitsSlotWithReservation = g.reservationSeq != 0
			return true
		}

		rg.limiters.releaseIfStalled(g, blocker)
		if g.needsReservation(blocker) {
			if g.bestAgent() == nil {
				return true
			}
			rg.limiters.placeReservation(g)
		}
		if g.reservationSeq != 0 && g.isOneOfSeveralRates(blocker) {
			rg.limiters.planStart(g)
		}
		g.blockedBy = blocker
	}

	blocker.blockedGroups.push(&g.blockerWaitLink, g.tenantAt(blocker), g.firstJob(), rg.limiters.clock.now())
	if blocker.limiter != nil {
		blocker.limiter.armWakeup(blocker.blockedGroups.nextLink().group)
		rg.limiters.queueWhenFullCheck(g)
	}
	if _, ok := blocker.limiter.(*semaphore); ok {
		rg.limiters.queueRecheck(blocker) // the group may now be first in line, or be behind a stalled group
	}
	return false
}

// blockerFor returns the first reason why a gate or a limit blocks the group, or nil.
func (rg *readyGroups) blockerFor(g *readyGroup) *dispatchBlocker {
	if rg.gates.blocks(g) {
		return &rg.gates.blocker
	}
	return rg.limiters.blockerFor(g)
}

// hasGroupBefore reports whether another group is ahead of g in the line for this limit.
func (b *dispatchBlocker) hasGroupBefore(g *readyGroup) bool {
	return len(b.blockedGroups.lanes) > 0 && b.blockedGroups.hasGroupBefore(g, g.tenantAt(b))
}

// offerBlockedGroups offers all of b's groups to their classes again, after the condition that blocked them has changed.
func (rg *readyGroups) offerBlockedGroups(b *dispatchBlocker) {
	for _, g := range b.blockedGroups.drain() {
		g.blockedBy = nil
		rg.offerGroupToClasses(g)
	}
}
