package scheduler

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// What jobs share with others: limits on how much runs at once (counter), limits on how much
// starts per time (meter), and the turns of their tenant (rota). What is counted stands for
// what is recorded: units of a key are held by attempts, from the dispatch in the feed to the
// end there, so no two ends of one attempt give back twice. A decision that is on its way
// into the log counts as well.

// shares is what the jobs of a group need of that. Groups without claims have none, unless
// others of their queue have fairness keys.
type shares struct {
	claims  []claim
	charges []charge
	tenant  *tenant
	// stick is the key by which jobs go to one agent, zones where they are spread; nil for none.
	stick *stick
	zones *zones
	// overflows means that some limit does not let jobs wait when it is full.
	overflows bool
	// refs counts who uses it: the group, its attempts, and decisions about them.
	refs int
}

// claim is what each job of a group takes of a counter.
type claim struct {
	*counter
	units, limit int
	full         job.WhenFull
}

// charge is what each job of a group takes of a meter when it starts.
type charge struct {
	*meter
	units int64
	pace  job.RateLimit
	full  job.WhenFull
}

// counter is how much of what names a key runs.
type counter struct {
	key      job.Key
	declared int // the limit that is declared for the key, 0 for none
	said     int // what jobs say of it, those of the newest group
	// running are the units of attempts, reserved those of decisions of which the feed has
	// not told yet.
	running, reserved int
	refs              int
	refusal
}

// meter is from when on more may start of what names a key.
type meter struct {
	key      job.Key
	declared *job.RateLimit
	said     job.RateLimit // what jobs say of it, those of the newest group
	// next is on the clock of marks.
	next  int64
	x     *shared
	refs  int
	timer timer
	refusal
}

// shared are all counters, meters and tenants that something refers to.
type shared struct {
	t        *term
	counters map[job.Key]*counter
	meters   map[job.Key]*meter
	// unused holds meter.next for keys that no job refers to, until that time has passed. The log
	// has it too, but on a clock that can jump. Keys beyond maxUnusedMeters rely on the log.
	unused  map[job.Key]int64
	tenants map[tenantKey]*tenant
	sticks  map[job.Key]*stick
	// fair are the queues in which tenants take turns, with how many the last one has had.
	fair     map[job.Key]float64
	declared declared
	// clock is what the log's clock showed when the term's clock began, in microseconds: see
	// marks.
	clock int64
	ahead int64 // see logAhead
	// roomy are limits that may have room for those that wait for them.
	roomy []*refusal
	// taken are decisions that were recorded, until the feed has told of them.
	taken []taken
	// overflowing are groups with jobs that do not wait for a limit.
	overflowing  []*group
	overflowKick chan struct{} // see kick
}

type tenantKey struct {
	queue job.Key
	name  string
}

type taken struct {
	index uint64
	stake stake
}

// stake is what a decision has counted.
type stake struct {
	shares *shares
	zone   *zone // nil when the job is not spread
}

func newShared() *shared {
	return &shared{
		counters: make(map[job.Key]*counter), meters: make(map[job.Key]*meter), unused: make(map[job.Key]int64),
		tenants: make(map[tenantKey]*tenant), fair: make(map[job.Key]float64), sticks: make(map[job.Key]*stick),
		overflowKick: make(chan struct{}, 1),
	}
}

// marks is the clock of rates, in microseconds: it goes on from where the log stood when the
// term began, by no other clock than this process's own. So a wall clock that is set lets
// nothing start early.
func (x *shared) marks() int64 { return x.clock + x.t.now().Microseconds() }

// begins sets the clock of rates at the beginning of a term. It may stand before that of the
// log, when nothing was recorded for a while, and never after it.
func (x *shared) begins(log job.Time) { x.clock = int64(log)*1000 - x.t.now().Microseconds() }

// logAhead returns the microseconds by which the log's clock is ahead of marks. That happens when
// the term starts after an idle period or an outage, and when the wall clock is set forward. The
// log's clock advances only with entries, so the result is the largest difference seen.
func (x *shared) logAhead() int64 {
	x.ahead = max(x.ahead, int64(x.t.s.machine.LastTime())*1000-x.marks())
	return x.ahead
}

