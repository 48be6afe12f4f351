package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// keyPauseGate is the gate of limits that are paused: nothing starts that names their keys.
type keyPauseGate struct {
	keys model.PausedKeys
	// blockers are by the limits' own keys, which may be patterns.
	blockers map[job.Key]*blocker
}

func (p *keyPauseGate) check(g *readyGroup) *blocker {
	if len(p.blockers) == 0 || g.constraints == nil {
		return nil
	}
	if l := p.pausedLimit(g); l != nil {
		return p.blockers[l.ID()]
	}
	return nil
}

// pausedLimit returns the limit by which a group is paused, nil when none is.
func (p *keyPauseGate) pausedLimit(g *readyGroup) *job.Limit {
	for i := range g.constraints.semaphores {
		if l := p.keys.ForKey(g.constraints.semaphores[i].semaphore.key); l != nil {
			return l
		}
	}
	for i := range g.constraints.rates {
		if l := p.keys.ForKey(g.constraints.rates[i].rateLimiter.key); l != nil {
			return l
		}
	}
	if x := g.constraints.tenant; x != nil && x.name != "" {
		namespace, _ := x.queue.Split()
		return p.keys.ForKey(job.KeyOf(namespace, x.name))
	}
	return nil
}

// setPausedKeys blocks the groups of the paused limits, and unblocks all others.
func (dg *dispatchGates) setPausedKeys(limits []*job.Limit) {
	p := &dg.keys
	p.keys = model.PausedKeysOf(limits)
	before := p.blockers
	p.blockers = make(map[job.Key]*blocker)
	for _, l := range limits {
		if l.Paused == nil {
			continue
		}
		id := l.ID()
		if p.blockers[id] = before[id]; p.blockers[id] == nil {
			p.blockers[id] = newBlocker(func() Reason { return dg.explainKeyPause(id) })
		}
	}
	for id, r := range before {
		if p.blockers[id] == nil {
			dg.ready.unblock(r)
		}
	}
}

// explainKeyPause describes who paused a limit, and when.
func (dg *dispatchGates) explainKeyPause(id job.Key) Reason {
	_, name := id.Split()
	x := Reason{Kind: KeyPaused, Key: name, Text: "limit " + name + " is paused"}
	if l := dg.keys.keys.ForKey(id); l != nil {
		x.Text += " since " + l.Paused.At.String()
		if l.Paused.By != "" {
			x.Text += " by " + l.Paused.By
		}
		x.Text += untilSuffix(l.Paused.Until) + reasonSuffix(l.Paused.Reason)
		x.Until = l.Paused.Until
	}
	return x
}
