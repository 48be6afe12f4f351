package scheduler

import "github.com/orrery-io/orrery/internal/model"

// keyPauseGate blocks a group if one of the group's keys belongs to a paused limit. It checks
// concurrency keys, rate keys and the fairness key.
type keyPauseGate struct {
	pausedKeys model.PausedLimitIndex
	// blockersByLimit is indexed by the key of each paused limit, which may be a pattern.
	blockersByLimit map[model.Key]*dispatchBlocker
}

func (p *keyPauseGate) blockerFor(g *readyGroup) *dispatchBlocker {
	if len(p.blockersByLimit) == 0 || g.constraints == nil {
		return nil
	}
	if l := p.pausedLimit(g); l != nil {
		return p.blockersByLimit[l.ID()]
	}
	return nil
}

// pausedLimit returns the paused limit that blocks g, or nil.
func (p *keyPauseGate) pausedLimit(g *readyGroup) *model.Limit {
	for i := range g.constraints.semaphoreClaims {
		if l := p.pausedKeys.PausingLimitForKey(g.constraints.semaphoreClaims[i].semaphore.key); l != nil {
			return l
		}
	}
	for i := range g.constraints.rateClaims {
		if l := p.pausedKeys.PausingLimitForKey(g.constraints.rateClaims[i].rateLimiter.key); l != nil {
			return l
		}
	}
	if t := g.constraints.tenant; t != nil && t.fairnessKey != "" {
		namespace, _ := t.queue.Split()
		return p.pausedKeys.PausingLimitForKey(model.KeyOf(namespace, t.fairnessKey))
	}
	return nil
}

// setPausedKeys blocks each group of jobs that uses a paused limit. It also unblocks the groups
// whose limit is no longer paused.
func (dg *dispatchGates) setPausedKeys(limits []*model.Limit) {
	p := &dg.keyPauseGate
	p.pausedKeys = model.NewPausedLimitIndex(limits)
	before := p.blockersByLimit
	p.blockersByLimit = make(map[model.Key]*dispatchBlocker)
	for _, l := range limits {
		if l.Paused == nil {
			continue
		}
		id := l.ID()
		if p.blockersByLimit[id] = before[id]; p.blockersByLimit[id] == nil {
			p.blockersByLimit[id] = newBlocker(func() WaitReason { return dg.explainKeyPause(id) })
		}
	}
	for id, b := range before {
		if p.blockersByLimit[id] == nil {
			dg.readyGroups.unblockGroups(b)
		}
	}
	dg.readyGroups.recheckAfterPause()
}

// explainKeyPause describes who paused a limit, and when.
func (dg *dispatchGates) explainKeyPause(id model.Key) WaitReason {
	_, name := id.Split()
	r := WaitReason{Kind: KeyPaused, Key: name, Text: "limit " + name + " has been paused"}
	if l := dg.keyPauseGate.pausedKeys.PausingLimitForKey(id); l != nil {
		r.Text += " since " + l.Paused.At.String()
		if l.Paused.By != "" {
			r.Text += " by " + l.Paused.By
		}
		r.Text += formatUntilSuffix(l.Paused.Until) + reasonSuffix(l.Paused.Reason)
		r.Until = l.Paused.Until
	}
	return r
}
