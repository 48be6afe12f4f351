package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// limit is what a group waits for that one of those before it takes.
type limit interface {
	// fits reports whether a job of the group may have its part now.
	fits(s *shares) bool
	// wait has the limit say when it has room again.
	wait(s *shares)
}

// bound is the limit in force for the claim, 0 for none.
func (c *claim) bound() int { return cmp.Or(c.declared, c.limit) }

// fits reports whether there is room. A job that wants more than there is at all takes
// everything.
func (c *claim) fits() bool {
	b := c.bound()
	return b == 0 || c.running+c.reserved+min(c.units, b) <= b
}

func (c *counter) fits(s *shares) bool {
	i := slices.IndexFunc(s.claims, func(x claim) bool { return x.counter == c })
	return i < 0 || s.claims[i].fits()
}

func (c *counter) wait(*shares) {}

// rate is the pace in force for the charge; one without an interval is none.
func (c *charge) rate() job.RateLimit {
	if c.declared != nil {
		return *c.declared
	}
	return c.pace
}

func (c *charge) interval() int64 { return c.rate().Interval() }

// due is when the next job may start.
func (c *charge) due() int64 {
	p := c.rate()
	if p.Interval() == 0 {
		return 0
	}
	return c.next + (c.units-p.EffectiveBurst())*p.Interval()
}

func (m *meter) charge(s *shares) *charge {
	i := slices.IndexFunc(s.charges, func(x charge) bool { return x.meter == m })
	if i < 0 {
		return nil
	}
	return &s.charges[i]
}

func (m *meter) fits(s *shares) bool {
	c := m.charge(s)
	return c == nil || c.due() <= m.x.marks()
}

func (m *meter) wait(s *shares) {
	if c := m.charge(s); c != nil {
		in := time.Duration(max(0, c.due()-m.x.marks())) * time.Microsecond
		m.x.t.setTimer(&m.timer, m.x.t.now()+in)
	}
}

// ask implements gate: a group waits for the first of its limits that is full, behind those
// that wait for it already.
func (x *shared) ask(g *group) *refusal {
	s := g.shares
	if s == nil {
		return nil
	}
	for i := range s.claims {
		if c := &s.claims[i]; !c.fits() || c.line.ahead(g) {
			return &c.refusal
		}
	}
	for i := range s.charges {
		if c := &s.charges[i]; c.due() > x.marks() || c.line.ahead(g) {
			return &c.refusal
		}
	}
	return nil
}

// relieve lets those that wait for a limit with room ask again, one after the other, until
// there is something to decide. It returns false when there is nothing.
func (mt *matching) relieve() bool {
	x := mt.shared
	for len(x.roomy) > 0 {
		r := x.roomy[len(x.roomy)-1]
		m := r.line.first()
		if m == nil || !r.limit.fits(m.group.shares) {
			r.roomy = false
			x.roomy = x.roomy[:len(x.roomy)-1]
			if m != nil {
				r.limit.wait(m.group.shares)
			}
			continue
		}
		r.line.remove(m)
		m.group.refused = nil
		if mt.feedGroup(m.group); len(mt.hot) > 0 {
			return true
		}
	}
	return false
}

// declared are the limits that people have declared.
type declared struct {
	exact map[job.Key]*job.Limit
	// patterns are those of each namespace, the longest first.
	patterns map[string][]*job.Limit
}

func declaredOf(list []*job.Limit) declared {
	d := declared{exact: make(map[job.Key]*job.Limit), patterns: make(map[string][]*job.Limit)}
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
func (d *declared) find(key job.Key) *job.Limit {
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

// declare takes over what is declared now, also for what waits already.
func (x *shared) declare(list []*job.Limit) {
	x.declared = declaredOf(list)
	for key, c := range x.counters {
		c.declared = 0
		if l := x.declared.find(key); l != nil {
			c.declared = l.Concurrency
		}
		x.hasRoom(&c.refusal)
	}
	for key, m := range x.meters {
		m.declared = nil
		if l := x.declared.find(key); l != nil {
			m.declared = l.Rate
		}
		if m.declared != nil {
			m.follow(*m.declared)
		} else {
			m.follow(m.said)
		}
		x.hasRoom(&m.refusal)
	}
	for key, a := range x.tenants {
		if w := x.weight(key); w != a.weight {
			a.weight = w
			a.moved()
		}
	}
}

// takeTurns has the tenants of a queue take turns from now on.
func (mt *matching) takeTurns(queue job.Key) {
	mt.shared.fair[queue] = 0
	for _, g := range mt.groups {
		if g.key.queue != queue {
			continue
		}
		for _, m := range g.members {
			m.class.drop(m)
		}
		if g.shares == nil {
			g.shares = mt.shared.of(g.key)
		}
		mt.feedGroup(g)
	}
}

// whyFull says who has what a job waits for.
func (x *shared) whyFull(c *counter) Reason {
	var holders []job.ID
	for _, att := range x.t.attempts {
		if att.shares != nil && slices.ContainsFunc(att.shares.claims, func(o claim) bool { return o.counter == c }) {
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
		text += ", by " + jobList(holders)
	}
	return Reason{Kind: LimitFull, Text: text, Key: name}
}

func jobList(ids []job.ID) string {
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

// whyPaced says when the next job may start.
func (x *shared) whyPaced(m *meter) Reason {
	_, name := m.key.Split()
	text := "rate " + name + " is used up"
	if m.declared != nil {
		text += ", " + m.declared.String()
	}
	if first := m.line.first(); first != nil {
		in := time.Duration(max(0, m.charge(first.group.shares).due()-x.marks())) * time.Microsecond
		text += fmt.Sprintf("; the next job starts in %s", job.DurationOf(in))
	}
	return Reason{Kind: RateFull, Text: text, Key: name}
}

// whyOthers says whose turns in a rota come before those of the group's tenant, none for
// nobody's.
func (t *term) whyOthers(g *group, r *rota) []Reason {
	own := g.tenant()
	if own == nil || !r.ahead(g) {
		return nil
	}
	first := r.first().group.tenant()
	if first == own {
		return nil
	}
	return []Reason{{Kind: OthersTurn, Text: fmt.Sprintf("it is the turn of others in queue %s: %s has %d jobs with agents, %s has %d",
		nameOf(g.key.queue), tenantName(own), own.inflight, tenantName(first), first.inflight)}}
}

func tenantName(x *tenant) string {
	if x.name == "" {
		return "what has no fairness key"
	}
	return "tenant " + x.name
}
