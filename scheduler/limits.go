package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// limiter is a semaphore or rate limiter that can block groups.
type limiter interface {
	// hasCapacity reports whether the limiter allows the group's next job to start now.
	hasCapacity(g *readyGroup) bool
	// armWakeup schedules a recheck for the time when the limiter will have capacity for the
	// group's next job. For a semaphore, that time is unpredictable, so the method does nothing.
	armWakeup(g *readyGroup)
}

// pruneIdleRates deletes each entry of idleRates whose next start time has passed. It
// returns the current time in microseconds, adjusted to the clock that timestamps log entries.
func (li *limiters) pruneIdleRates() int64 {
	now := li.rateClockMicros()
	maps.DeleteFunc(li.idleRates, func(_ model.Key, s record.RateLimiterRow) bool { return s.NextStartMicros <= now })
	return now + li.logClockSkew()
}

// pruneRatesInterval is how often expired rate limiter state is deleted.
const pruneRatesInterval = 10 * time.Second

// pruneRatesLoop periodically deletes expired rate limiter state from memory and from the state
// machine.
func (t *leaderTerm) pruneRatesLoop(ctx context.Context) {
	for ctxutil.Sleep(ctx, pruneRatesInterval) {
		t.mu.Lock()
		before := t.limiters.pruneIdleRates() - pruneRatesInterval.Microseconds()
		t.mu.Unlock()

		if !t.scheduler.machine.HasPrunableRates(before) {
			continue
		}
		prune := command.Item{Command: &command.PruneRateLimiters{BeforeMicros: before}}
		if _, err := t.scheduler.proposeWithRetry(ctx, prune); err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "cannot prune expired rate limiter state", obs.Err(err))
		}
	}
}

// effectiveLimit returns the limit that an operator declared, or else the job's own limit. Zero
// means unlimited.
func (c *semaphoreClaim) effectiveLimit() int { return cmp.Or(c.declaredLimit, c.limitFromJob) }

// isConcurrencyLimited reports whether a concurrency limit applies. c may be nil.
func (c *dispatchConstraints) isConcurrencyLimited() bool {
	return c != nil && slices.ContainsFunc(c.semaphoreClaims, func(claim semaphoreClaim) bool { return claim.effectiveLimit() > 0 })
}

// cappedUnits returns the number of units that must be free for a job to start. A job may need more
// units than the whole limit. Such a job can run only when no other job holds any units.
func (c *semaphoreClaim) cappedUnits() int {
	return min(c.unitsPerJob, cmp.Or(c.effectiveLimit(), c.unitsPerJob))
}

// claimOf returns the claim of c on this semaphore, which must exist.
func (s *semaphore) claimOf(c *dispatchConstraints) *semaphoreClaim {
	i := slices.IndexFunc(c.semaphoreClaims, func(claim semaphoreClaim) bool { return claim.semaphore == s })
	return &c.semaphoreClaims[i]
}

func (s *semaphore) hasCapacity(g *readyGroup) bool {
	return s.claimOf(g.constraints).hasCapacityFor(g)
}

func (s *semaphore) armWakeup(*readyGroup) {}

// effectiveRate returns the rate that an operator declared, or else the job's own rate. A zero rate
// means unlimited.
func (c *rateClaim) effectiveRate() job.RateLimit {
	if c.declaredRate != nil {
		return *c.declaredRate
	}
	return c.rateFromJob
}

func (c *rateClaim) intervalMicros() int64 { return model.RateIntervalMicros(c.effectiveRate()) }

// costMicros returns how far the start of one job advances the key's next start time.
func (c *rateClaim) costMicros() int64 { return c.unitsPerJob * c.intervalMicros() }

// isRateLimited reports whether a rate currently applies to the jobs. c may be nil.
func (c *dispatchConstraints) isRateLimited() bool {
	return c != nil && slices.ContainsFunc(c.rateClaims, func(claim rateClaim) bool { return claim.intervalMicros() > 0 })
}

