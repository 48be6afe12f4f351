package scheduler

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
)

// group is the waiting jobs with the same demand.
type group struct {
	key demand
	win window
	// shares is what its jobs share with others, nil for nothing.
	shares *shares
	// refused is what a gate has answered; nil while the group may go on. seat is its place
	// among those that wait for the same.
	refused *refusal
	seat    member
	// members has one entry for every class that serves the group.
	members []*member
	// nth is its place in matching.offers, under offer.
	nth   int
	offer offer

	// filling is set while a refill reads the database; late has what became
	// ready behind the window meanwhile, which the read may have missed.
	filling bool
	late    []entry

	// unseen counts the entries being proposed that hold submissions of this
	// group without an agent; barred is the log index up to which the feed must
	// have come before Prepare assigns anything again, so that it never overtakes
	// a submission that the window has yet to hear of.
	unseen   int
	barred   uint64
	passedBy *preparation // the newest of those entries

	// bytes is the group's charge to the groupBudget, turns the number of evictions that it has
	// survived, and arrivals the number of jobs that were offered to its window.
	bytes, turns int
	arrivals     uint64
}

// tenant is the one whose turns the group takes, nil when it has none.
func (g *group) tenant() *tenant {
	if g.shares == nil {
		return nil
	}
	return g.shares.tenant
}

// first is the group's first job, as far as it is known.
func (g *group) first() entry {
	if first, ok := g.win.head(); ok {
		return first
	}
	if !g.win.complete {
		return start
	}
	return entry{priority: -1}
}

// offer is what an agent may offer: to execute jobs of a type from a queue, and to be what they
// require; "" is nothing. Those who do stand in line as placement says.
type offer struct {
	queue               job.Key
	typ                 string
	requires, placement string
	// agent is the only one that is meant; "" is any.
	agent string
}

// pooled reports whether the agents for it are a pool.
func (o *offer) pooled() bool { return o.requires != "" || o.placement != "" || o.agent != "" }

// member is a group in the eyes of a class: it has a place in the class's heap
// while the group has work and no gate refuses it.
type member struct {
	class *class
	group *group
	// in is the place of its tenant, when tenants take turns. rota, of a member without a
	// group, is all of them in a queue.
	in   *place
	rota *rota
	// first is the group's head as it was when the place was computed; the real
	// head may be later.
	first entry
	// place is the index in the heap plus one; 0 means not in it.
	place int
}

// class is all agents that serve the same queues and types. There are few classes
// even when there are many agents.
type class struct {
	signature string
	queues    map[job.Key]struct{}
	types     map[string]struct{}
	// size counts the connected agents; free has those with credit.
	size int
	free agentHeap
	work groupHeap
	// turns stand in work for the queues in which tenants take turns.
	turns map[job.Key]*member
	// pool holds the queue, type and selector of a pool, and is nil for other classes. zones groups
	// the pool's agents by a label for spread placement, or is nil. fact holds for every agent in
	// the pool. nobody is set if the selector is invalid, so that no agent matches.
	pool   *offer
	zones  *zones
	fact   selector.IndexKey
	nobody bool
	selection
	// hot means that the class is in the term's list of those to be matched.
	hot bool
}

func (c *class) serves(k demand) bool {
	if _, ok := c.queues[k.queue]; !ok {
		return false
	}
	_, ok := c.types[k.typ]
	return ok
}

// signatureOf is equal for agents that serve the same. Names hold no spaces.
func signatureOf(a *job.Agent) string {
	queues := slices.Clone(a.Queues)
	slices.Sort(queues)
	types := make([]string, 0, len(a.Capabilities))
	for _, c := range a.Capabilities {
		types = append(types, c.Type)
	}
	slices.Sort(types)
	return a.Namespace + "\n" + strings.Join(slices.Compact(queues), " ") + "\n" + strings.Join(slices.Compact(types), " ")
}

// classOf returns the class of an agent, and creates it if necessary.
func (mt *matching) classOf(a *job.Agent) *class {
	sig := signatureOf(a)
	if c := mt.classes[sig]; c != nil {
		return c
	}
	c := &class{signature: sig, queues: make(map[job.Key]struct{}), types: make(map[string]struct{})}
	for _, q := range a.Queues {
		c.queues[job.KeyOf(a.Namespace, q)] = struct{}{}
	}
	for _, x := range a.Capabilities {
		c.types[x.Type] = struct{}{}
	}
	mt.classes[sig] = c
	if mt.budget.unservedSpilled {
		for q := range c.queues {
			mt.budget.spill(q) // the scan loads the groups that now have an agent
		}
	}
	mt.eachOf(c, func(g *group) { mt.link(g, c) })
	return c
}

// join counts one more agent in the class.
func (mt *matching) join(c *class) {
	switch c.size++; {
	case c.size > 1:
	case c.pool != nil:
		mt.eachOf(c, func(g *group) { mt.link(g, c) })
	default:
		mt.eachOf(c, mt.feedGroup)
	}
}

// eachOf calls f for each group that a class serves.
func (mt *matching) eachOf(c *class, f func(*group)) {
	if c.pool != nil {
		for _, g := range slices.Clone(mt.offers[*c.pool]) {
			f(g)
		}
		return
	}
	for q := range c.queues {
		for typ := range c.types {
			for _, g := range slices.Clone(mt.offers[offer{queue: q, typ: typ}]) {
				f(g)
			}
		}
	}
}

// leave counts one agent less, and forgets the class with its last one.
func (mt *matching) leave(c *class) {
	if c.size--; c.size > 0 {
		return
	}
	if c.pool == nil {
		delete(mt.classes, c.signature)
	}
	mt.eachOf(c, func(g *group) {
		i := slices.IndexFunc(g.members, func(m *member) bool { return m.class == c })
		c.drop(g.members[i])
		g.members = slices.Delete(g.members, i, i+1)
		g.rest()
		mt.tidy(g)
	})
}

