package batchapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) explainBatch(x *rest.Exchange) (*api.BatchExplanation, error) {
	batch, err := h.FindBatch(x, x.ID)
	if err != nil {
		return nil, err
	}

	e := &batchExplainer{Batch: batch.ID, State: batch.State, Reasons: []api.Reason{}, Suggestions: []job.Advice{}}
	if batch.State.Ended() {
		e.explainFinishedBatch(batch)
	} else if err := h.explainUnfinishedBatch(x.Context(), x.Principal, e, batch); err != nil {
		return nil, err
	}
	return (*api.BatchExplanation)(e), nil
}

// batchExplainer builds the explanation of a batch.
type batchExplainer api.BatchExplanation

func (e *batchExplainer) addReason(kind api.ReasonKind, format string, args ...any) {
	e.Reasons = append(e.Reasons, api.Reasonf(kind, format, args...))
}

func (e *batchExplainer) addNextStep(format string, args ...any) {
	e.Suggestions = append(e.Suggestions, job.Advisef(format, args...))
}

// explainFinishedBatch explains the outcome of a finished batch.
func (e *batchExplainer) explainFinishedBatch(batch *model.Batch) {
	e.addReason(api.ReasonFinished, "the batch finished with state %s, and %d of %d jobs completed",
		batch.State, batch.Jobs[job.Completed], batch.Jobs.Total())
	if n := batch.Jobs.Unfinished(); n > 0 {
		e.addReason(api.ReasonChildren, "%d of its jobs have since been retried and are unfinished", n)
	}

	if batch.Jobs[job.Failed]+batch.Jobs[job.TimedOut] > 0 && batch.State == job.BatchFailed {
		e.addNextStep("%s lists the failed jobs; the batch succeeds if you retry them and they all complete",
			job.ActionListJobs.Action().With("batch", batch.ID).With("state", "failed,timed_out"))
	}
	if batch.Batches.Failed > 0 {
		e.addNextStep("%s lists the nested batches that failed",
			job.ActionListBatches.Action().With("parent", batch.ID).With("state", "failed,cancelled"))
	}
}

// explainUnfinishedBatch explains why a batch has not finished.
func (h *Handler) explainUnfinishedBatch(ctx context.Context, viewer access.Principal, e *batchExplainer, batch *model.Batch) error {
	switch batch.State {
	case job.BatchOpen:
		e.addReason(api.ReasonBatchOpen, "the batch is open and cannot finish until it is closed")
		e.addNextStep("%s closes the batch", job.ActionCloseBatch.On(batch.ID))
		e.Stuck = batch.Unfinished() == 0
	case job.BatchCancelling:
		e.addReason(api.ReasonStopping, "the batch's jobs are being cancelled; the callback jobs of its nested batches are not cancelled")
	default:
	}

	for _, s := range job.States {
		if n := batch.Jobs[s]; n > 0 && !s.Terminal() {
			verb := "are"
			if n == 1 {
				verb = "is"
			}
			e.addReason(api.ReasonChildren, "%d of its jobs %s %s", n, verb, s)
		}
	}

	if n := batch.Batches.Unfinished; n > 0 {
		e.addReason(api.ReasonChildren, "%d of its nested batches have not finished", n)
		e.addNextStep("%s lists the unfinished batches",
			job.ActionListBatches.Action().With("parent", batch.ID).With("state", "open,running,cancelling"))
	}
	if batch.Jobs.Unfinished() == 0 {
		return nil
	}

	e.addNextStep("%s lists the unfinished jobs",
		job.ActionListJobs.Action().With("batch", batch.ID).With("state", "scheduled,pending,dispatched,running"))
	return h.explainOneWaitingJob(ctx, viewer, e, batch)
}

// explainOneWaitingJob explains only one job, because the jobs in a batch usually all wait for the same reason.
func (h *Handler) explainOneWaitingJob(ctx context.Context, viewer access.Principal, e *batchExplainer, batch *model.Batch) error {
	if err := h.Machine.Flush(ctx); err != nil {
		return err
	}
	filter := model.JobFilter{
		Namespace: batch.Namespace,
		Batches:   []job.ID{batch.ID},
		States:    []job.State{job.Scheduled, job.Pending},
	}
	jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(ctx, filter, 0, 1)
	if err != nil || len(jobs) == 0 {
		return err
	}
	waiting := jobs[0]
	if !viewer.Can(access.View, access.JobTarget(batch.Namespace, waiting.Spec)) {
		return nil
	}

	if batch.State == job.BatchCancelling && waiting.CallbackOf != 0 {
		e.addReason(api.ReasonChildren, "job %d is a callback of batch %d and must finish first, because callbacks may perform cleanup",
			waiting.ID, waiting.CallbackOf)
		e.addNextStep("%s cancels the callback", job.ActionCancelJob.On(waiting.ID))
	}

	ofJob := &jobapi.Explainer{}
	h.JobHandler.ExplainJobState(ctx, viewer, ofJob, waiting, h.Machine.Now())
	for _, reason := range ofJob.Reasons {
		nested := reason.Prefixed("job %d in the batch is waiting: ", waiting.ID).About(job.Subject{Kind: "job", ID: waiting.ID})
		e.Reasons = append(e.Reasons, nested)
		if slices.Contains(ofJob.Warnings, reason.Text) {
			e.Warnings = append(e.Warnings, nested.Text)
		}
	}
	e.Suggestions = append(e.Suggestions, ofJob.Suggestions...)

	activeJobs := batch.Jobs[job.Dispatched] + batch.Jobs[job.Running]
	if ofJob.Stuck && activeJobs == 0 {
		e.Stuck = true
	}
	return nil
}
