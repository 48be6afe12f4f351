package jobapi

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxJobsAheadRead limits the search for the first job of an ordering key.
const maxJobsAheadRead = 1000

// explainOrder explains a job that waits for the earlier jobs with its ordering key.
func (h *Handler) explainOrder(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job) {
	front, ahead := j, 0
	for ; front.JobAhead != 0 && ahead < maxJobsAheadRead; ahead++ {
		next, err := h.Machine.Job(ctx, front.JobAhead)
		if err != nil {
			break
		}
		front = next
	}

	if front == j || !mayView(viewer, front) {
		e.addReason(api.ReasonOrdered, "earlier jobs with the ordering key %s have not finished", j.OrderingKey)
		return
	}
	reason := api.Reasonf(api.ReasonOrdered, "job %d has the same ordering key, %s, and is %s, %d ahead in line",
		front.ID, j.OrderingKey, front.StateLabel(), ahead)
	e.Reasons = append(e.Reasons, reason.About(job.Subject{Kind: job.KindJob, ID: front.ID}))
	e.addNextStep("%s shows what that job is waiting for", job.ActionExplainJob.On(front.ID))
	e.addNextStep("%s lets the next job with the key start", job.ActionCancelJob.On(front.ID))
}
