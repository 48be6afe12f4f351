package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// limiters holds the concurrency semaphores, rate limiters and tenants that groups and attempts refer
// to. Each is reference counted and exists only while it is in use.
//
// The counts mirror committed state. An attempt holds its units from its dispatch to its end as the
// feed reports them, so they cannot be released twice. A proposed dispatch holds a reservation.
type limiters struct {
	semaphores map[job.Key]*semaphore
	rates      map[job.Key]*rateLimiter
	// idleRateNextStarts holds rateLimiter.nextStartMicros for keys that no job refers to, until that
	// time has passed. The log has it too, but on a clock that can jump. Keys beyond maxIdleRates rely
	// on the log.
	idleRateNextStarts map[job.Key]int64
	tenants            map[tenantKey]*tenant
	// virtualTime has the queues that use fair queuing, with the highest virtual time of their tenants.
	virtualTime    map[job.Key]float64
	declaredLimits declaredLimits
	// clockOffset is the log's time at the start of the term, in microseconds; see rateClock.
	clockOffset  int64
	logClockSkew int64 // see updateLogClockSkew
	// recheckQueue lists the limits that may have capacity for their waiters.
	recheckQueue []*blocker
	// committedReservations holds the reservations of committed dispatches until the feed reports them.
	committedReservations []committedReservation
	// overflowingGroups lists the blocked groups whose when_full policy must be applied.
	overflowingGroups []*readyGroup

	store                      rateStore
	placement                  placementRefs
	clock                      termClock
	feed                       *feedCursor
	timers                     *timerq.Queue
	dispatchKick, overflowKick chan struct{}
}

// rateStore is the part of the state machine that carries rate limits from one leader to the next.
type rateStore interface {
	NextRateStart(key job.Key) int64
	LastEntryTime() job.Time
}

// placementRefs manages the sticky key or spread zones of constraints, which share their lifetime.
type placementRefs interface {
	retain(s *constraints, d groupKey, p model.Placement)
	unref(s *constraints)
}

func newLimiters(cfg *matcherConfig, dispatchKick chan struct{}) *limiters {
	return &limiters{
		semaphores: make(map[job.Key]*semaphore), rates: make(map[job.Key]*rateLimiter), idleRateNextStarts: make(map[job.Key]int64),
		tenants: make(map[tenantKey]*tenant), virtualTime: make(map[job.Key]float64),
		store: cfg.store, clock: cfg.clock, feed: cfg.feed, timers: cfg.timers, dispatchKick: dispatchKick, overflowKick: newWakeChannel(),
	}
}

// constraints is what each job of a group needs of limits, fairness and placement. It is nil for a
// group without any, unless its queue uses fair queuing.
type constraints struct {
	semaphores []semaphoreClaim
	rates      []rateClaim
	tenant     *tenant
	// sticky and zones are nil unless the jobs use that placement.
	sticky *stickyKey
	zones  *spreadZones
	// hasOverflowPolicy is set if any limit has a when_full policy other than waiting.
	hasOverflowPolicy bool
	// refs counts the group, its attempts and its reservations.
	refs int
}

// semaphoreClaim is the number of units that each job of a group takes from a semaphore.
type semaphoreClaim struct {
	*semaphore
	units, limit int
	whenFull     job.WhenFull
}

// rateClaim is the number of units that each job of a group takes from a rate limiter when it starts.
type rateClaim struct {
	*rateLimiter
	units    int64
	rate     job.RateLimit
	whenFull job.WhenFull
}

// semaphore counts the units held by the jobs that share a concurrency key.
type semaphore struct {
	key job.Key
	// declaredLimit is the limit that an operator set for the key, or zero. requestedLimit is the
	// limit in the jobs of the newest group.
	declaredLimit  int
	requestedLimit int
	// runningUnits counts the units of attempts, and reservedUnits those of dispatches that the feed
	// has not reported yet.
	runningUnits, reservedUnits int
	refs                        int
	blocker
}

// rateLimiter tracks the earliest time at which the next job with a rate key may start.
type rateLimiter struct {
	key job.Key
	// declaredRate is the rate that an operator set for the key, or nil. requestedRate is the rate in
	// the jobs of the newest group.
	declaredRate  *job.RateLimit
	requestedRate job.RateLimit
	// nextStartMicros is a time on limiters.rateClock.
	nextStartMicros int64
	owner           *limiters
	refs            int
	timer           timerq.Timer
	blocker
}

type tenantKey struct {
	queue job.Key
	name  string
}

type committedReservation struct {
	index       uint64
	reservation reservation
}

// reservation is what a proposed dispatch has reserved.
type reservation struct {
	constraints *constraints
	zone        *spreadZone // nil when the job is not spread
}

// rateClock returns the time for rate limits, in microseconds. It starts at the log's time when
// the term began and is monotonic, so setting the wall clock cannot start a job early.
func (li *limiters) rateClock() int64 { return li.clockOffset + li.clock.now().Microseconds() }

