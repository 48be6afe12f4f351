package scheduler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// KeyUse is what is going on with a key that jobs share, as the leader knows at this moment.
type KeyUse struct {
	Key string `json:"key"`
	// Concurrency and Rate are in force: what is declared for the key, else what the newest
	// jobs say. Zero and nil are none.
	Concurrency int            `json:"concurrency,omitempty"`
	Rate        *job.RateLimit `json:"rate,omitempty"`
	// Running are the units that count against its concurrency.
	Running int `json:"running,omitempty"`
	// Waiting are jobs that wait because one of its limits is full; More means that there
	// are others, which nobody has counted.
	Waiting int  `json:"waiting,omitempty"`
	More    bool `json:"more,omitempty"`
	// StartsIn is when the next job may start, by its rate; zero is now.
	StartsIn job.Duration `json:"starts_in,omitempty"`
	// Turns has what there is to know of it as a fairness key, by queue.
	Turns []TenantUse `json:"turns,omitempty"`
}

// TenantUse is how a tenant stands among those of a queue.
type TenantUse struct {
	Queue  string `json:"queue"`
	Weight int    `json:"weight"`
	// Jobs is how many of its jobs agents have.
	Jobs int `json:"jobs"`
}

// KeyUsage returns the keys of a namespace that begin with prefix and that jobs name which
// run or wait: up to most of them, those first for which most jobs wait and run. all is how
// many there are. It returns job.ErrNotLeader on a node that does not lead.
func (s *Scheduler) KeyUsage(namespace, prefix string, most int) (uses []KeyUse, all int, err error) {
	t := s.currentTerm()
	if t == nil {
		return nil, 0, job.ErrNotLeader
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	by := make(map[string]*KeyUse)
	t.limiters.collectUsage(namespace, prefix, func(name string) *KeyUse {
		u := by[name]
		if u == nil {
			u = &KeyUse{Key: name}
			by[name] = u
		}
		return u
	})
	for _, u := range by {
		uses = append(uses, *u)
	}
	slices.SortFunc(uses, func(a, b KeyUse) int {
		if x, y := a.Key == prefix, b.Key == prefix; x != y {
			return cmp.Compare(len(a.Key), len(b.Key)) // the very key
		}
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Running, a.Running), strings.Compare(a.Key, b.Key))
	})
	return uses[:min(len(uses), most)], len(uses), nil
}

func (x *limiters) collectUsage(namespace, prefix string, use func(name string) *KeyUse) {
	find := func(key job.Key) *KeyUse {
		if in, name := key.Split(); in == namespace && strings.HasPrefix(name, prefix) {
			return use(name)
		}
		return nil
	}
	for key, c := range x.semaphores {
		if u := find(key); u != nil {
			u.Concurrency = cmp.Or(c.declared, c.requested)
			u.Running += c.running + c.reserved
			u.addWaiting(&c.waiters)
		}
	}
	for key, m := range x.rates {
		if u := find(key); u != nil {
			if u.Rate = m.declared; u.Rate == nil && m.requested.N > 0 {
				u.Rate = new(m.requested)
			}
			u.addWaiting(&m.waiters)
			if first := m.waiters.first(); first != nil {
				u.StartsIn = job.DurationOf(time.Duration(max(0, m.claimOf(first.group.constraints).nextStart()-x.rateClock())) * time.Microsecond)
			}
		}
	}
	for key, a := range x.tenants {
		if in, _ := key.queue.Split(); in != namespace || key.name == "" {
			continue
		}
		if u := find(job.KeyOf(namespace, key.name)); u != nil {
			u.Turns = append(u.Turns, TenantUse{Queue: nameOf(key.queue), Weight: a.weight, Jobs: a.inflight})
		}
	}
}

// addWaiting adds the jobs of a line.
func (u *KeyUse) addWaiting(r *fairQueue) {
	for _, p := range r.lanes {
		for _, m := range p.groups {
			u.Waiting += m.group.window.Len()
			u.More = u.More || !m.group.window.Complete
		}
	}
}
