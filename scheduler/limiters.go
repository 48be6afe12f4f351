package scheduler

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// What jobs share with others: limits on how much runs at once (counter), limits on how much
// starts per time (meter), and the turns of their tenant (rota). What is counted stands for
// what is recorded: units of a key are held by attempts, from the dispatch in the feed to the
// end there, so no two ends of one attempt give back twice. A decision that is on its way
// into the log counts as well.

// constraints is what the jobs of a group need of that. Groups without claims have none, unless
// others of their queue have fairness keys.
type constraints struct {
	semaphores []semaphoreClaim
	rates      []rateClaim
	tenant     *tenant
	// sticky is the key by which jobs go to one agent, zones where they are spread; nil for none.
	sticky *stickyKey
	zones  *spreadZones
	// hasOverflowPolicy means that some limit does not let jobs wait when it is full.
	hasOverflowPolicy bool
	// refs counts who uses it: the group, its attempts, and decisions about them.
	refs int
}

// semaphoreClaim is what each job of a group takes of a counter.
type semaphoreClaim struct {
	*semaphore
	units, limit int
	whenFull     job.WhenFull
}

// rateClaim is what each job of a group takes of a meter when it starts.
type rateClaim struct {
	*rateLimiter
	units    int64
	pace     job.RateLimit
	whenFull job.WhenFull
}

// semaphore is how much of what names a key runs.
type semaphore struct {
	key       job.Key
	declared  int // the limit that is declared for the key, 0 for none
	requested int // what jobs say of it, those of the newest group
	// running are the units of attempts, reserved those of decisions of which the feed has
	// not told yet.
	running, reserved int
	refs              int
	blocker
}

// rateLimiter is from when on more may start of what names a key.
type rateLimiter struct {
	key       job.Key
	declared  *job.RateLimit
	requested job.RateLimit // what jobs say of it, those of the newest group
	// next is on the clock of marks.
	next  int64
	owner *limiters
	refs  int
	timer timerq.Timer
	blocker
}

// limiters are all counters, meters and tenants that something refers to.
type limiters struct {
	t          *term
	semaphores map[job.Key]*semaphore
	rates      map[job.Key]*rateLimiter
	// idleRates holds meter.next for keys that no job refers to, until that time has passed. The log
	// has it too, but on a clock that can jump. Keys beyond maxIdleRates rely on the log.
	idleRates  map[job.Key]int64
	tenants    map[tenantKey]*tenant
	stickyKeys map[job.Key]*stickyKey
	// virtualTime are the queues in which tenants take turns, with how many the last one has had.
	virtualTime map[job.Key]float64
	declared    declaredLimits
	// clockOffset is what the log's clock showed when the term's clock began, in microseconds: see
	// marks.
	clockOffset int64
	logSkew     int64 // see updateLogSkew
	// recheck are limits that may have room for those that wait for them.
	recheck []*blocker
	// committed are decisions that were recorded, until the feed has told of them.
	committed []committedReservation
	// overflowing are groups with jobs that do not wait for a limit.
	overflowing  []*readyGroup
	overflowKick chan struct{} // see kick
}

type tenantKey struct {
	queue job.Key
	name  string
}

type committedReservation struct {
	index       uint64
	reservation reservation
}

// reservation is what a decision has counted.
type reservation struct {
	constraints *constraints
	zone        *spreadZone // nil when the job is not spread
}

func newLimiters() *limiters {
	return &limiters{
		semaphores: make(map[job.Key]*semaphore), rates: make(map[job.Key]*rateLimiter), idleRates: make(map[job.Key]int64),
		tenants: make(map[tenantKey]*tenant), virtualTime: make(map[job.Key]float64), stickyKeys: make(map[job.Key]*stickyKey),
		overflowKick: make(chan struct{}, 1),
	}
}

// rateClock is the clock of rates, in microseconds: it goes on from where the log stood when the
// term began, by no other clock than this process's own. So a wall clock that is set lets
// nothing start early.
func (x *limiters) rateClock() int64 { return x.clockOffset + x.t.now().Microseconds() }

// startClock sets the clock of rates at the beginning of a term. It may stand before that of the
// log, when nothing was recorded for a while, and never after it.
func (x *limiters) startClock(log job.Time) {
	x.clockOffset = int64(log)*1000 - x.t.now().Microseconds()
}

// updateLogSkew returns the microseconds by which the log's clock is ahead of marks. That happens when
// the term starts after an idle period or an outage, and when the wall clock is set forward. The
// log's clock advances only with entries, so the result is the largest difference seen.
func (x *limiters) updateLogSkew() int64 {
	x.logSkew = max(x.logSkew, int64(x.t.s.machine.LastTime())*1000-x.rateClock())
	return x.logSkew
}

