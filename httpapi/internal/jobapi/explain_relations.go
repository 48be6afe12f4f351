package jobapi

import (
	"context"
	"errors"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxExplainedDependencies limits the number of dependencies that an explanation describes.
const maxExplainedDependencies = 10

// explainDependencies explains a job that is waiting for its dependencies. It marks the job as
// stuck if every remaining dependency has finished unsuccessfully. Such a job keeps waiting until
// those dependencies are retried.
func (h *Handler) explainDependencies(ctx context.Context, p access.Principal, e *Explainer, j *model.Job) {
	e.Stuck = len(j.WaitingFor) > 0
	for i, id := range j.WaitingFor {
		if i == maxExplainedDependencies {
			e.AddReason("the job is also waiting for other dependencies (%d more)", len(j.WaitingFor)-i)
			e.Stuck = false // the job may not be stuck, because its remaining dependencies were not checked
			break
		}
		on, err := h.Machine.Job(ctx, id)
		switch {
		case errors.Is(err, job.ErrJobNotFound):
			e.AddReason("the job is waiting for job %d, which was just deleted", id)
			e.Stuck = false
		case err != nil || !p.Can(access.View, access.JobTarget(on.Namespace, on.Spec)):
			e.AddReason("the job is waiting for job %d", id)
			e.Stuck = false
		case on.State.Terminal() && !on.NotifyingDependents():
			e.AddReason("the job is waiting for job %d, which finished with state %s; that job must be retried and complete successfully", id, on.State)
			e.addNextStep("POST /v1/jobs/%d/retry retries the dependency", id)
		case on.State.Terminal():
			e.AddReason("the job is waiting for job %d, which has finished; the jobs that depend on it are about to be updated", id)
			e.Stuck = false
		default:
			e.AddReason("the job is waiting for job %d, which is %s", id, on.State)
			e.Stuck = false
		}
	}
	if !e.Stuck && len(j.WaitingFor) == 1 {
		e.addNextStep("GET /v1/jobs/%d/explain explains the state of the dependency", j.WaitingFor[0])
	}
	e.suggestJobAction(j, "promote", "runs the job now, without waiting")
}

// explainDebounceOrCollect explains a job that is waiting for more submissions because it uses the
// debounce or collect option.
func explainDebounceOrCollect(e *Explainer, j *model.Job, now job.Time) {
	key := func(key string) string {
		if key == "" {
			return "of the same type"
		}
		return `with the key "` + strings.ToValidUTF8(key, "?") + `"`
	}
	if d := j.Debounce; d != nil {
		e.AddReason("the job is debounced: it waits until no job %s has been submitted for %s; it will be ready at %s (in %s)", key(d.Key), d.Wait, j.ReadyAt, j.ReadyAt.Sub(now).Short())
		if d.MaxWait != 0 {
			e.AddReason("later submissions can postpone the job until %s at the latest", j.CreatedAt.Add(d.MaxWait))
		}
	}
	if c := j.Collect; c != nil && j.Collected != nil {
		e.AddReason("the job is collecting submissions %s and has %d of %d payloads; it will be ready at %s (in %s)", key(c.Key), len(j.Collected.Payloads), c.Max, j.ReadyAt, j.ReadyAt.Sub(now).Short())
	}
	e.suggestJobAction(j, "promote", "runs the job now")
}

func awaitsSubmissions(j *model.Job) bool { return j.Debounce != nil || j.Collected != nil }
