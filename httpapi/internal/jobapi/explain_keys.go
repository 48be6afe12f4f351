package jobapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxExplainedHolders limits the length of a chain of jobs that wait for each other's locks.
const maxExplainedHolders = 8

// explainKeptKeys explains a finished job that keeps its locks or its ordering key.
func (e *Explainer) explainKeptKeys(j *model.Job) {
	if j.KeepsKeys() {
		e.addReason(api.ReasonChildren, "the job keeps its locks and its ordering key until its descendant %d has finished", j.KeepsKeysFor)
		e.suggestJobAction(j, job.ActionForceCancelJob, "frees those keys now")
	}
}

// explainLockHolders continues an explanation with the holder of each lock that it mentions, as far as viewer may view them.
func (h *Handler) explainLockHolders(ctx context.Context, viewer access.Principal, e *Explainer, now job.Time) {
	explained := []job.ID{e.Job}
	for i := 0; i < len(e.Reasons) && len(explained) <= maxExplainedHolders; i++ { // e.Reasons grows
		lock := e.Reasons[i]
		if lock.Kind != api.ReasonLockHeld || lock.Subject == nil || slices.Contains(explained, lock.Subject.ID) {
			continue
		}

		explained = append(explained, lock.Subject.ID)
		if holder, err := h.Machine.Job(ctx, lock.Subject.ID); err == nil && mayView(viewer, holder) {
			h.explainLockHolder(ctx, viewer, e, holder, now)
		}
	}
}

func (h *Handler) explainLockHolder(ctx context.Context, viewer access.Principal, e *Explainer, holder *model.Job, now job.Time) {
	var inner Explainer
	if holder.KeepsKeys() { // advice on retrying the holder would not help the job that waits
		inner.explainKeptKeys(holder)
		e.Suggestions = append(e.Suggestions, inner.Suggestions...)
	} else {
		h.ExplainJobState(ctx, viewer, &inner, holder, now)
	}

	for _, reason := range inner.Reasons {
		if reason.Kind != api.ReasonLockCycle { // the scheduler has already reported it for the waiting job
			reason = reason.Prefixed("job %d (%s): ", holder.ID, holder.Type)
			e.Reasons = append(e.Reasons, reason.About(job.Subject{Kind: job.KindJob, ID: holder.ID}))
		}
	}
}
