package scheduler

import "github.com/orrery-io/orrery/api/job"

// typePauseGate is the gate of types of jobs that are paused.
type typePauseGate map[job.Key]*dispatchBlocker

func (p typePauseGate) blockerFor(g *readyGroup) *dispatchBlocker {
	if len(p) == 0 {
		return nil
	}
	return p[g.key.namespacedTypeKey()]
}

// namespacedTypeKey is that of the type, which belongs to the namespace of the queue.
func (k groupKey) namespacedTypeKey() job.Key {
	namespace, _ := k.queue.Split()
	return job.KeyOf(namespace, k.jobType)
}

// setTypePaused stops or resumes the groups of a type.
func (dg *dispatchGates) setTypePaused(key job.Key, paused bool) {
	r := dg.typePauseGate[key]
	switch {
	case paused && r == nil:
		dg.typePauseGate[key] = newBlocker(func() Reason { return dg.explainTypePause(key) })
	case !paused && r != nil:
		delete(dg.typePauseGate, key)
		dg.readyGroups.unblockGroups(r)
	}
}

// explainTypePause describes who paused a job type, and when.
func (dg *dispatchGates) explainTypePause(key job.Key) Reason {
	_, name := key.Split()
	x := Reason{Kind: TypePaused, Text: "type " + name + " is paused"}
	if row := dg.store.Type(key); row != nil && row.Paused {
		x.Text += " since " + row.PausedAt.String()
		if row.PausedBy != "" {
			x.Text += " by " + row.PausedBy
		}
		x.Text += untilSuffix(row.PausedUntil) + reasonSuffix(row.PauseReason)
		x.Until = row.PausedUntil
	}
	return x
}

func untilSuffix(t job.Time) string {
	if t == 0 {
		return ""
	}
	return " until " + t.String()
}
