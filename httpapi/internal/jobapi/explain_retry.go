package jobapi

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// suggestRetry suggests the kind of retry that can recover an unsuccessful job, if there is one.
func (h *Handler) suggestRetry(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job) {
	switch {
	case j.Parent != nil:
		h.suggestRetryOfChild(ctx, viewer, e, j)
	case j.RunStep != nil:
		e.addNextStep("%s explains the run, through which you can retry the job", job.ActionExplainRun.On(j.RunStep.Run))
	case j.UnvalidatedInput:
		e.addReason(api.ReasonNotRetryable, "the job cannot be retried, because its input did not pass validation")
	default:
		h.suggestRetryOfRoot(ctx, viewer, e, j)
	}
}

func (h *Handler) suggestRetryOfChild(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job) {
	parent, _ := h.Machine.Job(ctx, j.Parent.Job) // a deleted parent no longer waits
	if parent.HasGivenUp() || h.Machine.SchemaVersion() < gate.ChildRetries {
		subject := "the job"
		if j.ID != e.Job {
			subject = fmt.Sprintf("job %d", j.ID)
		}
		e.addReason(api.ReasonNotRetryable, "%s can be retried only together with its parent, job %d", subject, j.Parent.Job)
		if parent != nil && isUnsuccessful(parent) && mayView(viewer, parent) {
			h.suggestRetry(ctx, viewer, e, parent)
		}
		return
	}

	if parent.AwaitingStep(j.Parent) == nil {
		e.addReason(api.ReasonFinished, "job %d no longer waits for this child, and keeps the recorded failure even after a retry", j.Parent.Job)
	}
	h.suggestRetryOfRoot(ctx, viewer, e, j)
}

// suggestRetryOfRoot advises on the retry of a job that needs no parent. It plans a plain retry to find out
// whether one would be accepted. If the plan is refused, or a handler no longer matches its recorded steps,
// the advice is about the job with that problem, which can be a descendant.
func (h *Handler) suggestRetryOfRoot(ctx context.Context, viewer access.Principal, e *Explainer, root *model.Job) {
	_, childRuns, err := h.planRetry(ctx, viewer, root, retryplan.Options{})
	refusal, isRefused := errors.AsType[*retryplan.Refusal](err)
	origin, step := h.originOfFailure(ctx, root)
	hasDiverged := origin.OwnError() != nil && origin.OwnError().Kind == job.DivergedKind

	switch {
	case isRefused && root.EndedByRollback() != nil:
		advice := api.RetryAdvice{Job: root.ID}
		advice.From = refusal.Step
		e.advise(advice, "runs the whole saga again")
	case hasDiverged && !isRefused:
		if h.checkVisible(ctx, viewer, e, origin.ID) {
			e.explainDivergence(origin, step)
		}
	case err == nil && (root.HasCancelledSaga() || origin.HasCancelledSaga()):
		e.advise(api.RetryAdvice{Job: root.ID}, "continues the saga despite its cancellation, and runs the unknown steps again")
	case err == nil && len(childRuns) > 0:
		e.advise(api.RetryAdvice{Job: root.ID}, "resumes the job and its failed workflow runs, and keeps the steps that completed")
	case isRefused:
		if h.checkVisible(ctx, viewer, e, refusal.Job) {
			e.explainRefusal(refusal)
		}
	case err != nil:
		e.addReason(api.ReasonNotRetryable, "a retry cannot be planned: %s", err)
	case root.HasUndecidedSaga():
		e.advise(api.RetryAdvice{Job: root.ID}, "continues the saga, keeps the steps that completed, and runs the unknown steps again")
	case root.Steps != nil:
		e.advise(api.RetryAdvice{Job: root.ID}, "resumes the job, and keeps the steps and children that completed")
		failedOutsideStep := origin.Error != nil && step == nil && !origin.InSaga()
		if failedOutsideStep && origin.Steps.FinishedCount() > 0 && mayView(viewer, origin) {
			e.addNextStep("if a recorded outcome causes the error, %s runs that step again", job.ActionRetryJobFrom.On(origin.ID))
		}
	default:
		e.advise(api.RetryAdvice{Job: root.ID}, "runs the job again")
	}
}