// groupOf returns the group of a key, or creates it. A new group is complete unless its queue is
// spilled, because all other groups with pending jobs are in memory.
func (mt *matching) groupOf(k demand) *group {
	if g := mt.groups[k]; g != nil {
		return g
	}
	g := &group{key: k, win: window{complete: true}}
	if mt.budget.mayBeSpilled(k) {
		g.win = window{through: start}
	}
	mt.adopt(g)
	return g
}

func (mt *matching) adopt(g *group) {
	mt.groups[g.key] = g
	g.seat.group, g.shares = g, mt.shared.of(g.key)
	if g.shares != nil && g.shares.stick != nil {
		g.shares.stick.groups = append(g.shares.stick.groups, g)
	}
	if x := g.tenant(); x != nil && x.name != "" {
		if _, fair := mt.shared.fair[g.key.queue]; !fair {
			mt.takeTurns(g.key.queue)
		}
	}
	g.win.room = mt.windows
	mt.list(g, mt.offerFor(g))
	g.bytes = g.estimateBytes()
	mt.budget.charge(g.account(), g.bytes)
}

// list has the agents serve a group that offer something.
func (mt *matching) list(g *group, o offer) {
	g.offer, g.nth = o, len(mt.offers[o])
	mt.offers[o] = append(mt.offers[o], g)
	if o.pooled() {
		if c := mt.pools.all[o]; c == nil {
			mt.shared.t.poolOf(o) // which links it
		} else if c.size > 0 {
			mt.link(g, c)
		}
		return
	}
	for _, c := range mt.classes {
		if c.serves(g.key) {
			mt.link(g, c)
		}
	}
}

func (mt *matching) link(g *group, c *class) {
	g.members = append(g.members, &member{class: c, group: g})
	mt.feedGroup(g)
}

// tidy forgets a group that has nothing waiting and nobody to serve it, so that jobs with ever
// new types do not fill the memory. One with claims is forgotten while it is served, too: each
// job may name keys of its own.
func (mt *matching) tidy(g *group) {
	served := len(g.members) > 0
	if served && g.key.claims == "" || g.win.len() > 0 || g.filling || g.unseen > 0 || mt.groups[g.key] != g {
		return
	}
	if !g.win.complete {
		if g.blocked() {
			mt.budget.unverified[g] = struct{}{}
			kick(mt.budget.kick)
		}
		return
	}
	if served {
		if g.barred > mt.shared.t.seen {
			mt.barred = append(mt.barred, g)
			return
		}
	}
	mt.remove(g)
}

// remove deletes a group whose window is empty.
func (mt *matching) remove(g *group) {
	for _, m := range g.members {
		m.class.drop(m)
	}
	g.members = nil
	delete(mt.groups, g.key)
	delete(mt.budget.unverified, g)
	mt.budget.charge(g.account(), -g.bytes)
	if len(mt.pools.all) >= idlePools {
		kick(mt.budget.kick) // its pool may be idle now
	}
	mt.unlist(g)
	if g.refused != nil {
		g.refused.line.remove(&g.seat)
	}
	if g.shares != nil {
		if x := g.shares.stick; x != nil {
			x.groups = slices.DeleteFunc(x.groups, func(o *group) bool { return o == g })
		}
		mt.shared.letGo(g.shares)
	}
}

// unlist is the reverse of list, for a group that no agent serves any more.
func (mt *matching) unlist(g *group) {
	o := g.offer
	list := mt.offers[o]
	last := len(list) - 1
	list[g.nth], list[last].nth = list[last], g.nth
	list[last] = nil
	if mt.offers[o] = list[:last]; last == 0 {
		delete(mt.offers, o)
	}
}

// served reports whether a connected agent serves the group.
func (g *group) served() bool { return len(g.members) > 0 }

// rest gives up a large window that nobody can take anything from. So memory is
// bounded by the groups that are served, however many others there are.
func (g *group) rest() {
	if !g.served() && (g.win.len() > windowIdle || g.win.len() > 0 && g.win.crowded()) {
		g.win.clear()
	}
}

// feedGroup shows the group's work to its classes, and asks for more of it when
// the window runs low. It is called whenever a job is added, an agent comes, or
// the group becomes free to run.
func (mt *matching) feedGroup(g *group) {
	if len(g.members) == 0 {
		return
	}
	admitted := mt.admits(g)
	if g.win.hungry() {
		mt.refill(g)
	}
	first, ok := g.win.head()
	if !ok || !admitted {
		return
	}
	_, fair := mt.shared.fair[g.key.queue]
	for _, m := range g.members {
		if fair {
			m.class.offer(m, first)
		} else {
			m.class.work.offer(m, first)
		}
		mt.wake(m.class)
	}
}

// offer puts a group among those whose tenants take turns.
func (c *class) offer(m *member, first entry) {
	all := c.turns[m.group.key.queue]
	if all == nil {
		all = &member{class: c, rota: new(rota)}
		if c.turns == nil {
			c.turns = make(map[job.Key]*member)
		}
		c.turns[m.group.key.queue] = all
	}
	all.rota.offer(m, first)
	c.work.offer(all, first)
}

// drop takes a group out of the class's work.
func (c *class) drop(m *member) {
	if m.in != nil {
		m.in.rota.remove(m)
	} else {
		c.work.remove(m)
	}
}

// wake has the dispatch loop look at a class that has both work and credit.
func (mt *matching) wake(c *class) {
	if c.hot || len(c.work) == 0 || len(c.free.posts) == 0 {
		return
	}
	c.hot = true
	mt.hot = append(mt.hot, c)
	kick(mt.dispatchKick)
}
