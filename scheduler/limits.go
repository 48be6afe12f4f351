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
	hasCapacity(s *constraints) bool
	// armWakeup has the limit say when it has room again.
	armWakeup(s *constraints)
}

// pruneIdleRates deletes the idle rates that have passed. It returns the current time on the log's
// clock, in microseconds.
func (li *limiters) pruneIdleRates() int64 {
	now := li.rateClock()
	maps.DeleteFunc(li.idleRateNextStarts, func(_ job.Key, next int64) bool { return next <= now })
	return now + li.updateLogClockSkew()
}

// pruneRatesInterval is how often rates that no longer limit anything are deleted.
const pruneRatesInterval = 10 * time.Second

// pruneRatesLoop deletes such rates from memory and from the state machine.
func (t *term) pruneRatesLoop(ctx context.Context) error {
	for ctxutil.Sleep(ctx, pruneRatesInterval) {
		t.mu.Lock()
		before := t.limiters.pruneIdleRates() - pruneRatesInterval.Microseconds()
		t.mu.Unlock()
		if !t.scheduler.machine.HasRatesBefore(before) {
			continue
		}
		if _, err := t.scheduler.propose(ctx, command.Item{Command: &command.ForgetRates{Before: before}}); err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "old rates not forgotten", obs.Err(err))
		}
	}
	return nil
}

// effectiveLimit is the limit in force for the claim, 0 for none.
func (c *semaphoreClaim) effectiveLimit() int { return cmp.Or(c.declaredLimit, c.limit) }

// hasCapacity reports whether there is room. A job that wants more than there is at all takes
// everything.
func (c *semaphoreClaim) hasCapacity() bool {
	b := c.effectiveLimit()
	return b == 0 || c.runningUnits+c.reservedUnits+min(c.units, b) <= b
}

func (se *semaphore) hasCapacity(s *constraints) bool {
	i := slices.IndexFunc(s.semaphores, func(x semaphoreClaim) bool { return x.semaphore == se })
	return i < 0 || s.semaphores[i].hasCapacity()
}

func (se *semaphore) armWakeup(*constraints) {}

// effectiveRate is the pace in force for the charge; one without an interval is none.
func (c *rateClaim) effectiveRate() job.RateLimit {
	if c.declaredRate != nil {
		return *c.declaredRate
	}
	return c.rate
}

func (c *rateClaim) interval() int64 { return c.effectiveRate().IntervalMicros() }

// nextStart is when the next job may start.
func (c *rateClaim) nextStart() int64 {
	p := c.effectiveRate()
	if p.IntervalMicros() == 0 {
		return 0
	}
	return c.nextStartMicros + (c.units-p.EffectiveBurst())*p.IntervalMicros()
}

func (l *rateLimiter) claimOf(s *constraints) *rateClaim {
	i := slices.IndexFunc(s.rates, func(x rateClaim) bool { return x.rateLimiter == l })
	if i < 0 {
		return nil
	}
	return &s.rates[i]
}

func (l *rateLimiter) hasCapacity(s *constraints) bool {
	c := l.claimOf(s)
	return c == nil || c.nextStart() <= l.owner.rateClock()
}

func (l *rateLimiter) armWakeup(s *constraints) {
	if c := l.claimOf(s); c != nil {
		in := time.Duration(max(0, c.nextStart()-l.owner.rateClock())) * time.Microsecond
		l.owner.timers.Set(&l.timer, l.owner.clock.now()+in)
	}
}

// check implements dispatchGate. A group waits for the first of its limits that is full, behind the
// groups that already wait for it.
func (li *limiters) check(g *readyGroup) *blocker {
	s := g.constraints
	if s == nil {
		return nil
	}
	for i := range s.semaphores {
		if c := &s.semaphores[i]; !c.hasCapacity() || c.waiters.hasGroupBefore(g) {
			return &c.blocker
		}
	}
	for i := range s.rates {
		if c := &s.rates[i]; c.nextStart() > li.rateClock() || c.waiters.hasGroupBefore(g) {
			return &c.blocker
		}
	}
	return nil
}

// unblockLimited unblocks the groups that wait for limits with free capacity, one at a time, until a
// class becomes active. It returns false if none does.
func (rg *readyGroups) unblockLimited() bool {
	x := rg.limiters
	for len(x.recheckQueue) > 0 {
		r := x.recheckQueue[len(x.recheckQueue)-1]
		m := r.waiters.first()
		if m == nil || !r.limiter.hasCapacity(m.group.constraints) {
			r.recheckQueued = false
			x.recheckQueue = x.recheckQueue[:len(x.recheckQueue)-1]
			if m != nil {
				r.limiter.armWakeup(m.group.constraints)
			}
			continue
		}
		r.waiters.remove(m)
		m.group.blockedBy = nil
		if rg.activateGroup(m.group); len(rg.activeClasses) > 0 {
			return true
		}
	}
	return false
}

// declaredLimits are the limits that people have declared.
type declaredLimits struct {
	exact map[job.Key]*job.Limit
	// patterns are those of each namespace, the longest first.
	patterns map[string][]*job.Limit
}

func indexLimits(list []*job.Limit) declaredLimits {
	d := declaredLimits{exact: make(map[job.Key]*job.Limit), patterns: make(map[string][]*job.Limit)}
	for _, l := range list {
		if !l.Declared() {
			continue
		}
		if _, pattern := l.PatternPrefix(); pattern {
			d.patterns[l.Namespace] = append(d.patterns[l.Namespace], l)
		} else {
			d.exact[l.ID()] = l
		}
	}
	for _, list := range d.patterns {
		slices.SortFunc(list, func(a, b *job.Limit) int { return cmp.Compare(len(b.Key), len(a.Key)) })
	}
	return d
}

// find returns what is declared for a key, nil for nothing.
func (d *declaredLimits) find(key job.Key) *job.Limit {
	if l := d.exact[key]; l != nil {
		return l
	}
	namespace, name := key.Split()
	for _, l := range d.patterns[namespace] {
		if prefix, _ := l.PatternPrefix(); strings.HasPrefix(name, prefix) {
			return l
		}
	}
	return nil
}

// setDeclared takes over what is declared now, also for what waits already.
func (li *limiters) setDeclared(list []*job.Limit) {
	li.declaredLimits = indexLimits(list)
	for key, c := range li.semaphores {
		c.declaredLimit = 0
		if l := li.declaredLimits.find(key); l != nil {
			c.declaredLimit = l.Concurrency
		}
		li.queueRecheck(&c.blocker)
	}
	for key, m := range li.rates {
		m.declaredRate = nil
		if l := li.declaredLimits.find(key); l != nil {
			m.declaredRate = l.Rate
		}
		if m.declaredRate != nil {
			m.setRate(*m.declaredRate)
		} else {
			m.setRate(m.requestedRate)
		}
		li.queueRecheck(&m.blocker)
	}
	for key, a := range li.tenants {
		if w := li.tenantWeight(key); w != a.weight {
			a.weight = w
			a.fixHeapPositions()
		}
	}
}
