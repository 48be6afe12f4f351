package scheduler

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// queueShares divides each agent's slots between its queues, in proportion to their weights. It
// ranks queues as a fairQueue ranks tenants, but measures their usage separately on each agent. See
// docs/decisions/0067-queue-shares.md.
type queueShares struct {
	readyGroups *readyGroups
	limiters    *limiters
	credits     *creditTracker
	agents      *agentRegistry
	clock       termClock
}

// agentShares measures how the queues use one agent. It exists only while an agent that serves
// several queues has work, and then counts each of the agent's attempts whose slot is not yet free.
type agentShares struct {
	byQueue map[model.Key]*queueShare
	// minUsage follows the lowest usage of the waiting queues. A queue that has fallen below it was
	// idle. That queue goes first once and then continues from minUsage, so it cannot save up a share.
	minUsage float64
}

// queueShare is one queue's use of one agent. The embedded tenant is in no fair queue.
type queueShare struct {
	tenant

	// tentative is the part of inflight whose dispatches the event feed has not reported yet.
	tentative int
	// untimed is the part of inflight that is not charged as time passes; see attempt.isUntimed.
	untimed int
	// untimedExtraLoad is the part of extraLoad that belongs to those attempts.
	untimedExtraLoad int64
}

// isUntimed reports whether the attempt's slot is not charged as time passes. The leader does not know when a
// prefetched job starts, so it charges the reported run time at the end. An uncontended job is free.
func (att *attempt) isUntimed() bool { return att.startsAfterReturns != 0 || att.uncontended }

// updateUsage charges the slots that the queue has held since the previous call.
func (s *queueShare) updateUsage(now time.Duration) {
	slots := float64(s.inflight-s.tentative-s.untimed) + float64(s.extraLoad-s.untimedExtraLoad)/wholeShare
	s.usage += slots * (now - s.usageAt).Seconds() / float64(s.weight)
	s.usageAt = now
}

func (a *agent) servesSeveralQueues() bool { return len(a.registration.Queues) > 1 }

// sharesSlots reports whether the agent's slots are shared between queues.
func (a *agent) sharesSlots() bool { return a.shares != nil || a.servesSeveralQueues() }

// shareOf returns a queue's share of an agent, with its usage brought up to date.
func (qs *queueShares) shareOf(a *agent, queue model.Key, now time.Duration) *queueShare {
	if a.shares == nil {
		a.shares = &agentShares{byQueue: make(map[model.Key]*queueShare)}
		// The agent may have attempts from an earlier term, or from a session with a single queue.
		for _, att := range a.attempts {
			if !att.slotFreed {
				qs.acquire(att)
				qs.markIfPrefetched(att)
			}
		}
	}

	share := a.shares.byQueue[queue]
	if share == nil {
		share = &queueShare{tenant: tenant{weight: qs.limiters.queueWeight(queue)}}
		a.shares.byQueue[queue] = share
	}
	share.countsShares = a.hasResources()
	share.updateUsage(now)
	return share
}

// occupy counts one more job toward a queue's share.
func (qs *queueShares) occupy(a *agent, queue model.Key) *queueShare {
	share := qs.shareOf(a, queue, qs.clock.now())
	share.inflight++
	share.usage = max(share.usage, a.shares.minUsage) + minDispatchUsage/float64(share.weight)
	return share
}

// addTentative counts a proposed dispatch until removeTentative is called.
func (qs *queueShares) addTentative(a *agent, queue model.Key) {
	if a.sharesSlots() {
		qs.occupy(a, queue).tentative++
	}
}

// removeTentative reverses addTentative. The event feed also reports dispatches that this term did not propose.
func (qs *queueShares) removeTentative(a *agent, queue model.Key) {
	if a.shares == nil {
		return
	}
	if s := qs.shareOf(a, queue, qs.clock.now()); s.tentative > 0 {
		s.tentative--
		s.inflight--
	}
}

// acquire counts an attempt until release is called. Call it before adding the attempt to its agent.
func (qs *queueShares) acquire(att *attempt) {
	if !att.agent.sharesSlots() {
		return
	}

	share := qs.occupy(att.agent, att.queue)
	share.extraLoad += att.extraSlots
	// A long job that took a slot that no other queue wanted must not count against its queue later.
	// An agent has no class while a new leader loads its attempts, so its other queues are unknown.
	att.uncontended = att.agent.class != nil && !att.agent.hasJobsOutside(att.queue)
	if att.uncontended {
		share.untimed++
		share.untimedExtraLoad += att.extraSlots
	}
}

// markIfPrefetched must be called once the startsAfterReturns field of an acquired attempt is set.
func (qs *queueShares) markIfPrefetched(att *attempt) {
	if att.agent.shares != nil && att.startsAfterReturns != 0 && !att.uncontended {
		qs.shareOf(att.agent, att.queue, qs.clock.now()).untimed++
	}
}

