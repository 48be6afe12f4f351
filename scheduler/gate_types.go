package scheduler

import "github.com/orrery-io/orrery/api/job"

// typePauseGate is the gate of types of jobs that are paused.
type typePauseGate map[job.Key]*blocker

func (p typePauseGate) check(g *readyGroup) *blocker {
	if len(p) == 0 {
		return nil
	}
	return p[g.key.typeKey()]
}

// typeKey is that of the type, which belongs to the namespace of the queue.
func (d groupKey) typeKey() job.Key {
	namespace, _ := d.queue.Split()
	return job.KeyOf(namespace, d.typ)
}

// setTypePaused stops or resumes the groups of a type.
func (t *term) setTypePaused(key job.Key, paused bool) {
	r := t.types[key]
	switch {
	case paused && r == nil:
		t.types[key] = newBlocker(func() Reason { return t.explainTypePause(key) })
	case !paused && r != nil:
		delete(t.types, key)
		t.unblock(r)
	}
}

// explainTypePause says by whom a type is paused, and since when.
func (t *term) explainTypePause(key job.Key) Reason {
	_, name := key.Split()
	x := Reason{Kind: TypePaused, Text: "type " + name + " is paused"}
	if row := t.s.machine.Type(key); row != nil && row.Paused {
		x.Text += " since " + row.PausedAt.String()
		if row.PausedBy != "" {
			x.Text += " by " + row.PausedBy
		}
		x.Text += untilText(row.PausedUntil) + withReason(row.PauseReason)
		x.Until = row.PausedUntil
	}
	return x
}

func untilText(t job.Time) string {
	if t == 0 {
		return ""
	}
	return " until " + t.String()
}