// of returns what jobs of a group share, nil for nothing. Whoever keeps it calls letGo.
func (x *shared) of(d demand) *shares {
	_, fair := x.fair[d.queue]
	if d.claims == "" && !fair {
		return nil
	}
	c, err := d.claims.Constraints()
	if err != nil {
		return nil // it was made by ConstraintKey
	}
	namespace, _ := d.queue.Split()
	s := &shares{refs: 1, tenant: x.tenant(tenantKey{d.queue, c.Fairness})}
	switch p, _ := job.ParsePlacement(c.Placement); p.Strategy {
	case job.Sticky:
		s.stick = x.stick(job.KeyOf(namespace, p.By))
	case job.Spread:
		s.zones = x.t.poolOf(offerOf(d)).zones
		s.zones.refs++
	default:
	}
	for _, a := range c.Concurrency {
		c := claim{x.counter(job.KeyOf(namespace, a.Key)), max(1, a.Units), a.Limit, a.WhenFull}
		c.said = a.Limit
		s.claims = append(s.claims, c)
		s.overflows = s.overflows || a.WhenFull != job.QueueWhenFull
	}
	if c.Fairness != "" && !slices.ContainsFunc(c.Concurrency, func(a job.Concurrency) bool { return a.Key == c.Fairness }) {
		// A tenant's own key has the limits that are declared for it, and no others.
		s.claims = append(s.claims, claim{x.counter(job.KeyOf(namespace, c.Fairness)), 1, 0, job.QueueWhenFull})
	}
	if c.Fairness != "" && !slices.ContainsFunc(c.Rate, func(r job.Rate) bool { return r.Key == c.Fairness }) {
		s.charges = append(s.charges, charge{x.meter(job.KeyOf(namespace, c.Fairness)), 1, job.RateLimit{}, job.QueueWhenFull})
	}
	for _, r := range c.Rate {
		c := charge{x.meter(job.KeyOf(namespace, r.Key)), int64(max(1, r.Units)), r.Limit(), r.WhenFull}
		c.said = c.pace
		if c.refs == 1 {
			c.follow(c.rate()) // it may have changed since the key was used last
		}
		s.charges = append(s.charges, c)
		s.overflows = s.overflows || r.WhenFull != job.QueueWhenFull
	}
	return s
}

func (x *shared) counter(key job.Key) *counter {
	c := x.counters[key]
	if c == nil {
		c = &counter{key: key}
		c.why, c.limit = func() Reason { return x.whyFull(c) }, c
		if l := x.declared.find(key); l != nil {
			c.declared = l.Concurrency
		}
		x.counters[key] = c
	}
	c.refs++
	return c
}

func (x *shared) meter(key job.Key) *meter {
	m := x.meters[key]
	if m == nil {
		next, ok := x.unused[key]
		if !ok {
			next = x.t.s.machine.RateNext(key) - x.logAhead()
		}
		delete(x.unused, key)
		m = &meter{key: key, x: x, next: next}
		m.why, m.limit = func() Reason { return x.whyPaced(m) }, m
		m.timer.owner = m
		if l := x.declared.find(key); l != nil {
			m.declared = l.Rate
		}
		x.meters[key] = m
	}
	m.refs++
	return m
}

// follow has a meter keep another pace from now on: nothing waits for longer than that gives
// cause to.
func (m *meter) follow(p job.RateLimit) {
	if interval := p.Interval(); interval > 0 {
		m.next = min(m.next, m.x.marks()+p.EffectiveBurst()*interval)
	}
}

func (x *shared) tenant(key tenantKey) *tenant {
	a := x.tenants[key]
	if a == nil {
		// It begins with the others, however long they have been at it.
		a = &tenant{queue: key.queue, name: key.name, weight: x.weight(key), turns: x.fair[key.queue]}
		x.tenants[key] = a
	}
	a.refs++
	return a
}

func (x *shared) weight(key tenantKey) int {
	namespace, _ := key.queue.Split()
	if l := x.declared.find(job.KeyOf(namespace, key.name)); l != nil && key.name != "" {
		return max(1, l.Weight)
	}
	return 1
}

// maxUnusedMeters limits shared.unused to a few MiB.
const maxUnusedMeters = 10_000