// release reverses acquire. Call it before freeing the attempt's slot.
func (qs *queueShares) release(att *attempt) {
	a := att.agent
	if !a.sharesSlots() {
		return
	}

	now := qs.clock.now()
	share := qs.shareOf(a, att.queue, now)
	share.inflight--
	share.extraLoad -= att.extraSlots
	if att.uncontended {
		share.untimedExtraLoad -= att.extraSlots
	}
	if att.isUntimed() {
		share.untimed--
	}
	if wasPrefetched := att.startsAfterReturns != 0; wasPrefetched {
		// The slot was not charged as time passed, so charge the run time that the agent reported.
		took := min(att.reportedRunTime, now-att.dispatchSentAt)
		if !att.uncontended {
			share.usage += took.Seconds() / float64(share.weight)
		}
		share.avgDuration = movingAverage(share.avgDuration, took)
	} else if att.dispatchSentAt > 0 {
		share.avgDuration = movingAverage(share.avgDuration, max(0, now-att.dispatchSentAt))
	}

	// If no other queue is waiting, none is owed the time that this one has used. Raising minUsage makes
	// the others continue from this queue's usage when they return.
	if !a.hasJobsOutside(att.queue) {
		a.shares.minUsage = max(a.shares.minUsage, share.usage)
		if a.inflightJobs() == 1 { // att is still counted, so it is the agent's last job
			a.shares = nil
		}
	}
}

// hasJobsOutside reports whether jobs of another queue than the given one may be waiting for the agent.
func (a *agent) hasJobsOutside(queue model.Key) bool {
	inClass := func(c *agentClass) bool {
		return slices.ContainsFunc(c.queues, func(q *classQueue) bool { return len(q.readyLinks) > 0 && q.key != queue })
	}
	inPool := func(e *agentHeapEntry) bool { return inClass(e.class) }
	return (a.class != nil && inClass(a.class)) || slices.ContainsFunc(a.poolHeapEntries, inPool)
}

// updateWeights applies a change of the declared limits.
func (qs *queueShares) updateWeights() {
	now := qs.clock.now()
	for _, a := range qs.agents.byKey {
		if a.shares == nil {
			continue
		}
		for queue, s := range a.shares.byQueue {
			s.updateUsage(now) // the old weight applies to the time so far
			s.weight = qs.limiters.queueWeight(queue)
		}
	}
}

// nextGroupFor returns the group whose first job an enabled agent should receive next, or nil. It
// compares the next group of each queue in the agent's class and in each of its pools without resources.
func (qs *queueShares) nextGroupFor(a *agent) *readyGroup {
	contest := qs.newContest(a)
	contest.enterGroupsWithoutResources()
	return contest.winner()
}

// slotContest compares the groups that compete for an agent's next slot.
type slotContest struct {
	shares *queueShares
	agent  *agent
	now    time.Duration
	best   slotCandidate
	// lowestUsage covers the queues whose next jobs have the same priority as the best one.
	lowestUsage float64
}

func (qs *queueShares) newContest(a *agent) slotContest {
	return slotContest{shares: qs, agent: a, now: qs.clock.now()}
}

func (sc *slotContest) enterGroupsWithoutResources() {
	sc.enterClass(sc.agent.class)
	for _, e := range sc.agent.poolHeapEntries {
		if !e.class.needsResources() {
			sc.enterClass(e.class)
		}
	}
}

func (sc *slotContest) enterClass(c *agentClass) {
	for _, q := range c.queues {
		if g := sc.shares.readyGroups.nextDispatchableGroup(q); g != nil {
			sc.enter(g)
		}
	}
}

func (sc *slotContest) enter(g *readyGroup) {
	a, qs := sc.agent, sc.shares
	next := slotCandidate{group: g, job: g.firstJob()}
	usage := 0.0
	if a.shares != nil { // otherwise, no queue has used the agent
		share := qs.shareOf(a, g.key.queue, sc.now)
		next.rank = share.rank(0)
		next.wouldPrefetch = !a.hasFreeSlot() && qs.credits.mayPrefetch(g.key.jobType, g.constraints)
		usage = share.usage
	}

	if sc.best.group == nil || next.job.Priority > sc.best.job.Priority {
		sc.lowestUsage = usage
	} else if next.job.Priority == sc.best.job.Priority {
		sc.lowestUsage = min(sc.lowestUsage, usage)
	}
	if sc.best.group == nil || next.before(&sc.best) {
		sc.best = next
	}
}

// winner ends the contest. It returns nil if no group has entered.
func (sc *slotContest) winner() *readyGroup {
	if shares := sc.agent.shares; shares != nil {
		if sc.best.group != nil && sc.agent.hasResources() {
			sc.coverQueuesAwaitingUnits()
		}
		shares.minUsage = max(shares.minUsage, sc.lowestUsage)
	}
	return sc.best.group
}

// slotCandidate is a group that competes for an agent's next slot.
type slotCandidate struct {
	group *readyGroup
	job   window.Job // the group's first job
	rank  tenantRank // of the group's queue on the agent
	// wouldPrefetch is set if the job could be sent although the agent has no free slot.
	wouldPrefetch bool
}

// before reports whether c should get the slot ahead of rival. Between jobs of equal priority in
// different queues, the queues' shares decide. Otherwise, the jobs keep their usual order.
func (c *slotCandidate) before(rival *slotCandidate) bool {
	// A reservation has a priority above all jobs, and older reservations must go first.
	sharesDecide := c.job.Priority == rival.job.Priority &&
		c.group.key.queue != rival.group.key.queue && c.group.reservationSeq == 0
	if !sharesDecide {
		return c.job.Before(rival.job)
	}

	own, other := c.rank, rival.rank
	if c.wouldPrefetch && rival.wouldPrefetch {
		// Prefetched jobs start in order, so rounds would divide the starts instead of the time.
		own.round = other.round
	}
	if own != other {
		return own.before(other)
	}

	// Queues tie until the agent has served them in this term. A lone job must not wait for a job of
	// every backlog.
	if ownJobs, otherJobs := c.group.jobWindow.Len(), rival.group.jobWindow.Len(); ownJobs != otherJobs {
		return ownJobs < otherJobs
	}
	return c.job.Before(rival.job)
}
