package batchapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) explainBatch(x *rest.Exchange) (*api.BatchExplanation, error) {
	b, err := h.FindBatch(x, x.ID)
	if err != nil {
		return nil, err
	}
	e := &batchExplainer{Batch: b.ID, State: b.State, Reasons: []string{}, Suggestions: []string{}}
	if b.State.Ended() {
		e.explainFinishedBatch(b)
	} else if err := h.explainUnfinishedBatch(x.Context(), x.Principal, e, b); err != nil {
		return nil, err
	}
	return (*api.BatchExplanation)(e), nil
}

// batchExplainer builds the explanation of a batch.
type batchExplainer api.BatchExplanation

func (e *batchExplainer) addReason(format string, args ...any) {
	e.Reasons = append(e.Reasons, fmt.Sprintf(format, args...))
}

func (e *batchExplainer) addNextStep(format string, args ...any) {
	e.Suggestions = append(e.Suggestions, fmt.Sprintf(format, args...))
}

// explainFinishedBatch explains the outcome of a finished batch.
func (e *batchExplainer) explainFinishedBatch(b *model.Batch) {
	e.addReason("the batch finished with state %s, and %d of %d jobs completed", b.State, b.Jobs[job.Completed], b.Jobs.Total())
	if n := b.Jobs.Unfinished(); n > 0 {
		e.addReason("%d of its jobs have since been retried and are unfinished", n)
	}
	if b.Jobs[job.Failed]+b.Jobs[job.TimedOut] > 0 && b.State == job.BatchFailed {
		e.addNextStep("GET /v1/jobs?batch=%d&state=failed,timed_out lists the failed jobs; the batch succeeds if you retry them and they all complete", b.ID)
	}
	if b.Batches.Failed > 0 {
		e.addNextStep("GET /v1/batches?parent=%d&state=failed,cancelled lists the nested batches that failed", b.ID)
	}
}

// explainUnfinishedBatch explains why a batch has not finished.
func (h *Handler) explainUnfinishedBatch(ctx context.Context, p access.Principal, e *batchExplainer, b *model.Batch) error {
	switch b.State {
	case job.BatchOpen:
		e.addReason("the batch is open and cannot finish until it is closed")
		e.addNextStep("POST /v1/batches/%d/close closes the batch", b.ID)
		e.Stuck = b.Unfinished() == 0
	case job.BatchCancelling:
		e.addReason("the batch's jobs are being cancelled; the callback jobs of its nested batches are not cancelled")
	default:
	}
	for _, s := range job.States {
		if n := b.Jobs[s]; n > 0 && !s.Terminal() {
			verb := "are"
			if n == 1 {
				verb = "is"
			}
			e.addReason("%d of its jobs %s %s", n, verb, s)
		}
	}
	if n := b.Batches.Unfinished; n > 0 {
		e.addReason("%d of its nested batches have not finished", n)
		e.addNextStep("GET /v1/batches?parent=%d&state=open,running,cancelling lists the unfinished batches", b.ID)
	}
	if b.Jobs.Unfinished() == 0 {
		return nil
	}
	e.addNextStep("GET /v1/jobs?batch=%d&state=scheduled,pending,dispatched,running lists the unfinished jobs", b.ID)
	// Explain only one of the waiting jobs. The jobs in a batch usually all wait for the same
	// reason.
	if err := h.Machine.Flush(ctx); err != nil {
		return err
	}
	f := model.JobFilter{Namespace: b.Namespace, Batches: []job.ID{b.ID}, States: []job.State{job.Scheduled, job.Pending}}
	jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(ctx, f, 0, 1)
	if err != nil || len(jobs) == 0 || !p.Can(access.View, access.JobTarget(b.Namespace, jobs[0].Spec)) {
		return err
	}
	if j := jobs[0]; b.State == job.BatchCancelling && j.CallbackOf != 0 {
		e.addReason("job %d is a callback of batch %d and must finish first, because callbacks may perform cleanup", j.ID, j.CallbackOf)
		e.addNextStep("POST /v1/jobs/%d/cancel cancels the callback", j.ID)
	}
	one := &jobapi.Explainer{}
	h.JobHandler.ExplainJobState(ctx, p, one, jobs[0], h.Machine.Now())
	for _, reason := range one.Reasons {
		text := fmt.Sprintf("job %d in the batch is waiting: %s", jobs[0].ID, reason)
		e.Reasons = append(e.Reasons, text)
		if slices.Contains(one.Warnings, reason) {
			e.Warnings = append(e.Warnings, text)
		}
	}
	e.Suggestions = append(e.Suggestions, one.Suggestions...)
	e.Stuck = e.Stuck || one.Stuck && b.Jobs[job.Dispatched]+b.Jobs[job.Running] == 0
	return nil
}
