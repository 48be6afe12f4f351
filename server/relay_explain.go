package server

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler"
)

// Explain implements httpapi.Scheduler on every node: the leader knows, the others ask it.
func (r *relay) Explain(ctx context.Context, id job.ID) ([]scheduler.Reason, error) {
	return ask(ctx, r, methodExplain, id, r.explain)
}

func (r *relay) explain(ctx context.Context, id job.ID) ([]scheduler.Reason, error) {
	return r.sched.Explain(ctx, id)
}

// foreseeQuestion is about a job that is not there.
type foreseeQuestion struct {
	Namespace string
	Spec      job.Spec
}

// Foresee implements httpapi.Scheduler in the same way. The payload of s is of no interest.
func (r *relay) Foresee(ctx context.Context, namespace string, s *job.Spec) (scheduler.Outlook, error) {
	q := foreseeQuestion{namespace, *s}
	q.Spec.Payload, q.Spec.PayloadBytes = nil, nil
	return ask(ctx, r, methodForesee, q, r.foresee)
}

func (r *relay) foresee(ctx context.Context, q foreseeQuestion) (scheduler.Outlook, error) {
	return r.sched.DryRun(ctx, q.Namespace, &q.Spec)
}
