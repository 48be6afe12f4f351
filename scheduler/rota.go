package scheduler

import "github.com/orrery-io/orrery/api/job"

// tenant is those jobs of a queue that share a fairness key. Those without one are a tenant,
// too.
type tenant struct {
	queue  job.Key
	name   string // the fairness key
	weight int
	// inflight counts its jobs that agents have, or are being given; turns those that it has
	// had, divided by its weight, where one that comes anew begins with the others.
	inflight int
	turns    float64
	places   []*place
	refs     int
}

// before reports whether x has its turn before o: the one of which less runs for its weight,
// and then the one that has had fewer turns. Nil is before all.
func (x *tenant) before(o *tenant) bool {
	if x == nil || o == nil {
		return x == nil && o != nil
	}
	if a, b := x.inflight*o.weight, o.inflight*x.weight; a != b {
		return a < b
	}
	return x.turns < o.turns
}

// moved puts the tenant where it belongs since one of these has changed.
func (x *tenant) moved() {
	for _, p := range x.places {
		p.rota.fix(p)
	}
}

// rota is groups with work in the order in which their tenants have turns. Of one tenant the
// group comes first that has the first job. The zero rota is empty.
type rota struct {
	places []*place
	of     map[*tenant]*place // once there are many
}

// manyPlaces is from when on a rota finds the places of its tenants by a map.
const manyPlaces = 16

// place is that of a tenant in a rota.
type place struct {
	rota   *rota
	tenant *tenant // nil for groups of queues without fairness keys
	groups groupHeap
	at     int // in rota.places
	listed int // in tenant.places plus one; 0 while it is alone in its rota
}

// offer puts m into the rota, or forward in it when its first job comes earlier than it did.
func (r *rota) offer(m *member, first entry) {
	if m.in == nil {
		x := m.group.tenant()
		if m.in = r.find(x); m.in == nil {
			m.in = r.join(x)
		}
	}
	m.in.groups.offer(m, first)
}

func (r *rota) find(x *tenant) *place {
	if r.of != nil {
		return r.of[x]
	}
	for _, p := range r.places {
		if p.tenant == x {
			return p
		}
	}
	return nil
}

// join gives a tenant its place. Tenants only know of places where there are others, so that
// one that waits for many keys of its own costs nothing when it has moved.
func (r *rota) join(x *tenant) *place {
	p := &place{rota: r, tenant: x, at: len(r.places)}
	r.places = append(r.places, p)
	if len(r.places) == 2 {
		r.places[0].list()
	}
	if len(r.places) > 1 {
		p.list()
	}
	if r.of != nil {
		r.of[x] = p
	} else if len(r.places) == manyPlaces {
		r.of = make(map[*tenant]*place)
		for _, p := range r.places {
			r.of[p.tenant] = p
		}
	}
	r.up(p.at)
	return p
}

// leave takes out the place of a tenant.
func (r *rota) leave(p *place) {
	last := len(r.places) - 1
	moved := r.places[last]
	r.places[last] = nil
	r.places = r.places[:last]
	if p != moved {
		r.places[p.at], moved.at = moved, p.at
		r.fix(moved)
	}
	delete(r.of, p.tenant)
	p.unlist()
	if last == 1 {
		r.places[0].unlist()
	}
}

func (p *place) list() {
	if x := p.tenant; x != nil {
		x.places = append(x.places, p)
		p.listed = len(x.places)
	}
}

func (p *place) unlist() {
	if p.listed == 0 {
		return
	}
	x, last := p.tenant, len(p.tenant.places)-1
	x.places[p.listed-1] = x.places[last]
	x.places[p.listed-1].listed = p.listed
	x.places[last] = nil
	x.places = x.places[:last]
	p.listed = 0
}

// first returns the group whose turn it is, nil when there is none.
func (r *rota) first() *member {
	if len(r.places) == 0 {
		return nil
	}
	return r.places[0].groups[0]
}

func (r *rota) remove(m *member) {
	p := m.in
	if p == nil || p.rota != r {
		return
	}
	p.groups.remove(m)
	m.in = nil
	if len(p.groups) == 0 {
		r.leave(p)
	}
}

// drain takes out all groups, in no order.
func (r *rota) drain() (groups []*group) {
	for len(r.places) > 0 {
		p := r.places[len(r.places)-1]
		for _, m := range p.groups {
			m.place, m.in = 0, nil
			groups = append(groups, m.group)
		}
		p.groups = nil
		r.leave(p)
	}
	return groups
}

// ahead reports whether another group than g is in the rota that comes before it. Of two that
// are as far as each other neither does: each would wait for the other.
func (r *rota) ahead(g *group) bool {
	m := r.first()
	if m == nil || m.group == g {
		return false
	}
	if x, o := m.group.tenant(), g.tenant(); x != o {
		return x.before(o)
	}
	return m.first.before(g.first())
}

func (r *rota) fix(p *place) {
	r.up(p.at)
	r.down(p.at)
}

func (r *rota) up(i int) {
	p := r.places[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !p.tenant.before(r.places[parent].tenant) {
			break
		}
		r.places[i] = r.places[parent]
		r.places[i].at = i
		i = parent
	}
	r.places[i], p.at = p, i
}

func (r *rota) down(i int) {
	p := r.places[i]
	for {
		child := 2*i + 1
		if child >= len(r.places) {
			break
		}
		if o := child + 1; o < len(r.places) && r.places[o].tenant.before(r.places[child].tenant) {
			child = o
		}
		if !r.places[child].tenant.before(p.tenant) {
			break
		}
		r.places[i] = r.places[child]
		r.places[i].at = i
		i = child
	}
	r.places[i], p.at = p, i
}
