package server

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler"
)

// Explain implements httpapi.Scheduler on every node: the leader knows, the others ask it.
func (r *relay) Explain(ctx context.Context, id job.ID) ([]scheduler.Reason, error) {
	return queryLeader(ctx, r, methodExplain, id, r.explainLocal)
}

func (r *relay) explainLocal(ctx context.Context, id job.ID) ([]scheduler.Reason, error) {
	return r.sched.Explain(ctx, id)
}

// dryRunRequest is about a job that is not there.
type dryRunRequest struct {
	Namespace string
	Spec      job.Spec
}

// Foresee implements httpapi.Scheduler in the same way. The payload of s is of no interest.
func (r *relay) Foresee(ctx context.Context, namespace string, s *job.Spec) (scheduler.Outlook, error) {
	q := dryRunRequest{namespace, *s}
	q.Spec.Payload, q.Spec.PayloadBytes = nil, nil
	return queryLeader(ctx, r, methodDryRun, q, r.dryRunLocal)
}

func (r *relay) dryRunLocal(ctx context.Context, q dryRunRequest) (scheduler.Outlook, error) {
	return r.sched.DryRun(ctx, q.Namespace, &q.Spec)
}
