package scheduler

import "github.com/orrery-io/orrery/api/job"

// Jobs that are spread over a label go where the fewest of them are. The agents of their pool
// stand in zones, one for each value of the label, and in the pool's own line each zone has one
// place, which is that of its first agent. So neither a job nor the end of one costs a look at
// more than that line.

// zones are those of a pool.
type zones struct {
	class *class
	label string
	all   map[string]*zone // by the value; "" is for agents without the label
	// refs counts the groups and attempts that are spread over them; the pool stays for these.
	refs int
}

// zone is the agents of a pool with the same value of a label.
type zone struct {
	of *zones
	// seat is its place in the line of the pool, with the agent that is first in line here.
	seat post
	free agentHeap
	// jobs are those that the agents have, or are being given, of what the pool is for.
	jobs int
}

// at returns the zone of an agent.
func (x *zones) at(a *agent) *zone {
	value, _ := a.row.Label(x.label)
	z := x.all[value]
	if z == nil {
		z = &zone{of: x}
		z.seat.class, z.seat.zone = x.class, z
		x.all[value] = z
	}
	return z
}

// count counts one more job at an agent, and returns its zone; nil when there are none.
func (x *zones) count(a *agent) *zone {
	if x == nil {
		return nil
	}
	z := x.at(a)
	z.count(1)
	return z
}

// count counts n more jobs.
func (z *zone) count(n int) {
	if z == nil {
		return
	}
	z.jobs += n
	if z.seat.place > 0 {
		z.of.class.free.fix(&z.seat)
	}
}

// ready puts the place of an agent with credit into line, or where it belongs there.
func (c *class) ready(p *post) {
	if p.zone != nil {
		p.zone.free.fix(p)
		p.zone.sit()
		return
	}
	c.free.fix(p)
}

// unready takes it out.
func (c *class) unready(p *post) {
	if p.zone != nil {
		p.zone.free.remove(p)
		p.zone.sit()
		return
	}
	c.free.remove(p)
}

// sit has the zone stand in line for its first agent.
func (z *zone) sit() {
	line := &z.of.class.free
	if first := z.free.first(); first != nil {
		z.seat.agent = first.agent
		line.fix(&z.seat)
	} else {
		line.remove(&z.seat)
	}
}

// eachFree calls f with the places of all agents that have credit.
func (c *class) eachFree(f func(*post)) {
	for _, p := range c.free.posts {
		if p.zone == nil {
			f(p)
			continue
		}
		for _, q := range p.zone.free.posts {
			f(q)
		}
	}
}

// zonesFor returns the zones of a pool, nil when its jobs are not spread.
func zonesFor(c *class, p job.Placement) *zones {
	if p.Strategy != job.Spread {
		return nil
	}
	return &zones{class: c, label: p.By, all: make(map[string]*zone)}
}