// earliestStartMicros returns the time on the rate clock at which the next job may start. A job
// that needs more units than the burst starts when the whole burst is available. The jobs after it
// then wait for the remainder.
func (c *rateClaim) earliestStartMicros() int64 {
	if c.intervalMicros() == 0 {
		return 0
	}
	return c.state.NextStartMicros - c.burstSlackMicros()
}

// burstSlackMicros returns how long before the key's next start time the burst lets a job start.
func (c *rateClaim) burstSlackMicros() int64 {
	return max(0, model.EffectiveBurst(c.effectiveRate())-c.unitsPerJob) * c.intervalMicros()
}

// claimOf returns the claim of c on this rate limiter, which must exist.
func (l *rateLimiter) claimOf(c *dispatchConstraints) *rateClaim {
	return &c.rateClaims[slices.IndexFunc(c.rateClaims, func(claim rateClaim) bool { return claim.rateLimiter == l })]
}

// waitFor returns the time until the rate allows g's next job to start.
func (l *rateLimiter) waitFor(g *readyGroup) time.Duration {
	waitMicros := l.claimOf(g.constraints).earliestStartFor(g) - l.limiters.rateClockMicros()
	return time.Duration(max(0, waitMicros)) * time.Microsecond
}

func (l *rateLimiter) hasCapacity(g *readyGroup) bool { return l.waitFor(g) == 0 }

func (l *rateLimiter) armWakeup(g *readyGroup) {
	l.limiters.timers.Set(&l.wakeupTimer, l.waitFor(g)+l.limiters.clock.now())
}

// blockerFor returns the first of the group's limits that blocks it, or nil. A limit blocks the
// group if the limit is full, or if an earlier group is already waiting for that limit.
func (li *limiters) blockerFor(g *readyGroup) *dispatchBlocker {
	constraints := g.constraints
	if constraints == nil {
		return nil
	}

	// A group that lined up at other limits first could keep the lock's owner from passing them.
	if lock := li.blockingLock(g); lock != nil {
		return &lock.dispatchBlocker
	}

	// If a rate limit will block the job for long, wait there instead of lining up for concurrency units
	// that the job could not use. With a when_full policy, the order of the checks determines which
	// policy applies, so such a group must follow the normal order.
	if b := li.slowRateBlocker(g); b != nil && !constraints.hasWhenFullPolicy {
		return b
	}

	for i := range constraints.semaphoreClaims {
		if claim := &constraints.semaphoreClaims[i]; !claim.hasCapacityFor(g) || claim.hasGroupBefore(g) {
			return &claim.dispatchBlocker
		}
	}
	for i := range constraints.rateClaims {
		if claim := &constraints.rateClaims[i]; claim.earliestStartFor(g) > li.rateClockMicros() || claim.hasGroupBefore(g) {
			return &claim.dispatchBlocker
		}
	}
	return nil
}

// unblockLimitWaiters unblocks groups whose limits have capacity again, one group at a time. It
// stops and returns true as soon as some agent class has both a pending job and a free agent. It
// also does so if a job with resources may fit. It returns false if no more groups can be unblocked.
func (rg *readyGroups) unblockLimitWaiters() bool {
	limiters := rg.limiters
	for len(limiters.limitsToRecheck) > 0 {
		blocker := limiters.limitsToRecheck[len(limiters.limitsToRecheck)-1]
		next := blocker.blockedGroups.nextLink()
		if next == nil || !blocker.limiter.hasCapacity(next.group) {
			if sem, ok := blocker.limiter.(*semaphore); ok && next != nil && rg.evictStalledGroup(sem) {
				continue // check the same limit again, because another group may fit now
			}

			// Nothing more can pass this limit for now, so take it off the list.
			blocker.recheckQueued = false
			limiters.limitsToRecheck = limiters.limitsToRecheck[:len(limiters.limitsToRecheck)-1]
			if next != nil {
				blocker.limiter.armWakeup(next.group)
			}
			continue
		}

		blocker.blockedGroups.remove(next)
		next.group.blockedBy = nil
		next.group.missedChances++ // a dispatch resets the count
		rg.offerGroupToClasses(next.group)
		if rg.hasWork() {
			return true
		}
	}
	return rg.hasWork()
}
