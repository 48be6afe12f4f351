package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
)

// Outlook is what would become of a job that is not there.
type Outlook struct {
	// Reasons are why it would wait, as Explain gives them; none when an agent would get it at
	// once, and Agent is that one.
	Reasons []Reason `json:"reasons,omitempty"`
	Agent   string   `json:"agent,omitempty"`
	// Placed says in a clause why its placement takes that agent; "" for the least loaded.
	Placed string `json:"placed,omitempty"`
}

// Foresee says what would become of a job of a namespace if it was ready now. Nothing is
// changed by it.
//
// Errors: job.ErrNotLeader on a node that does not lead.
func (s *Scheduler) Foresee(ctx context.Context, namespace string, spec *job.Spec) (Outlook, error) {
	t := s.leading()
	if t == nil {
		return Outlook{}, job.ErrNotLeader
	}
	row := &job.Job{Namespace: namespace, Spec: spec}
	matches, err := t.matchSelector(ctx, row)
	if err != nil {
		return Outlook{}, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.foresee(row, matches), nil
}

func (t *term) foresee(row *job.Job, matches selectorMatches) (x Outlook) {
	d := demandOf(row)
	// It would be behind all that waits: that is where a group without any jobs stands.
	g := &group{key: d, win: window{complete: true}, shares: t.shared.of(d)}
	if g.shares != nil {
		defer t.shared.letGo(g.shares)
	}
	x.Reasons = t.whyGates(g)
	for _, c := range t.classes {
		all := c.turns[d.queue]
		if all == nil || !c.serves(d) {
			continue
		}
		if why := t.whyOthers(g, all.rota); len(why) > 0 {
			x.Reasons = append(x.Reasons, why...)
			break
		}
	}
	about, free := t.whyAgents(row, matches)
	if x.Reasons = append(x.Reasons, about...); len(x.Reasons) == 0 && free != nil {
		x.Agent, x.Placed = free.id, t.whyPlaced(row, free)
	}
	return x
}
