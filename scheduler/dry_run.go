package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/internal/window"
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

// DryRun says what would become of a job of a namespace if it was ready now. Nothing is
// changed by it.
//
// Errors: job.ErrNotLeader on a node that does not lead.
func (s *Scheduler) DryRun(ctx context.Context, namespace string, spec *job.Spec) (Outlook, error) {
	t := s.currentTerm()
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
	return t.explainer.dryRun(row, matches), nil
}

func (ex *explainer) dryRun(row *job.Job, matches selectorMatches) (x Outlook) {
	d := groupKeyOf(row)
	// It would be behind all that waits: that is where a group without any jobs stands.
	g := &readyGroup{key: d, window: window.Window{Complete: true}, constraints: ex.limiters.retain(d)}
	if g.constraints != nil {
		defer ex.limiters.unref(g.constraints)
	}
	x.Reasons = ex.explainGates(g)
	for _, c := range ex.ready.classes {
		all := c.fairQueues[d.queue]
		if all == nil || !c.serves(d) {
			continue
		}
		if why := explainFairness(g, all.fairQueue); len(why) > 0 {
			x.Reasons = append(x.Reasons, why...)
			break
		}
	}
	about, free := ex.explainAgents(row, matches)
	if x.Reasons = append(x.Reasons, about...); len(x.Reasons) == 0 && free != nil {
		x.Agent, x.Placed = free.id, ex.explainPlacement(row, free)
	}
	return x
}
