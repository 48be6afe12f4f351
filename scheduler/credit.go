package scheduler

import (
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/prometheus/client_golang/prometheus"
)

// creditTracker decides how many more jobs each agent may receive, and keeps the agents that have
// credit in the heaps from which the matcher chooses. Credit is limited by the agent's slots plus
// prefetch, by its circuit breaker, and by the bytes in flight.
//
// A dispatch is in flight from its decision until the agent acknowledges it or disconnects. One
// agent may use a quarter of the limit.
type creditTracker struct {
	// inflightKiB is the size of all dispatches in flight.
	inflightKiB int
	// dispatchSeq is the logical clock for agent.lastDispatchSeq.
	dispatchSeq uint64
	durations   typeDurations

	// maxInflightBytes and maxPrefetch are as in Config.
	maxInflightBytes, maxPrefetch int

	clock               termClock
	timers              *timerq.Queue
	ready               *readyGroups
	log                 *slog.Logger
	breakerTripCounters map[deliveryFailure]prometheus.Counter
	dispatchKick        chan struct{}
}

// initAgent prepares a new agent. It comes last among equally loaded agents, and starts with a
// limited window.
func (cr *creditTracker) initAgent(a *agent) {
	cr.dispatchSeq++
	a.lastDispatchSeq = cr.dispatchSeq
	a.breaker.agent, a.breaker.maxUnstartedJobs, a.breaker.timer.Owner = a, initialBreakerWindow, &a.breaker
}

// availableCredit returns how many more jobs the agent may receive now.
func (cr *creditTracker) availableCredit(a *agent) int {
	switch {
	case a.class == nil || !cr.breakerAllows(a):
		return 0
	case a.breaker.maxUnstartedJobs > 0:
		return min(a.runningCount+a.breaker.maxUnstartedJobs, a.maxInflight(cr.maxPrefetch)) - a.inflight()
	}
	return max(0, a.maxInflight(cr.maxPrefetch)-a.inflight())
}

// acceptsType reports whether an agent with credit may receive a job of a type. Only short jobs are
// prefetched; others need a free slot.
func (cr *creditTracker) acceptsType(a *agent, typ string) bool {
	return a.inflight() < a.row.Slots || cr.durations.isShort(typ)
}

// updateAvailability repositions an agent after its load or state has changed, and wakes its classes if it has
// credit.
func (cr *creditTracker) updateAvailability(a *agent) {
	c := a.class
	if c == nil {
		return
	}
	if a.inflight() >= a.maxInflight(cr.maxPrefetch) || !cr.breakerAllows(a) || cr.agentSendLimitReached(a) {
		c.availableAgents.remove(&a.classEntry)
		for _, p := range a.poolEntries {
			p.class.markUnavailable(p)
		}
		return
	}
	c.availableAgents.fix(&a.classEntry)
	cr.ready.wakeClass(c)
	for _, p := range a.poolEntries {
		p.class.markAvailable(p)
		cr.ready.wakeClass(p.class)
	}
}

// reserve takes one credit for a dispatch of the given size. The caller must call settleReservation
// once.
func (cr *creditTracker) reserve(a *agent, kib int) {
	a.reservedCount++
	a.proposingCount++
	a.reservedKiB += kib
	cr.inflightKiB += kib
	cr.dispatchSeq++
	a.lastDispatchSeq = cr.dispatchSeq
	cr.updateAvailability(a)
}

// settleReservation records the outcome of a proposed dispatch. index is the entry that committed it, and the
// reservation then lasts until the feed reports that entry. Zero releases the reservation.
func (cr *creditTracker) settleReservation(a *agent, index uint64) {
	a.proposingCount--
	if index == 0 {
		cr.release(a)
		return
	}
	a.lastDispatchIndex = max(a.lastDispatchIndex, index)
}

// release returns one reserved credit to the agent.
func (cr *creditTracker) release(a *agent) {
	if a.reservedCount > 0 {
		cr.unreserve(a)
		cr.updateAvailability(a)
	}
}

// unreserve removes one reservation and an equal share of the reserved bytes, without updating the
// agent's position.
func (cr *creditTracker) unreserve(a *agent) {
	if a.reservedCount == 0 {
		return
	}
	kib := a.reservedKiB / a.reservedCount
	a.reservedCount--
	a.reservedKiB -= kib
	cr.releaseDispatchKiB(kib)
}

// sendLimitReached reports whether the bytes in flight stop all dispatching.
func (cr *creditTracker) sendLimitReached() bool { return cr.inflightKiB >= cr.maxInflightBytes>>10 }

// agentSendLimitReached reports whether the bytes in flight to one agent stop dispatching to it.
func (cr *creditTracker) agentSendLimitReached(a *agent) bool {
	return a.reservedKiB+a.unackedKiB >= cr.maxInflightBytes>>12
}

// dispatchKiB returns the memory that a job's dispatch needs, at least 1 KiB.
func dispatchKiB(row *job.Job) int { return max(1, query.ReadyJobOf(row).Bytes>>10) }

// chargeDispatch counts a dispatch that was sent as in flight.
func (cr *creditTracker) chargeDispatch(att *attempt, row *job.Job) {
	att.unackedKiB = dispatchKiB(row)
	att.agent.unackedKiB += att.unackedKiB
	cr.inflightKiB += att.unackedKiB
}

// releaseDispatch reverses chargeDispatch. It may be called more than once.
func (cr *creditTracker) releaseDispatch(att *attempt) {
	if att.unackedKiB == 0 {
		return
	}
	was := cr.agentSendLimitReached(att.agent)
	att.agent.unackedKiB -= att.unackedKiB
	cr.releaseDispatchKiB(att.unackedKiB)
	att.unackedKiB = 0
	if was {
		cr.updateAvailability(att.agent)
	}
}

// releaseDispatchKiB reduces the bytes in flight, and wakes the dispatch loop if they had stopped it.
func (cr *creditTracker) releaseDispatchKiB(kib int) {
	was := cr.sendLimitReached()
	cr.inflightKiB -= kib
	if was {
		kick(cr.dispatchKick)
	}
}
