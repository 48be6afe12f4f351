package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// limiter is a semaphore or rate limiter that groups wait for.
type limiter interface {
	// hasCapacity reports whether a job of the group may have its part now.
	hasCapacity(s *dispatchConstraints) bool
	// armWakeup has the limit say when it has room again.
	armWakeup(s *dispatchConstraints)
}

// pruneIdleRates deletes the idle rates that have passed. It returns the current time on the log's
// clock, in microseconds.
func (li *limiters) pruneIdleRates() int64 {
	now := li.rateClockMicros()
	maps.DeleteFunc(li.idleRateNextStarts, func(_ job.Key, next int64) bool { return next <= now })
	return now + li.updateLogClockSkew()
}

// pruneRatesInterval is how often rates that no longer limit anything are deleted.
const pruneRatesInterval = 10 * time.Second

// pruneRatesLoop deletes such rates from memory and from the state machine.
func (t *leaderTerm) pruneRatesLoop(ctx context.Context) error {
	for ctxutil.Sleep(ctx, pruneRatesInterval) {
		t.mu.Lock()
		before := t.limiters.pruneIdleRates() - pruneRatesInterval.Microseconds()
		t.mu.Unlock()
		if !t.scheduler.machine.HasPrunableRates(before) {
			continue
		}
		if _, err := t.scheduler.proposeWithRetry(ctx, command.Item{Command: &command.ForgetRates{BeforeMicros: before}}); err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "old rates not forgotten", obs.Err(err))
		}
	}
	return nil
}

// effectiveLimit is the limit in force for the claim, 0 for none.
func (c *semaphoreClaim) effectiveLimit() int { return cmp.Or(c.declaredLimit, c.limitFromJob) }

// hasCapacity reports whether there is room. A job that wants more than there is at all takes
// everything.
func (c *semaphoreClaim) hasCapacity() bool {
	b := c.effectiveLimit()
	return b == 0 || c.runningUnits+c.reservedUnits+min(c.unitsPerJob, b) <= b
}

func (se *semaphore) hasCapacity(s *dispatchConstraints) bool {
	i := slices.IndexFunc(s.semaphoreClaims, func(x semaphoreClaim) bool { return x.semaphore == se })
	return i < 0 || s.semaphoreClaims[i].hasCapacity()
}

func (se *semaphore) armWakeup(*dispatchConstraints) {}

// effectiveRate is the pace in force for the charge; one without an interval is none.
func (c *rateClaim) effectiveRate() job.RateLimit {
	if c.declaredRate != nil {
		return *c.declaredRate
	}
	return c.rateFromJob
}

func (c *rateClaim) intervalMicros() int64 { return c.effectiveRate().IntervalMicros() }

// earliestStartMicros is when the next job may start.
func (c *rateClaim) earliestStartMicros() int64 {
	p := c.effectiveRate()
	if p.IntervalMicros() == 0 {
		return 0
	}
	return c.nextStartMicros + (c.unitsPerJob-p.EffectiveBurst())*p.IntervalMicros()
}

func (l *rateLimiter) claimOf(s *dispatchConstraints) *rateClaim {
	i := slices.IndexFunc(s.rateClaims, func(x rateClaim) bool { return x.rateLimiter == l })
	if i < 0 {
		return nil
	}
	return &s.rateClaims[i]
}

func (l *rateLimiter) hasCapacity(s *dispatchConstraints) bool {
	c := l.claimOf(s)
	return c == nil || c.earliestStartMicros() <= l.limiters.rateClockMicros()
}

func (l *rateLimiter) armWakeup(s *dispatchConstraints) {
	if c := l.claimOf(s); c != nil {
		in := time.Duration(max(0, c.earliestStartMicros()-l.limiters.rateClockMicros())) * time.Microsecond
		l.limiters.timers.Set(&l.wakeupTimer, l.limiters.clock.now()+in)
	}
}

