package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// limiter is what a group waits for that one of those before it takes.
type limiter interface {
	// hasCapacity reports whether a job of the group may have its part now.
	hasCapacity(s *constraints) bool
	// armWakeup has the limit say when it has room again.
	armWakeup(s *constraints)
}

// effectiveLimit is the limit in force for the claim, 0 for none.
func (c *semaphoreClaim) effectiveLimit() int { return cmp.Or(c.declared, c.limit) }

// hasCapacity reports whether there is room. A job that wants more than there is at all takes
// everything.
func (c *semaphoreClaim) hasCapacity() bool {
	b := c.effectiveLimit()
	return b == 0 || c.running+c.reserved+min(c.units, b) <= b
}

func (c *semaphore) hasCapacity(s *constraints) bool {
	i := slices.IndexFunc(s.semaphores, func(x semaphoreClaim) bool { return x.semaphore == c })
	return i < 0 || s.semaphores[i].hasCapacity()
}

func (c *semaphore) armWakeup(*constraints) {}

// effectiveRate is the pace in force for the charge; one without an interval is none.
func (c *rateClaim) effectiveRate() job.RateLimit {
	if c.declared != nil {
		return *c.declared
	}
	return c.pace
}

func (c *rateClaim) interval() int64 { return c.effectiveRate().Interval() }

// nextStart is when the next job may start.
func (c *rateClaim) nextStart() int64 {
	p := c.effectiveRate()
	if p.Interval() == 0 {
		return 0
	}
	return c.next + (c.units-p.EffectiveBurst())*p.Interval()
}

func (m *rateLimiter) claimOf(s *constraints) *rateClaim {
	i := slices.IndexFunc(s.rates, func(x rateClaim) bool { return x.rateLimiter == m })
	if i < 0 {
		return nil
	}
	return &s.rates[i]
}

func (m *rateLimiter) hasCapacity(s *constraints) bool {
	c := m.claimOf(s)
	return c == nil || c.nextStart() <= m.owner.rateClock()
}

func (m *rateLimiter) armWakeup(s *constraints) {
	if c := m.claimOf(s); c != nil {
		in := time.Duration(max(0, c.nextStart()-m.owner.rateClock())) * time.Microsecond
		m.owner.t.timers.Set(&m.timer, m.owner.t.now()+in)
	}
}

// check implements gate: a group waits for the first of its limits that is full, behind those
// that wait for it already.
func (x *limiters) check(g *readyGroup) *blocker {
	s := g.constraints
	if s == nil {
		return nil
	}
	for i := range s.semaphores {
		if c := &s.semaphores[i]; !c.hasCapacity() || c.waiters.hasEarlier(g) {
			return &c.blocker
		}
	}
	for i := range s.rates {
		if c := &s.rates[i]; c.nextStart() > x.rateClock() || c.waiters.hasEarlier(g) {
			return &c.blocker
		}
	}
	return nil
}

// unblockLimited lets those that wait for a limit with room ask again, one after the other, until
// there is something to decide. It returns false when there is nothing.
func (mt *matching) unblockLimited() bool {
	x := mt.limiters
	for len(x.recheck) > 0 {
		r := x.recheck[len(x.recheck)-1]
		m := r.waiters.first()
		if m == nil || !r.limiter.hasCapacity(m.group.constraints) {
			r.recheckQueued = false
			x.recheck = x.recheck[:len(x.recheck)-1]
			if m != nil {
				r.limiter.armWakeup(m.group.constraints)
			}
			continue
		}
		r.waiters.remove(m)
		m.group.blockedBy = nil
		if mt.activateGroup(m.group); len(mt.activeClasses) > 0 {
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
		if _, pattern := l.Pattern(); pattern {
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
		if prefix, _ := l.Pattern(); strings.HasPrefix(name, prefix) {
			return l
		}
	}
	return nil
}

// setDeclared takes over what is declared now, also for what waits already.
func (x *limiters) setDeclared(list []*job.Limit) {
	x.declared = indexLimits(list)
	for key, c := range x.semaphores {
		c.declared = 0
		if l := x.declared.find(key); l != nil {
			c.declared = l.Concurrency
		}
		x.queueRecheck(&c.blocker)
	}
	for key, m := range x.rates {
		m.declared = nil
		if l := x.declared.find(key); l != nil {
			m.declared = l.Rate
		}
		if m.declared != nil {
			m.setRate(*m.declared)
		} else {
			m.setRate(m.requested)
		}
		x.queueRecheck(&m.blocker)
	}
	for key, a := range x.tenants {
		if w := x.tenantWeight(key); w != a.weight {
			a.weight = w
			a.reorder()
		}
	}
}

// enableFairness has the tenants of a queue take turns from now on.
func (mt *matching) enableFairness(queue job.Key) {
	mt.limiters.virtualTime[queue] = 0
	for _, g := range mt.groups {
		if g.key.queue != queue {
			continue
		}
		for _, m := range g.links {
			m.class.removeLink(m)
		}
		if g.constraints == nil {
			g.constraints = mt.limiters.retain(g.key)
		}
		mt.activateGroup(g)
	}
}

// explainSemaphore says who has what a job waits for.
func (x *limiters) explainSemaphore(c *semaphore) Reason {
	var holders []job.ID
	for _, att := range x.t.attempts {
		if att.constraints != nil && slices.ContainsFunc(att.constraints.semaphores, func(o semaphoreClaim) bool { return o.semaphore == c }) {
			holders = append(holders, att.id)
		}
	}
	slices.Sort(holders)
	_, name := c.key.Split()
	text := fmt.Sprintf("limit %s is full: %d in use", name, c.running+c.reserved)
	if c.declared > 0 {
		text += fmt.Sprintf(" of %d", c.declared)
	}
	if len(holders) > 0 {
		text += ", by " + formatJobIDs(holders)
	}
	return Reason{Kind: LimitFull, Text: text, Key: name}
}

func formatJobIDs(ids []job.ID) string {
	const most = 3
	words := make([]string, 0, most+1)
	for _, id := range ids[:min(len(ids), most)] {
		words = append(words, id.String())
	}
	if more := len(ids) - most; more > 0 {
		words = append(words, fmt.Sprintf("%d more", more))
	}
	if len(ids) == 1 {
		return "job " + words[0]
	}
	return "jobs " + strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// explainRate says when the next job may start.
func (x *limiters) explainRate(m *rateLimiter) Reason {
	_, name := m.key.Split()
	text := "rate " + name + " is used up"
	if m.declared != nil {
		text += ", " + m.declared.String()
	}
	if first := m.waiters.first(); first != nil {
		in := time.Duration(max(0, m.claimOf(first.group.constraints).nextStart()-x.rateClock())) * time.Microsecond
		text += fmt.Sprintf("; the next job starts in %s", job.DurationOf(in))
	}
	return Reason{Kind: RateFull, Text: text, Key: name}
}

// explainFairness says whose turns in a rota come before those of the group's tenant, none for
// nobody's.
func (t *term) explainFairness(g *readyGroup, r *fairQueue) []Reason {
	own := g.tenant()
	if own == nil || !r.hasEarlier(g) {
		return nil
	}
	first := r.first().group.tenant()
	if first == own {
		return nil
	}
	return []Reason{{Kind: FairnessWait, Text: fmt.Sprintf("it is the turn of others in queue %s: %s has %d jobs with agents, %s has %d",
		nameOf(g.key.queue), tenantName(own), own.inflight, tenantName(first), first.inflight)}}
}

func tenantName(x *tenant) string {
	if x.name == "" {
		return "what has no fairness key"
	}
	return "tenant " + x.name
}
