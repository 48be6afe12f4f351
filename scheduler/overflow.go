package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// overflow has a group looked at that waits for a limit, if its jobs are not to wait.
func (x *shared) overflow(g *group) {
	if g.shares.overflows {
		x.overflowing = append(x.overflowing, g)
		kick(x.overflowKick)
	}
}

// overflowing reports whether the group waits for a limit and has a when_full policy. The policy
// applies only to jobs in the window, so such a group is refilled although it is blocked.
func (g *group) overflowing() bool {
	return g.refused != nil && g.refused.limit != nil && g.shares.overflows
}

// overflowLoop ends jobs that are not to wait for a limit, or for which others make room.
func (t *term) overflowLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.shared.overflowKick:
		}
		t.do(ctx, func(fx *effects) {
			groups := t.shared.overflowing
			t.shared.overflowing = nil
			for _, g := range groups {
				if g.overflowing() {
					t.makeRoom(g, g.refused.limit, fx)
					if g.win.hungry() {
						t.refill(g)
					}
				}
			}
		})
	}
}

// makeRoom does what the group's jobs say for when the limit that they wait for is full.
func (t *term) makeRoom(g *group, l limit, fx *effects) {
	waiting := slices.Sorted(maps.Keys(g.win.live))
	if len(waiting) == 0 {
		return
	}
	switch l := l.(type) {
	case *meter:
		if l.charge(g.shares).full == job.DropWhenFull {
			t.drop(g, waiting, "rate "+nameOf(l.key)+" was used up", fx)
		}
	case *counter:
		i := slices.IndexFunc(g.shares.claims, func(c claim) bool { return c.counter == l })
		c := &g.shares.claims[i]
		switch c.full {
		case job.DropWhenFull:
			t.drop(g, waiting, "limit "+nameOf(l.key)+" was full", fx)
		case job.KeepNewest:
			t.keepNewest(g, c, waiting, fx)
		case job.CancelOldest:
			t.cancelOldest(g, c, waiting, fx)
		case job.QueueWhenFull:
		}
	}
}

func nameOf(key job.Key) string {
	_, name := key.Split()
	return name
}

// drop cancels waiting jobs of a group. They leave its window at once, so that nobody gets
// them meanwhile.
func (t *term) drop(g *group, ids []job.ID, why string, fx *effects) {
	for _, id := range ids {
		g.win.remove(id)
		t.cancelFor(g, id, why, fx)
	}
}

func (t *term) cancelFor(g *group, id job.ID, why string, fx *effects) {
	namespace, _ := g.key.queue.Split()
	fx.records = append(fx.records, record{
		item: command.Item{Namespace: namespace, Command: &command.Cancel{Job: id, Reason: why}},
		done: func(_ command.Result, err error, _ *effects) {
			if err != nil {
				t.log.Warn("job not cancelled for a limit", obs.JobID(id), obs.Err(err))
			}
		},
	})
}

// contender is a job that holds units of a concurrency limit, or waits for them.
type contender struct {
	id      job.ID
	units   int
	attempt *attempt // nil for a waiting job
}

// holders returns the jobs that hold units of c, except those that are already being canceled.
func (t *term) holders(c *claim) (list []contender) {
	for _, att := range t.attempts {
		if att.shares == nil || att.cancelled || att.displaced {
			continue
		}
		if i := slices.IndexFunc(att.shares.claims, func(o claim) bool { return o.counter == c.counter }); i >= 0 {
			list = append(list, contender{id: att.id, units: att.shares.claims[i].units, attempt: att})
		}
	}
	return list
}

// keepNewest cancels all waiting jobs but the newest, and that one too if a newer job is running.
func (t *term) keepNewest(g *group, c *claim, waiting []job.ID, fx *effects) {
	newest := waiting[len(waiting)-1]
	for _, h := range t.holders(c) {
		newest = max(newest, h.id)
	}
	older := slices.DeleteFunc(waiting, func(id job.ID) bool { return id == newest })
	t.drop(g, older, fmt.Sprintf("job %d came after it, and of those that wait for limit %s only the newest is kept", newest, nameOf(c.key)), fx)
}

// cancelOldest gives the limit to the newest jobs, running or waiting, and cancels the others.
// Age is submission order. A job that waits again after a retry, snooze or redrive keeps its age,
// so it never displaces a newer job.
func (t *term) cancelOldest(g *group, c *claim, waiting []job.ID, fx *effects) {
	all := t.holders(c)
	for _, id := range waiting {
		all = append(all, contender{id: id, units: c.units})
	}
	slices.SortFunc(all, func(a, b contender) int { return cmp.Compare(b.id, a.id) })
	why := "a newer job took its place in limit " + nameOf(c.key)
	bound := c.bound()
	free, displacing := bound, false
	for _, x := range all {
		switch units := min(x.units, bound); {
		case units <= free:
			free -= units
			displacing = displacing || x.attempt == nil
		case x.attempt == nil:
			t.drop(g, []job.ID{x.id}, why, fx)
		default:
			free = 0 // older jobs do not outlive this one
			if displacing {
				x.attempt.displaced = true
				t.cancelFor(g, x.id, why, fx)
			}
		}
	}
}

// recheckOverflow applies the age-based policies again to the jobs that wait for c. Those policies
// compare against attempts, so they cannot see a job while its dispatch is being committed.
func (x *shared) recheckOverflow(c *claim) {
	if c.full != job.CancelOldest && c.full != job.KeepNewest {
		return
	}
	for _, p := range c.line.places {
		for _, m := range p.groups {
			x.overflow(m.group)
		}
	}
}

// ratesEvery is how often the log forgets rates that bound nothing any more.
const ratesEvery = 10 * time.Second

// rateLoop has them forgotten.
func (t *term) rateLoop(ctx context.Context) error {
	for leader.Sleep(ctx, ratesEvery) {
		t.mu.Lock()
		now := t.shared.marks()
		maps.DeleteFunc(t.shared.unused, func(_ job.Key, next int64) bool { return next <= now })
		before := now + t.shared.logAhead() - ratesEvery.Microseconds()
		t.mu.Unlock()
		if !t.s.machine.HasRatesBefore(before) {
			continue
		}
		if _, err := t.s.propose(ctx, command.Item{Command: &command.ForgetRates{Before: before}}); err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "old rates not forgotten", obs.Err(err))
		}
	}
	return nil
}