// blockerFor implements dispatchGate. A group waits for the first of its limits that is full, behind the
// groups that already wait for it.
func (li *limiters) blockerFor(g *readyGroup) *dispatchBlocker {
	s := g.constraints
	if s == nil {
		return nil
	}
	for i := range s.semaphoreClaims {
		if c := &s.semaphoreClaims[i]; !c.hasCapacity() || c.blockedGroups.hasGroupBefore(g) {
			return &c.dispatchBlocker
		}
	}
	for i := range s.rateClaims {
		if c := &s.rateClaims[i]; c.earliestStartMicros() > li.rateClockMicros() || c.blockedGroups.hasGroupBefore(g) {
			return &c.dispatchBlocker
		}
	}
	return nil
}

// unblockLimitWaiters unblocks the groups that wait for limits with free capacity, one at a time, until a
// class becomes active. It returns false if none does.
func (rg *readyGroups) unblockLimitWaiters() bool {
	x := rg.limiters
	for len(x.limitsToRecheck) > 0 {
		r := x.limitsToRecheck[len(x.limitsToRecheck)-1]
		m := r.blockedGroups.nextLink()
		if m == nil || !r.limiter.hasCapacity(m.group.constraints) {
			r.recheckQueued = false
			x.limitsToRecheck = x.limitsToRecheck[:len(x.limitsToRecheck)-1]
			if m != nil {
				r.limiter.armWakeup(m.group.constraints)
			}
			continue
		}
		r.blockedGroups.remove(m)
		m.group.blockedBy = nil
		if rg.offerGroupToClasses(m.group); len(rg.classesToMatch) > 0 {
			return true
		}
	}
	return false
}

// declaredLimits are the limits that people have declared.
type declaredLimits struct {
	byExactKey map[job.Key]*job.Limit
	// patternsByNamespace are those of each namespace, the longest first.
	patternsByNamespace map[string][]*job.Limit
}

func indexLimits(list []*job.Limit) declaredLimits {
	d := declaredLimits{byExactKey: make(map[job.Key]*job.Limit), patternsByNamespace: make(map[string][]*job.Limit)}
	for _, l := range list {
		if !l.Declared() {
			continue
		}
		if _, pattern := l.PatternPrefix(); pattern {
			d.patternsByNamespace[l.Namespace] = append(d.patternsByNamespace[l.Namespace], l)
		} else {
			d.byExactKey[l.ID()] = l
		}
	}
	for _, list := range d.patternsByNamespace {
		slices.SortFunc(list, func(a, b *job.Limit) int { return cmp.Compare(len(b.Key), len(a.Key)) })
	}
	return d
}

// find returns what is declared for a key, nil for nothing.
func (d *declaredLimits) find(key job.Key) *job.Limit {
	if l := d.byExactKey[key]; l != nil {
		return l
	}
	namespace, name := key.Split()
	for _, l := range d.patternsByNamespace[namespace] {
		if prefix, _ := l.PatternPrefix(); strings.HasPrefix(name, prefix) {
			return l
		}
	}
	return nil
}

// setDeclaredLimits takes over what is declared now, also for what waits already.
func (li *limiters) setDeclaredLimits(list []*job.Limit) {
	li.declaredLimits = indexLimits(list)
	for key, c := range li.semaphores {
		c.declaredLimit = 0
		if l := li.declaredLimits.find(key); l != nil {
			c.declaredLimit = l.Concurrency
		}
		li.queueRecheck(&c.dispatchBlocker)
	}
	for key, m := range li.rateLimiters {
		m.declaredRate = nil
		if l := li.declaredLimits.find(key); l != nil {
			m.declaredRate = l.Rate
		}
		if m.declaredRate != nil {
			m.clampNextStartToRate(*m.declaredRate)
		} else {
			m.clampNextStartToRate(m.requestedRate)
		}
		li.queueRecheck(&m.dispatchBlocker)
	}
	for key, a := range li.tenants {
		if w := li.tenantWeight(key); w != a.weight {
			a.weight = w
			a.fixHeapPositions()
		}
	}
}
