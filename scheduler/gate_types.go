package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// typePauseGate blocks the groups of paused job types.
type typePauseGate map[model.Key]*dispatchBlocker

func (p typePauseGate) blockerFor(g *readyGroup) *dispatchBlocker {
	if len(p) == 0 {
		return nil
	}
	return p[g.key.namespacedTypeKey()]
}

// namespacedTypeKey returns the group's job type, qualified with a namespace. The namespace comes
// from the group's queue.
func (k groupKey) namespacedTypeKey() model.Key {
	namespace, _ := k.queue.Split()
	return model.KeyOf(namespace, k.jobType)
}

// setTypePaused blocks or unblocks the groups of a job type.
func (dg *dispatchGates) setTypePaused(key model.Key, paused bool) {
	b := dg.typePauseGate[key]
	switch {
	case paused && b == nil:
		dg.typePauseGate[key] = newBlocker(func() WaitReason { return dg.explainTypePause(key) })
		dg.readyGroups.recheckAfterPause()
	case !paused && b != nil:
		delete(dg.typePauseGate, key)
		dg.readyGroups.unblockGroups(b)
	}
}

// explainTypePause describes who paused a job type, and when.
func (dg *dispatchGates) explainTypePause(key model.Key) WaitReason {
	_, name := key.Split()
	r := WaitReason{Kind: TypePaused, Text: "type " + name + " has been paused"}
	if row := dg.store.Type(key); row != nil && row.Paused {
		r.Text += " since " + row.PausedAt.String()
		if row.PausedBy != "" {
			r.Text += " by " + row.PausedBy
		}
		r.Text += formatUntilSuffix(row.PausedUntil) + reasonSuffix(row.PauseReason)
		r.Until = row.PausedUntil
	}
	return r
}

func formatUntilSuffix(t job.Time) string {
	if t == 0 {
		return ""
	}
	return " until " + t.String()
}
