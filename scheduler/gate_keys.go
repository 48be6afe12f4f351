package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
)

// pausedKeys is the gate of limits that are paused: nothing starts that names their keys.
type pausedKeys struct {
	keys job.PausedKeys
	// refusals are by the limits' own keys, which may be patterns.
	refusals map[job.Key]*refusal
}

func (p *pausedKeys) ask(g *group) *refusal {
	if len(p.refusals) == 0 || g.shares == nil {
		return nil
	}
	if l := p.of(g); l != nil {
		return p.refusals[l.ID()]
	}
	return nil
}

// of returns the limit by which a group is paused, nil when none is.
func (p *pausedKeys) of(g *group) *job.Limit {
	for i := range g.shares.claims {
		if l := p.keys.ForKey(g.shares.claims[i].counter.key); l != nil {
			return l
		}
	}
	for i := range g.shares.charges {
		if l := p.keys.ForKey(g.shares.charges[i].meter.key); l != nil {
			return l
		}
	}
	if x := g.shares.tenant; x != nil && x.name != "" {
		namespace, _ := x.queue.Split()
		return p.keys.ForKey(job.KeyOf(namespace, x.name))
	}
	return nil
}

// pauseKeys takes over which limits are paused now.
func (t *term) pauseKeys(limits []*job.Limit) {
	p := t.keys
	p.keys = job.PausedKeysOf(limits)
	before := p.refusals
	p.refusals = make(map[job.Key]*refusal)
	for _, l := range limits {
		if l.Paused == nil {
			continue
		}
		id := l.ID()
		if p.refusals[id] = before[id]; p.refusals[id] == nil {
			p.refusals[id] = newRefusal(func() Reason { return t.whyKeyPaused(id) })
		}
	}
	for id, r := range before {
		if p.refusals[id] == nil {
			t.lift(r)
		}
	}
}

// whyKeyPaused says by whom a limit is paused, and since when.
func (t *term) whyKeyPaused(id job.Key) Reason {
	_, name := id.Split()
	x := Reason{Kind: KeyPaused, Key: name, Text: "limit " + name + " is paused"}
	if l := t.keys.keys.ForKey(id); l != nil {
		x.Text += " since " + l.Paused.At.String()
		if l.Paused.By != "" {
			x.Text += " by " + l.Paused.By
		}
		x.Text += untilText(l.Paused.Until) + withReason(l.Paused.Reason)
		x.Until = l.Paused.Until
	}
	return x
}