// initRateClock initializes rateClock. It may be behind the wall clock if the log was idle, but never
// ahead of the log.
func (li *limiters) initRateClock(log job.Time) {
	li.clockOffset = int64(log)*1000 - li.clock.now().Microseconds()
}

// updateLogClockSkew returns the microseconds by which the log's clock is ahead of rateClock. That happens when
// the term starts after an idle period or an outage, and when the wall clock is set forward. The
// log's clock advances only with entries, so the result is the largest difference seen.
func (li *limiters) updateLogClockSkew() int64 {
	li.logClockSkew = max(li.logClockSkew, int64(li.store.LastEntryTime())*1000-li.rateClock())
	return li.logClockSkew
}

// retainConstraints returns the constraints for a group key, or nil if it has none. The caller must
// call unrefConstraints.
func (li *limiters) retainConstraints(d groupKey) *constraints {
	_, fair := li.virtualTime[d.queue]
	if d.constraintKey == "" && !fair {
		return nil
	}
	c, err := d.constraintKey.Constraints()
	if err != nil {
		return nil // it was made by ConstraintKey
	}
	namespace, _ := d.queue.Split()
	s := &constraints{refs: 1, tenant: li.retainTenant(tenantKey{d.queue, c.Fairness})}
	if p, _ := model.ParsePlacement(c.Placement); p.Strategy == model.Sticky || p.Strategy == model.Spread {
		li.placement.retain(s, d, p)
	}
	for _, a := range c.Concurrency {
		c := semaphoreClaim{li.retainSemaphore(job.KeyOf(namespace, a.Key)), max(1, a.Units), a.Limit, a.WhenFull}
		c.requestedLimit = a.Limit
		s.semaphores = append(s.semaphores, c)
		s.hasOverflowPolicy = s.hasOverflowPolicy || a.WhenFull != job.QueueWhenFull
	}
	if c.Fairness != "" && !slices.ContainsFunc(c.Concurrency, func(a job.Concurrency) bool { return a.Key == c.Fairness }) {
		// A tenant's own key has the limits that are declared for it, and no others.
		s.semaphores = append(s.semaphores, semaphoreClaim{li.retainSemaphore(job.KeyOf(namespace, c.Fairness)), 1, 0, job.QueueWhenFull})
	}
	if c.Fairness != "" && !slices.ContainsFunc(c.Rate, func(r job.Rate) bool { return r.Key == c.Fairness }) {
		s.rates = append(s.rates, rateClaim{li.retainRate(job.KeyOf(namespace, c.Fairness)), 1, job.RateLimit{}, job.QueueWhenFull})
	}
	for _, r := range c.Rate {
		c := rateClaim{li.retainRate(job.KeyOf(namespace, r.Key)), int64(max(1, r.Units)), r.Limit(), r.WhenFull}
		c.requestedRate = c.rate
		if c.refs == 1 {
			c.setRate(c.effectiveRate()) // it may have changed since the key was used last
		}
		s.rates = append(s.rates, c)
		s.hasOverflowPolicy = s.hasOverflowPolicy || r.WhenFull != job.QueueWhenFull
	}
	return s
}

func (li *limiters) retainSemaphore(key job.Key) *semaphore {
	c := li.semaphores[key]
	if c == nil {
		c = &semaphore{key: key}
		c.limiter = c
		if l := li.declaredLimits.find(key); l != nil {
			c.declaredLimit = l.Concurrency
		}
		li.semaphores[key] = c
	}
	c.refs++
	return c
}

func (li *limiters) retainRate(key job.Key) *rateLimiter {
	m := li.rates[key]
	if m == nil {
		next, ok := li.idleRateNextStarts[key]
		if !ok {
			next = li.store.NextRateStart(key) - li.updateLogClockSkew()
		}
		delete(li.idleRateNextStarts, key)
		m = &rateLimiter{key: key, owner: li, nextStartMicros: next}
		m.limiter = m
		m.timer.Owner = m
		if l := li.declaredLimits.find(key); l != nil {
			m.declaredRate = l.Rate
		}
		li.rates[key] = m
	}
	m.refs++
	return m
}

// setRate moves the next start earlier if necessary, so that no job waits longer than the new rate
// requires.
func (l *rateLimiter) setRate(rate job.RateLimit) {
	if interval := rate.IntervalMicros(); interval > 0 {
		l.nextStartMicros = min(l.nextStartMicros, l.owner.rateClock()+rate.EffectiveBurst()*interval)
	}
}

func (li *limiters) retainTenant(key tenantKey) *tenant {
	a := li.tenants[key]
	if a == nil {
		// It begins with the others, however long they have been at it.
		a = &tenant{queue: key.queue, name: key.name, weight: li.tenantWeight(key), virtualTime: li.virtualTime[key.queue]}
		li.tenants[key] = a
	}
	a.refs++
	return a
}

func (li *limiters) tenantWeight(key tenantKey) int {
	namespace, _ := key.queue.Split()
	if l := li.declaredLimits.find(job.KeyOf(namespace, key.name)); l != nil && key.name != "" {
		return max(1, l.Weight)
	}
	return 1
}

