package jobapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/health"
)

// maxExplainedHolders limits the length of a chain of jobs that wait for each other's locks.
const maxExplainedHolders = 8

// explainKeptKeys explains a finished job that keeps its locks or its ordering key, and the descendant that it waits for.
func (h *Handler) explainKeptKeys(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job, now job.Time) {
	if !j.KeepsKeys() {
		return
	}
	e.addReason(api.ReasonChildren, "the job keeps its locks and its ordering key until its descendant %d has finished", j.KeepsKeysFor)
	e.suggestJobAction(j, job.ActionForceCancelJob, "frees those keys now")

	if descendant, err := h.Machine.Job(ctx, j.KeepsKeysFor); err == nil && mayView(viewer, descendant) {
		var inner Explainer
		h.ExplainJobState(ctx, viewer, &inner, descendant, now)
		e.addReasonsOf(descendant, inner.Reasons)
	}
}

// addReasonsOf adds the reasons for the state of another job.
func (e *Explainer) addReasonsOf(other *model.Job, reasons []api.Reason) {
	for _, reason := range reasons {
		reason = reason.Prefixed("job %d (%s): ", other.ID, other.Type)
		e.Reasons = append(e.Reasons, reason.About(job.Subject{Kind: job.KindJob, ID: other.ID}))
	}
}

// explainLockHolders continues an explanation with the holder of each lock that it mentions, as far as viewer may view them.
func (h *Handler) explainLockHolders(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job, now job.Time) {
	h.explainSlotCycle(ctx, viewer, e, j, now)

	explained := []job.ID{j.ID}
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
		h.explainKeptKeys(ctx, viewer, &inner, holder, now)
		e.Suggestions = append(e.Suggestions, inner.Suggestions...)
	} else {
		h.ExplainJobState(ctx, viewer, &inner, holder, now)
	}

	e.addReasonsOf(holder, slices.DeleteFunc(inner.Reasons, isLockCycle)) // the scheduler has reported it for the waiting job
	h.explainSlotCycle(ctx, viewer, e, holder, now)
}

func isLockCycle(r api.Reason) bool { return r.Kind == api.ReasonLockCycle }

// explainSlotCycle reports a deadlock between the job's locks and a workflow's concurrency limit, which the scheduler
// cannot see. The cycle can name work anywhere in the namespace, so viewer must be able to view all of it.
func (h *Handler) explainSlotCycle(ctx context.Context, viewer access.Principal, e *Explainer, holder *model.Job, now job.Time) {
	if slices.ContainsFunc(e.Reasons, isLockCycle) || !viewer.Can(access.View, access.Target{Namespace: holder.Namespace}) {
		return
	}
	if cycle, _ := health.FindSlotCycle(ctx, h.Machine, holder, now); cycle != "" { // on error, omit the reason
		e.addWaitReasons(holder, []scheduler.WaitReason{{Kind: api.ReasonLockCycle, Job: holder.ID, Text: "deadlock: " + cycle}})
	}
}
