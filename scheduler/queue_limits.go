package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// The limit queue:NAME acts like a concurrency key and a rate key that every job of the queue has. Jobs
// claim it only while it restricts the queue, so that the jobs of other queues need no constraints. When
// that changes, the queue's groups, attempts and held jobs get new constraints.
//
// A tentative charge cannot get new constraints, because its proposer owns it. Charges without a claim are
// therefore counted by queue, and the queue's semaphore includes that count in its tentative units.

// queueWeight returns the weight that is declared for a queue, or 1. It allocates, so callers keep
// the result until the queue's limit changes.
func (li *limiters) queueWeight(queue model.Key) int {
	if l := li.declaredLimits.find(model.QueueLimitKey(queue)); l != nil {
		return max(1, l.Weight)
	}
	return 1
}

// restrictsQueue reports whether a concurrency or rate limit is declared for a queue.
func (d *declaredLimits) restrictsQueue(queue model.Key) bool {
	if !d.hasQueueLimits {
		return false
	}
	l := d.find(model.QueueLimitKey(queue))
	return l != nil && (l.Concurrency > 0 || l.Rate != nil)
}

// claimsQueue reports whether the jobs claim their queue's limit. s may be nil.
func (s *dispatchConstraints) claimsQueue() bool { return s != nil && s.hasQueueClaims }

// addQueueClaims makes each job with the constraints s take one unit of its queue's limit.
func (li *limiters) addQueueClaims(s *dispatchConstraints) {
	queue := s.key.queue
	key := model.QueueLimitKey(queue)
	sem := li.retainSemaphore(key)
	if li.queueSemaphores[queue] == nil {
		li.queueSemaphores[queue] = sem
		sem.tentativeUnits += li.unclaimedDispatches[queue]
	}

	s.hasQueueClaims = true
	s.semaphoreClaims = append(s.semaphoreClaims, semaphoreClaim{
		semaphore:   sem,
		unitsPerJob: 1,
		whenFull:    job.QueueWhenFull,
	})
	if !s.ratesPaid {
		limiter := li.retainRateLimiter(key)
		s.rateClaims = append(s.rateClaims, rateClaim{rateLimiter: limiter, unitsPerJob: 1, whenFull: job.QueueWhenFull})
	}
}

// countIfUnclaimed adds n to the unclaimed dispatches of the charge's queue, unless it claims the queue's limit.
func (li *limiters) countIfUnclaimed(charge tentativeCharge, n int) {
	if charge.constraints.claimsQueue() {
		return
	}

	if count := li.unclaimedDispatches[charge.queue] + n; count == 0 {
		delete(li.unclaimedDispatches, charge.queue)
	} else {
		li.unclaimedDispatches[charge.queue] = count
	}
	if sem := li.queueSemaphores[charge.queue]; sem != nil {
		sem.tentativeUnits += n
		li.queueRecheck(&sem.dispatchBlocker)
	}
}

// updateQueueClaims replaces the constraints in each queue that has gained or lost its limit. Call it
// after the declared limits have changed.
func (tb *attemptTable) updateQueueClaims() {
	li := tb.limiters
	isOutdated := func(s *dispatchConstraints, queue model.Key) bool {
		return s.claimsQueue() != li.declaredLimits.restrictsQueue(queue)
	}

	for _, att := range tb.byJobID {
		if !isOutdated(att.constraints, att.queue) {
			continue
		}
		k := att.queueAndType()
		if att.constraints != nil {
			k = att.constraints.key
		}
		att.constraints = li.moveActiveJob(att.constraints, k, att.slotFreed)
	}

	for _, h := range tb.heldJobs {
		if isOutdated(h.constraints, h.group.queue) {
			h.constraints = li.moveActiveJob(h.constraints, h.group, true) // a held job has no slot
		}
	}

	for _, g := range tb.readyGroups.groups {
		if isOutdated(g.constraints, g.key.queue) {
			tb.readyGroups.renewConstraints(g)
		}
	}
}

// moveActiveJob counts an active job toward the current constraints of k instead of old, and returns them.
// Both may be nil. The job stays in its spread zone, which the two have in common.
func (li *limiters) moveActiveJob(old *dispatchConstraints, k groupKey, slotFreed bool) *dispatchConstraints {
	// Acquire first, so that the limiters and the tenant that both use keep their state.
	current := li.retainConstraints(k)
	if current != nil {
		li.acquireUnits(current)
		if !slotFreed {
			current.tenant.addInflight(1, li.clock.now())
		}
	}

	if old != nil {
		li.releaseForAttempt(old, slotFreed, nil)
	}
	return current
}

// renewConstraints gives a group the current constraints for its key.
func (rg *readyGroups) renewConstraints(g *readyGroup) {
	rg.limiters.stopWaiting(g)
	g.removeReadyLinks()
	g.missedChances = 0

	old := g.constraints
	g.constraints = rg.limiters.retainConstraints(g.key)
	if old != nil {
		rg.limiters.unrefConstraints(old)
	}
	rg.offerGroupToClasses(g)
}