// originOfFailure returns the job in which the failure of j began. If j failed because of a child, it
// descends to that child, and so on. It also returns the recorded step that the origin's error names, or nil.
func (h *Handler) originOfFailure(ctx context.Context, j *model.Job) (*model.Job, *job.Step) {
	cause := j.OwnError()
	if cause == nil || cause.Step == "" {
		return j, nil
	}

	step, _ := h.Machine.Query().JobStep(ctx, j, cause.Step) // on error, the advice is less specific
	if step != nil && step.Children != nil && cause.Kind != job.DivergedKind {
		if child, err := h.Machine.Job(ctx, step.Children.Child); err == nil && child.State.DeadLetter() {
			return h.originOfFailure(ctx, child)
		}
	}
	return j, step
}

// checkVisible reports whether viewer may view the job that prevents a plain retry, and adds a reason if not.
func (h *Handler) checkVisible(ctx context.Context, viewer access.Principal, e *Explainer, id job.ID) bool {
	if j, err := h.Machine.Job(ctx, id); err == nil && mayView(viewer, j) {
		return true
	}
	e.addReason(api.ReasonNotRetryable, "a plain retry cannot help, because of a descendant that you may not view")
	return false
}

func (e *Explainer) explainDivergence(j *model.Job, step *job.Step) {
	if step == nil && j.Steps != nil && len(model.AwaitedSteps(j.Steps)) > 0 {
		e.addReason(api.ReasonNotRetryable,
			"the handler of job %d reaches the new step %q before the wait at which it was suspended, so a plain retry helps only after you restore the code",
			j.ID, j.OwnError().Step)
		advice := api.RetryAdvice{Job: j.ID}
		advice.UseRecorded = true
		e.advise(advice, "runs the new step; if that step was only renamed, its work is repeated")
		return
	}

	e.addReason(api.ReasonNotRetryable,
		"the handler of job %d no longer matches its recorded step %q, so a plain retry helps only after you fix the handler",
		j.ID, j.OwnError().Step)

	// A retry with the recorded input is possible only if the step has recorded one.
	if step == nil || step.Digest == "" {
		e.adviseRetryFrom(j.ID, j.OwnError().Step)
		return
	}

	advice := api.RetryAdvice{Job: j.ID}
	advice.UseRecorded = true
	e.advise(advice, "resumes the job with the recorded input")
	e.suggest(j.ID, api.JobRetryRequest{From: step.Name}, "repeats that step and the later steps with the new input")
}

func (e *Explainer) explainRefusal(refusal *retryplan.Refusal) {
	e.addReason(api.ReasonNotRetryable, "%s", refusal.Err.Message)
	if refusal.Step == "" {
		e.addNextStep("%s undoes the saga's work", job.ActionRollBackJob.On(refusal.Job))
		return
	}
	if refusal.Run != 0 {
		e.addNextStep("%s explains the run; after you retry the run, a plain retry of the job keeps the run's steps",
			job.ActionExplainRun.On(refusal.Run))
	}
	e.adviseRetryFrom(refusal.Job, refusal.Step)
	if refusal.AllowsOnly {
		e.suggest(refusal.Job, api.JobRetryRequest{Only: refusal.Step}, "runs only the failed work again; use it only if nothing was reversed")
	}
}

func (e *Explainer) adviseRetryFrom(id job.ID, step string) {
	advice := api.RetryAdvice{Job: id}
	advice.From = step
	e.addNextStep("if the handler has reversed earlier work, as with a refund, pass the first reversed step to %s",
		job.ActionRetryJobFrom.On(id))
	e.advise(advice, "repeats that step and the later steps; use it only if no earlier step was reversed")
}

// advise stores a retry in e.Retry, where programs can read it, and also adds it to the suggestions.
func (e *Explainer) advise(advice api.RetryAdvice, effect string) {
	e.Retry = &advice
	e.suggest(advice.Job, advice.JobRetryRequest, effect)
}

// suggest adds the command that performs the given kind of retry to the suggestions.
func (e *Explainer) suggest(id job.ID, how api.JobRetryRequest, effect string) {
	action := job.ActionRetryJob.On(id)
	switch {
	case how.From != "":
		action = job.ActionRetryJobFrom.On(id).With("step", how.From)
	case how.Only != "":
		action = job.ActionRetryJobOnly.On(id).With("step", how.Only)
	case how.UseRecorded:
		action = job.ActionRetryJobRecorded.On(id)
	}
	e.addNextStep("%s %s", action, effect)
}
