package jobapi

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/wording"
)

const (
	// maxLineRead limits the jobs of an ordering key that an explanation reads.
	maxLineRead = 1000
	// maxQuotedErrorRunes limits the error of another job that an explanation quotes.
	maxQuotedErrorRunes = 200
)

// followLine reads the neighbors of j in one direction. It returns the last one that it reached, and their number.
func (h *Handler) followLine(ctx context.Context, j *model.Job, neighbor func(*model.Job) job.ID) (last *model.Job, count int) {
	for last = j; neighbor(last) != 0 && count < maxLineRead; count++ {
		next, err := h.Machine.Job(ctx, neighbor(last))
		if err != nil {
			break
		}
		last = next
	}
	return last, count
}

// explainOrder explains a job that waits for the earlier jobs with its ordering key.
func (h *Handler) explainOrder(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job) {
	front, ahead := h.followLine(ctx, j, func(j *model.Job) job.ID { return j.JobAhead })
	if front == j || !mayView(viewer, front) {
		e.addReason(api.ReasonOrdered, "earlier jobs with the ordering key %s have not finished", j.OrderingKey)
		return
	}
	reason := api.Reasonf(api.ReasonOrdered, "job %d has the same ordering key, %s, and is %s, %d ahead in line",
		front.ID, j.OrderingKey, front.StateLabel(), ahead)
	subject := job.Subject{Kind: job.KindJob, ID: front.ID}
	e.Reasons = append(e.Reasons, reason.About(subject))
	if front.KeepsKeys() {
		e.addReason(api.ReasonOrdered, "job %d keeps the key until its descendant %d has finished", front.ID, front.KeepsKeysFor)
		e.addNextStep("%s shows what that descendant is waiting for", job.ActionExplainJob.On(front.ID))
		e.addNextStep("%s lets the next job with the key start now", job.ActionForceCancelJob.On(front.ID))
		return
	}
	if front.Error != nil && front.Failures > 0 {
		summary := textutil.TruncateRunes(textutil.SingleLine(wording.Job(front).Error.Summary()), maxQuotedErrorRunes)
		failing := api.Reasonf(api.ReasonOrdered, "job %d has failed %d of its %d attempts; the last error was: %s",
			front.ID, front.Failures, front.MaxAttempts, summary)
		e.Reasons = append(e.Reasons, failing.About(subject))
	}
	e.addNextStep("%s shows what that job is waiting for", job.ActionExplainJob.On(front.ID))
	if front.IsRollingBack() { // an ordinary cancellation would wait for the rollback
		e.addNextStep("%s lets the next job with the key start, but skips the rest of that job's rollback", job.ActionForceCancelJob.On(front.ID))
		return
	}
	e.addNextStep("%s lets the next job with the key start", job.ActionCancelJob.On(front.ID))
}

// explainJobsBehind reports how many jobs wait for j, if it is the first unfinished job of its ordering key.
func (h *Handler) explainJobsBehind(ctx context.Context, e *Explainer, j *model.Job) {
	if j.JobAhead != 0 || j.JobBehind == 0 {
		return
	}

	last, behind := h.followLine(ctx, j, func(j *model.Job) job.ID { return j.JobBehind })
	count := textutil.FormatCount(int64(behind), "job")
	if last.JobBehind != 0 {
		count = "more than " + count
	}
	e.addReason(api.ReasonJobsBehind, "%s with the ordering key %s cannot start until this job finishes", count, j.OrderingKey)
}