// retain returns what jobs of a group share, nil for nothing. Whoever keeps it calls unref.
func (x *limiters) retain(d groupKey) *constraints {
	_, fair := x.virtualTime[d.queue]
	if d.claims == "" && !fair {
		return nil
	}
	c, err := d.claims.Constraints()
	if err != nil {
		return nil // it was made by ConstraintKey
	}
	namespace, _ := d.queue.Split()
	s := &constraints{refs: 1, tenant: x.retainTenant(tenantKey{d.queue, c.Fairness})}
	switch p, _ := job.ParsePlacement(c.Placement); p.Strategy {
	case job.Sticky:
		s.sticky = x.retainSticky(job.KeyOf(namespace, p.By))
	case job.Spread:
		s.zones = x.t.getOrAddPool(requirementOf(d)).zones
		s.zones.refs++
	default:
	}
	for _, a := range c.Concurrency {
		c := semaphoreClaim{x.retainSemaphore(job.KeyOf(namespace, a.Key)), max(1, a.Units), a.Limit, a.WhenFull}
		c.requested = a.Limit
		s.semaphores = append(s.semaphores, c)
		s.hasOverflowPolicy = s.hasOverflowPolicy || a.WhenFull != job.QueueWhenFull
	}
	if c.Fairness != "" && !slices.ContainsFunc(c.Concurrency, func(a job.Concurrency) bool { return a.Key == c.Fairness }) {
		// A tenant's own key has the limits that are declared for it, and no others.
		s.semaphores = append(s.semaphores, semaphoreClaim{x.retainSemaphore(job.KeyOf(namespace, c.Fairness)), 1, 0, job.QueueWhenFull})
	}
	if c.Fairness != "" && !slices.ContainsFunc(c.Rate, func(r job.Rate) bool { return r.Key == c.Fairness }) {
		s.rates = append(s.rates, rateClaim{x.retainRate(job.KeyOf(namespace, c.Fairness)), 1, job.RateLimit{}, job.QueueWhenFull})
	}
	for _, r := range c.Rate {
		c := rateClaim{x.retainRate(job.KeyOf(namespace, r.Key)), int64(max(1, r.Units)), r.Limit(), r.WhenFull}
		c.requested = c.pace
		if c.refs == 1 {
			c.setRate(c.effectiveRate()) // it may have changed since the key was used last
		}
		s.rates = append(s.rates, c)
		s.hasOverflowPolicy = s.hasOverflowPolicy || r.WhenFull != job.QueueWhenFull
	}
	return s
}

func (x *limiters) retainSemaphore(key job.Key) *semaphore {
	c := x.semaphores[key]
	if c == nil {
		c = &semaphore{key: key}
		c.explain, c.limiter = func() Reason { return x.explainSemaphore(c) }, c
		if l := x.declared.find(key); l != nil {
			c.declared = l.Concurrency
		}
		x.semaphores[key] = c
	}
	c.refs++
	return c
}

func (x *limiters) retainRate(key job.Key) *rateLimiter {
	m := x.rates[key]
	if m == nil {
		next, ok := x.idleRates[key]
		if !ok {
			next = x.t.s.machine.NextRateStart(key) - x.updateLogSkew()
		}
		delete(x.idleRates, key)
		m = &rateLimiter{key: key, owner: x, next: next}
		m.explain, m.limiter = func() Reason { return x.explainRate(m) }, m
		m.timer.Owner = m
		if l := x.declared.find(key); l != nil {
			m.declared = l.Rate
		}
		x.rates[key] = m
	}
	m.refs++
	return m
}

// setRate has a meter keep another pace from now on: nothing waits for longer than that gives
// cause to.
func (m *rateLimiter) setRate(p job.RateLimit) {
	if interval := p.Interval(); interval > 0 {
		m.next = min(m.next, m.owner.rateClock()+p.EffectiveBurst()*interval)
	}
}

func (x *limiters) retainTenant(key tenantKey) *tenant {
	a := x.tenants[key]
	if a == nil {
		// It begins with the others, however long they have been at it.
		a = &tenant{queue: key.queue, name: key.name, weight: x.tenantWeight(key), virtualTime: x.virtualTime[key.queue]}
		x.tenants[key] = a
	}
	a.refs++
	return a
}

func (x *limiters) tenantWeight(key tenantKey) int {
	namespace, _ := key.queue.Split()
	if l := x.declared.find(job.KeyOf(namespace, key.name)); l != nil && key.name != "" {
		return max(1, l.Weight)
	}
	return 1
}

// maxIdleRates limits shared.unused to a few MiB.
const maxIdleRates = 10_000

