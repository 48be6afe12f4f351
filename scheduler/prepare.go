package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// nothing is what Prepare returns when it has not changed anything.
func nothing([]command.Result, error) {}

// preparation is what Prepare did to one entry.
type preparation struct {
	t *term
	// after is an index that was applied before the entry was made.
	after    uint64
	assigned []assigned
	// passed are the groups of which a submission was not assigned.
	passed []*group
}

type assigned struct {
	item  int
	agent *agent
	stake stake
}

// Prepare is called by the proposer for an entry that is about to be encoded. It
// assigns an agent to submissions that are ready at once, when one is free and
// nothing of their group waits ahead of them: then the job is submitted and
// dispatched by the same entry. The function that it returns must be called once
// with the entry's outcome; it gives back what was reserved for assignments that
// were not carried out.
func (s *Scheduler) Prepare(items []command.Item) func([]command.Result, error) {
	t := s.term.Load()
	if t == nil || !t.loaded.Load() {
		return nothing
	}
	var p *preparation
	locked := false
	defer func() {
		if locked {
			t.mu.Unlock()
		}
	}()
	now := job.Time(0)
	look := func(i int, sub *command.Submit) {
		sub.Assign = nil
		if sub.Delay > 0 || sub.Spec.Deferred() {
			return
		}
		if sub.Spec.RunAt != 0 {
			if now == 0 {
				now = wall()
			}
			if sub.Spec.RunAt > now {
				return
			}
		}
		if !locked {
			locked = true
			t.mu.Lock()
			p = &preparation{t: t, after: t.seen}
		}
		p.consider(i, items[i].Namespace, sub)
	}
	begins := func(i int, c *command.AdvanceRun) {
		if c != nil {
			for k := range c.Jobs {
				look(i, &c.Jobs[k])
			}
		}
	}
	for i := range items {
		switch c := items[i].Command.(type) {
		case *command.Submit:
			look(i, c)
		case *command.AdvanceRun:
			begins(i, c)
		case *command.StartRun:
			begins(i, c.First)
		case *command.Finish:
			begins(i, c.Then)
		}
	}
	if p == nil || len(p.assigned) == 0 && len(p.passed) == 0 {
		return nothing
	}
	return p.done
}

// consider assigns an agent to a submission if it may have one now.
func (p *preparation) consider(item int, namespace string, sub *command.Submit) {
	t := p.t
	d := demand{job.KeyOf(namespace, sub.Spec.Queue), sub.Spec.Type, sub.Spec.ConstraintKey()}
	g := t.groups[d]
	if g == nil {
		if g = t.serveable(d); g == nil {
			return
		}
	}
	if !g.served() {
		return
	}
	if t.admits(g) && g.unseen == 0 && g.barred <= t.seen && !g.win.ahead(sub.Spec.Priority) && !t.choked() && !g.othersWait() {
		if a := t.choose(g, 0); a != nil {
			kib := 1 + (len(sub.Spec.Payload)+len(sub.Spec.PayloadBytes))>>10
			t.reserve(a, kib)
			assign := a.assign()
			s, marks := t.shared.take(g.shares, a)
			assign.Rates = marks
			sub.Assign = &assign
			p.assigned = append(p.assigned, assigned{item, a, s})
			t.sticks(g, a)
			return
		}
	}
	if g.passedBy != p {
		g.passedBy = p
		g.unseen++
		p.passed = append(p.passed, g)
	}
}

// othersWait reports whether tenants wait for their turns, which nobody may pass by.
func (g *group) othersWait() bool {
	if g.shares == nil {
		return false
	}
	return slices.ContainsFunc(g.members, func(m *member) bool {
		all := m.class.turns[g.key.queue]
		return all != nil && all.rota.first() != nil
	})
}

// serveable returns a new group for the key if any class serves it.
func (mt *matching) serveable(k demand) *group {
	if k.claims != "" {
		if mt.budget.mayBeSpilled(k) || !mt.budget.fits(k) {
			return nil
		}
		g := mt.groupOf(k)
		if !g.served() {
			mt.tidy(g)
			return nil
		}
		return g
	}
	if mt.exempt(k) && !mt.budget.mayBeSpilled(k) {
		return mt.groupOf(k)
	}
	return nil
}

// done settles the reservations.
func (p *preparation) done(results []command.Result, err error) {
	t := p.t
	t.mu.Lock()
	defer t.mu.Unlock()
	// A repeated request is given its first answer again, which tells of an entry of
	// then: only what this entry has done counts.
	own := uint64(0)
	for i := range results {
		own = max(own, results[i].Index)
	}
	for _, x := range p.assigned {
		if err == nil && x.item < len(results) && carriedOut(&results[x.item], own, p.after) {
			t.decided(x.agent, own)
			t.shared.settled(x.stake, own)
		} else {
			t.decided(x.agent, 0)
			t.shared.settled(x.stake, 0)
		}
	}
	for _, g := range p.passed {
		g.unseen--
		if g.passedBy == p {
			g.passedBy = nil
		}
		if err == nil && len(results) > 0 {
			g.barred = max(g.barred, results[0].Index)
		}
		t.tidy(g)
	}
}

// carriedOut reports whether the entry of index own, which was made after another one,
// has dispatched what it submitted.
func carriedOut(r *command.Result, own, after uint64) bool {
	return r.Dispatched && !r.Repeated && r.Index == own && own > after
}
