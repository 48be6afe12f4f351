package jobapi

import (
	"context"
	"errors"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxExplainedDependencies limits the number of dependencies that an explanation describes.
const maxExplainedDependencies = 10

// explainDependencies explains a job that is waiting for its dependencies. It marks the job as
// stuck if every remaining dependency has finished unsuccessfully. Such a job keeps waiting until
// those dependencies are retried.
func (h *Handler) explainDependencies(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job) {
	e.Stuck = len(j.WaitingFor) > 0
	for i, id := range j.WaitingFor {
		if i == maxExplainedDependencies {
			e.addReason(api.ReasonDependency, "the job is also waiting for other dependencies (%d more)", len(j.WaitingFor)-i)
			e.Stuck = false // the job may not be stuck, because its remaining dependencies were not checked
			break
		}

		dependency, err := h.Machine.Job(ctx, id)
		switch {
		case errors.Is(err, job.ErrJobNotFound):
			e.addDependency(id, ", which was just deleted")
			e.Stuck = false
		case err != nil || !mayView(viewer, dependency):
			e.addDependency(id, "")
			e.Stuck = false
		case dependency.State.Terminal() && !dependency.NotifyingDependents():
			e.addDependency(id, ", which finished with state %s; that job must be retried and complete successfully",
				dependency.State)
			e.addNextStep("%s retries the dependency", job.ActionRetryJob.On(id))
		case dependency.State.Terminal():
			e.addDependency(id, ", which has finished; the jobs that depend on it are about to be updated")
			e.Stuck = false
		default:
			e.addDependency(id, ", which is %s", dependency.State)
			e.Stuck = false
		}
	}

	if !e.Stuck && len(j.WaitingFor) == 1 {
		e.addNextStep("%s explains the state of the dependency", job.ActionExplainJob.On(j.WaitingFor[0]))
	}
	e.suggestJobAction(j, job.ActionPromoteJob, "runs the job now, without waiting")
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

	if debounce := j.Debounce; debounce != nil {
		e.addReason(api.ReasonNotDue, "the job is debounced: it waits until no job %s has been submitted for %s; it will be ready at %s (in %s)",
			key(debounce.Key), debounce.Wait, j.ReadyAt, j.ReadyAt.Sub(now).Short())
		if debounce.MaxWait != 0 {
			e.addReason(api.ReasonNotDue, "later submissions can postpone the job until %s at the latest",
				j.CreatedAt.Add(debounce.MaxWait))
		}
	}
	if collect := j.Collect; collect != nil && j.Collected != nil {
		e.addReason(api.ReasonNotDue, "the job is collecting submissions %s and has %d of %d payloads; it will be ready at %s (in %s)",
			key(collect.Key), len(j.Collected.Payloads), collect.Max, j.ReadyAt, j.ReadyAt.Sub(now).Short())
	}
	e.suggestJobAction(j, job.ActionPromoteJob, "runs the job now")
}

func awaitsSubmissions(j *model.Job) bool { return j.Debounce != nil || j.Collected != nil }

// addDependency adds the reason that the job waits for a dependency, followed by formatted details.
func (e *Explainer) addDependency(id job.ID, format string, args ...any) {
	reason := api.Reasonf(api.ReasonDependency, format, args...).Prefixed("the job is waiting for job %d", id)
	e.Reasons = append(e.Reasons, reason.About(job.Subject{Kind: "job", ID: id}))
}