// letGo releases one reference to s, and deletes the limiters that are no longer used.
func (x *shared) letGo(s *shares) {
	if s.refs--; s.refs > 0 {
		return
	}
	for _, c := range s.claims {
		if c.refs--; c.refs == 0 {
			delete(x.counters, c.key)
		}
	}
	for _, c := range s.charges {
		if c.refs--; c.refs == 0 {
			x.t.timers.stop(&c.timer)
			delete(x.meters, c.meter.key)
			x.logAhead() // an entry has just been applied, so the log's clock is current
			if c.next > x.marks() && len(x.unused) < maxUnusedMeters {
				x.unused[c.meter.key] = c.next
			}
		}
	}
	if s.stick != nil {
		if s.stick.refs--; s.stick.refs == 0 {
			delete(x.sticks, s.stick.key)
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

// take counts the decision to give a job of a group to an agent, and returns what the log must
// know of it.
func (x *shared) take(s *shares, to *agent) (counted stake, marks []command.RateMark) {
	if s == nil {
		return counted, nil
	}
	counted = stake{s, s.zones.count(to)}
	s.refs++
	for _, c := range s.claims {
		c.reserved += c.units
	}
	for _, c := range s.charges {
		if interval := c.interval(); interval > 0 {
			c.next = max(c.next, x.marks()) + c.units*interval
			marks = append(marks, command.RateMark{Key: c.meter.key, After: c.next - x.marks()})
		}
	}
	if a := s.tenant; a != nil {
		a.inflight++
		a.turns = max(a.turns, x.fair[a.queue]-1) + 1/float64(a.weight)
		if _, fair := x.fair[a.queue]; fair {
			x.fair[a.queue] = max(x.fair[a.queue], a.turns)
		}
		a.moved()
	}
	return counted, marks
}

// settled ends a decision: index is the entry that has recorded it, and then it counts until
// the feed has told of the attempt; 0 is none.
func (x *shared) settled(s stake, index uint64) {
	switch {
	case s.shares == nil:
	case index > x.t.seen:
		x.taken = append(x.taken, taken{index, s})
	default:
		x.release(s)
	}
}

// told ends the decisions of which the feed has told.
func (x *shared) told() {
	kept := x.taken[:0]
	for _, d := range x.taken {
		if d.index > x.t.seen {
			kept = append(kept, d)
		} else {
			x.release(d.stake)
		}
	}
	clear(x.taken[len(kept):])
	x.taken = kept
}

func (x *shared) release(of stake) {
	s := of.shares
	of.zone.count(-1)
	for _, c := range s.claims {
		c.reserved -= c.units
		x.hasRoom(&c.refusal)
		x.recheckOverflow(&c)
	}
	s.inflight(-1)
	x.letGo(s)
}

// inflight counts jobs of the tenant that agents have.
func (s *shares) inflight(n int) {
	if s.tenant != nil {
		s.tenant.inflight += n
		s.tenant.moved()
	}
}

// hold counts an attempt at an agent, whose use of s ends with end.
func (x *shared) hold(s *shares, a *agent) *zone {
	if s.stick != nil && s.stick.holder == "" {
		s.stick.holder = a.id
	}
	for _, c := range s.claims {
		c.running += c.units
	}
	s.inflight(1)
	return s.zones.count(a)
}

// end is the end of an attempt in the feed. One whose slot was freed before has made room for
// its tenant then: whose turn it is was asked at once.
func (x *shared) end(s *shares, freed bool, where *zone) {
	where.count(-1)
	for _, c := range s.claims {
		c.running -= c.units
		x.hasRoom(&c.refusal)
	}
	if !freed {
		s.inflight(-1)
	}
	x.letGo(s)
}

// hasRoom has the dispatch loop look whether one of those that wait for a limit may go on.
func (x *shared) hasRoom(r *refusal) {
	if !r.roomy && len(r.line.places) > 0 {
		r.roomy = true
		x.roomy = append(x.roomy, r)
		kick(x.t.dispatchKick)
	}
}

// expire implements expirer: the next may start.
func (m *meter) expire(t *term, _ time.Duration, _ *effects) { t.shared.hasRoom(&m.refusal) }
