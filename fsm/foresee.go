package fsm

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// Prospect is what apply would make of a submission.
type Prospect struct {
	// Found is the job that the submission would be answered with instead of a new one; zero
	// when there would be a new one. Joined says how it becomes a part of it, and is zero when
	// its idempotency key stands for it.
	Found  job.ID
	Joined job.DedupOutcome
	// Job is the new one as it would be recorded, without an id; nil when there is none.
	Job *job.Job
}

// Foresee returns what would become of a submission if it was applied at now, by the state
// as this node knows it. The error is the refusal that it would get. Nothing is changed.
func (m *Machine) Foresee(ctx context.Context, namespace string, c *command.Submit, now job.Time) (*Prospect, error) {
	m.gate.RLock()
	defer m.gate.RUnlock()
	m.applyMu.Lock() // between two entries
	defer m.applyMu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	a := &apply{state: m.state, namespace: namespace, clock: now, now: max(now, m.state.lastTime)}
	own := *c
	p, err := a.foresee(&own)
	if no, ok := errors.AsType[refusal](err); ok {
		return nil, no.why
	}
	if err != nil {
		return nil, m.readError(err)
	}
	return p, nil
}

// foresee does what submit does, but for storing anything.
func (a *apply) foresee(c *command.Submit) (*Prospect, error) {
	first, err := a.mayRecord(c)
	if err != nil || first != 0 {
		return &Prospect{Found: first}, err
	}
	behind := job.ID(0)
	if c.Spec.Deduplicates() {
		switch m, err := a.meet(&c.Spec); {
		case err != nil:
			return nil, err
		case m.how == job.DedupCollected:
			if _, fits := gathered(m.old, c.Spec.Payload); fits {
				return &Prospect{Found: m.id, Joined: m.how}, nil
			}
		case m.how != 0:
			return &Prospect{Found: m.id, Joined: m.how}, nil
		default:
			behind = m.id
		}
	}
	a.times(c)
	j := a.unborn(a.namespace, &c.Spec)
	waits, lost, err := a.awaited(j.Spec, ahead(j.Spec, behind, c.Done))
	if err != nil {
		return nil, err
	}
	switch j.WaitingFor = idsOf(waits); {
	case lost != nil:
		a.abandon(j, lost)
	case len(waits) > 0:
		j.State, j.ReadyAt = job.Scheduled, 0
	}
	a.linger(j)
	return &Prospect{Job: j}, nil
}