// maxIdleRates limits limiters.idleRateNextStarts to a few MiB.
const maxIdleRates = 10_000

// unrefConstraints releases one reference to s, and deletes the limiters that are no longer used.
func (li *limiters) unrefConstraints(s *constraints) {
	if s.refs--; s.refs > 0 {
		return
	}
	for _, c := range s.semaphores {
		if c.refs--; c.refs == 0 {
			delete(li.semaphores, c.key)
		}
	}
	for _, c := range s.rates {
		if c.refs--; c.refs == 0 {
			li.timers.Stop(&c.timer)
			delete(li.rates, c.rateLimiter.key)
			li.updateLogClockSkew() // an entry has just been applied, so the log's clock is current
			if c.nextStartMicros > li.rateClock() && len(li.idleRateNextStarts) < maxIdleRates {
				li.idleRateNextStarts[c.rateLimiter.key] = c.nextStartMicros
			}
		}
	}
	if s.sticky != nil || s.zones != nil {
		li.placement.unref(s)
	}
	if a := s.tenant; a != nil {
		if a.refs--; a.refs == 0 {
			delete(li.tenants, tenantKey{a.queue, a.name})
		}
	}
}

// reserve counts a proposed dispatch to an agent, and returns the rate charges for the log. The caller
// must call settleReservation once.
func (li *limiters) reserve(s *constraints, to *agent) (res reservation, charges []command.RateCharge) {
	if s == nil {
		return res, nil
	}
	res = reservation{s, s.zones.addJob(to)}
	s.refs++
	for _, c := range s.semaphores {
		c.reservedUnits += c.units
	}
	for _, c := range s.rates {
		if interval := c.interval(); interval > 0 {
			c.nextStartMicros = max(c.nextStartMicros, li.rateClock()) + c.units*interval
			charges = append(charges, command.RateCharge{Key: c.rateLimiter.key, DelayMicros: c.nextStartMicros - li.rateClock()})
		}
	}
	if a := s.tenant; a != nil {
		a.inflight++
		a.virtualTime = max(a.virtualTime, li.virtualTime[a.queue]-1) + 1/float64(a.weight)
		if _, fair := li.virtualTime[a.queue]; fair {
			li.virtualTime[a.queue] = max(li.virtualTime[a.queue], a.virtualTime)
		}
		a.fixHeapPositions()
	}
	return res, charges
}

// settleReservation records the outcome of a proposed dispatch. index is the entry that committed it, and the
// reservation then lasts until the feed reports that entry. Zero releases the reservation.
func (li *limiters) settleReservation(s reservation, index uint64) {
	switch {
	case s.constraints == nil:
	case index > li.feed.index:
		li.committedReservations = append(li.committedReservations, committedReservation{index, s})
	default:
		li.releaseReservation(s)
	}
}

// releaseCommitted releases the reservations whose entries the feed has reported.
func (li *limiters) releaseCommitted() {
	kept := li.committedReservations[:0]
	for _, d := range li.committedReservations {
		if d.index > li.feed.index {
			kept = append(kept, d)
		} else {
			li.releaseReservation(d.reservation)
		}
	}
	clear(li.committedReservations[len(kept):])
	li.committedReservations = kept
}

func (li *limiters) releaseReservation(of reservation) {
	s := of.constraints
	of.zone.addJobs(-1)
	for _, c := range s.semaphores {
		c.reservedUnits -= c.units
		li.queueRecheck(&c.blocker)
		li.recheckOverflow(&c)
	}
	s.addInflight(-1)
	li.unrefConstraints(s)
}

// addInflight counts jobs of the tenant that agents have.
func (c *constraints) addInflight(n int) {
	if c.tenant != nil {
		c.tenant.inflight += n
		c.tenant.fixHeapPositions()
	}
}

// acquire counts an attempt on an agent, until releaseForAttempt.
func (li *limiters) acquire(s *constraints, a *agent) *spreadZone {
	if s.sticky != nil && s.sticky.agentID == "" {
		s.sticky.agentID = a.id
	}
	for _, c := range s.semaphores {
		c.runningUnits += c.units
	}
	s.addInflight(1)
	return s.zones.addJob(a)
}

// release reverses acquireForAttempt. If freed is set, the tenant's count was already lowered when the
// attempt's slot was freed.
func (li *limiters) release(s *constraints, freed bool, zone *spreadZone) {
	zone.addJobs(-1)
	for _, c := range s.semaphores {
		c.runningUnits -= c.units
		li.queueRecheck(&c.blocker)
	}
	if !freed {
		s.addInflight(-1)
	}
	li.unrefConstraints(s)
}

// queueRecheck makes the dispatch loop check whether a limit has capacity for its waiters.
func (li *limiters) queueRecheck(r *blocker) {
	if !r.recheckQueued && len(r.waiters.lanes) > 0 {
		r.recheckQueued = true
		li.recheckQueue = append(li.recheckQueue, r)
		kick(li.dispatchKick)
	}
}