// unref releases one reference to s, and deletes the limiters that are no longer used.
func (x *limiters) unref(s *constraints) {
	if s.refs--; s.refs > 0 {
		return
	}
	for _, c := range s.semaphores {
		if c.refs--; c.refs == 0 {
			delete(x.semaphores, c.key)
		}
	}
	for _, c := range s.rates {
		if c.refs--; c.refs == 0 {
			x.t.timers.Stop(&c.timer)
			delete(x.rates, c.rateLimiter.key)
			x.updateLogSkew() // an entry has just been applied, so the log's clock is current
			if c.next > x.rateClock() && len(x.idleRates) < maxIdleRates {
				x.idleRates[c.rateLimiter.key] = c.next
			}
		}
	}
	if s.sticky != nil {
		if s.sticky.refs--; s.sticky.refs == 0 {
			delete(x.stickyKeys, s.sticky.key)
		}
	}
	if s.zones != nil {
		s.zones.refs--
	}
	if a := s.tenant; a != nil {
		if a.refs--; a.refs == 0 {
			delete(x.tenants, tenantKey{a.queue, a.name})
		}
	}
}

// reserve counts the decision to give a job of a group to an agent, and returns what the log must
// know of it.
func (x *limiters) reserve(s *constraints, to *agent) (counted reservation, marks []command.RateCharge) {
	if s == nil {
		return counted, nil
	}
	counted = reservation{s, s.zones.addJob(to)}
	s.refs++
	for _, c := range s.semaphores {
		c.reserved += c.units
	}
	for _, c := range s.rates {
		if interval := c.interval(); interval > 0 {
			c.next = max(c.next, x.rateClock()) + c.units*interval
			marks = append(marks, command.RateCharge{Key: c.rateLimiter.key, After: c.next - x.rateClock()})
		}
	}
	if a := s.tenant; a != nil {
		a.inflight++
		a.virtualTime = max(a.virtualTime, x.virtualTime[a.queue]-1) + 1/float64(a.weight)
		if _, fair := x.virtualTime[a.queue]; fair {
			x.virtualTime[a.queue] = max(x.virtualTime[a.queue], a.virtualTime)
		}
		a.reorder()
	}
	return counted, marks
}

// settle ends a decision: index is the entry that has recorded it, and then it counts until
// the feed has told of the attempt; 0 is none.
func (x *limiters) settle(s reservation, index uint64) {
	switch {
	case s.constraints == nil:
	case index > x.t.feedIndex:
		x.committed = append(x.committed, committedReservation{index, s})
	default:
		x.releaseReservation(s)
	}
}

// releaseThrough ends the decisions of which the feed has told.
func (x *limiters) releaseThrough() {
	kept := x.committed[:0]
	for _, d := range x.committed {
		if d.index > x.t.feedIndex {
			kept = append(kept, d)
		} else {
			x.releaseReservation(d.reservation)
		}
	}
	clear(x.committed[len(kept):])
	x.committed = kept
}

func (x *limiters) releaseReservation(of reservation) {
	s := of.constraints
	of.zone.addJobs(-1)
	for _, c := range s.semaphores {
		c.reserved -= c.units
		x.queueRecheck(&c.blocker)
		x.recheckOverflow(&c)
	}
	s.addInflight(-1)
	x.unref(s)
}

// addInflight counts jobs of the tenant that agents have.
func (s *constraints) addInflight(n int) {
	if s.tenant != nil {
		s.tenant.inflight += n
		s.tenant.reorder()
	}
}

// acquire counts an attempt at an agent, whose use of s ends with end.
func (x *limiters) acquire(s *constraints, a *agent) *spreadZone {
	if s.sticky != nil && s.sticky.holder == "" {
		s.sticky.holder = a.id
	}
	for _, c := range s.semaphores {
		c.running += c.units
	}
	s.addInflight(1)
	return s.zones.addJob(a)
}

// release is the end of an attempt in the feed. One whose slot was freed before has made room for
// its tenant then: whose turn it is was asked at once.
func (x *limiters) release(s *constraints, freed bool, where *spreadZone) {
	where.addJobs(-1)
	for _, c := range s.semaphores {
		c.running -= c.units
		x.queueRecheck(&c.blocker)
	}
	if !freed {
		s.addInflight(-1)
	}
	x.unref(s)
}

// queueRecheck has the dispatch loop look whether one of those that wait for a limit may go on.
func (x *limiters) queueRecheck(r *blocker) {
	if !r.recheckQueued && len(r.waiters.lanes) > 0 {
		r.recheckQueued = true
		x.recheck = append(x.recheck, r)
		kick(x.t.dispatchKick)
	}
}

// expire implements expirer: the next may start.
func (m *rateLimiter) expire(t *term, _ time.Duration, _ *effects) {
	t.limiters.queueRecheck(&m.blocker)
}
