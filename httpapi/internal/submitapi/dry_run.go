package submitapi

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// explainSubmission serves a dry run of a submission. A rejection is a valid prediction, so it becomes a
// successful response with the outcome "reject". An unreadable body or a server failure is still an error.
func (h *Handler) explainSubmission(x *rest.Exchange) (*api.SubmissionDryRun, error) {
	body, err := h.readSubmissionBody(x)
	if err != nil {
		return nil, err
	}
	defer rest.PutBuffer(body)

	run, err := h.dryRunSubmission(x, body.Bytes(), h.Machine.Now())
	if err == nil {
		return run, nil
	}
	problem, ok := rest.ProblemFromError(err)
	if !ok || problem.Status >= http.StatusInternalServerError {
		return nil, err
	}

	run = &api.SubmissionDryRun{
		Outcome:     "reject",
		Reasons:     []api.Reason{api.Reasonf(api.ReasonRejected, "%s", problem.Detail)},
		Suggestions: []job.Advice{},
		Job:         problem.Job,
		Problem:     problem,
	}
	if problem.Hint != "" {
		run.Suggestions = append(run.Suggestions, job.Advice{Text: problem.Hint, Parts: problem.HintParts})
	}
	return run, nil
}

// dryRunSubmission predicts the outcome of a submission. If the submission would be rejected,
// dryRunSubmission returns the rejection as its error.
func (h *Handler) dryRunSubmission(x *rest.Exchange, body []byte, now job.Time) (*api.SubmissionDryRun, error) {
	sub, err := submission.DecodeRequest(x.Request, body)
	if err != nil {
		return nil, err
	}
	submit, err := h.admitSingleSubmission(x, sub, now)
	if err == nil {
		err = h.CheckCommandSupported(x.Context(), submit)
	}
	if err == nil {
		err = h.CheckRelatedJobsSize(command.Item{Namespace: x.Namespace, Command: submit})
	}
	if err != nil {
		return nil, err
	}

	result, err := h.Machine.DryRunSubmit(x.Context(), x.Namespace, submit, now)
	if err != nil {
		return nil, err
	}

	run := &api.SubmissionDryRun{
		Outcome:          "deduplicate",
		Reasons:          []api.Reason{},
		Suggestions:      []job.Advice{},
		Job:              result.ExistingJob,
		InheritedOptions: h.inheritedOptions(x.Namespace, sub, submit.Spec.FromTask),
	}
	if result.Job != nil {
		h.explainPredictedJob(x.Context(), x.Principal, run, result.Job, now)
		return run, nil
	}

	run.DedupOutcome = result.DedupOutcome
	reason := api.Reasonf(api.ReasonDuplicate, "%s", describeDryRunDeduplication(result.ExistingJob, result.DedupOutcome))
	run.Reasons = append(run.Reasons, reason.About(job.Subject{Kind: "job", ID: result.ExistingJob}))
	run.Suggestions = append(run.Suggestions,
		job.Advisef("%s explains the state of the existing job", job.ActionExplainJob.On(result.ExistingJob)))
	return run, nil
}

// inheritedOptions lists the options that a submission takes from its type and, as far as fromTask names them, its task.
func (h *Handler) inheritedOptions(namespace string, sub *submission.Submission, fromTask model.OptionSet) []api.EffectiveOption {
	template := sub.Template()
	defaults := h.Machine.TypeDefaults(namespace, template.Type)
	var declared *model.TaskOptions
	if d := h.Machine.Declaration(template.DeclarationKey(namespace, defaults)); d != nil {
		declared = d.Options
	}
	return submission.EffectiveOptions(defaults, model.OptionsFromType(&template, defaults), declared, fromTask)
}

// describeDryRunDeduplication describes how a submission would be merged into the existing job with the
// given ID.
func describeDryRunDeduplication(id job.ID, outcome job.DedupOutcome) string {
	name := "job " + id.String()
	switch outcome {
	case job.DedupReturned:
		return name + " is a duplicate and would be returned instead of a new job"
	case job.DedupReplaced:
		return name + " is a duplicate and would be updated with this submission"
	case job.DedupDebounced:
		return name + " has the same debounce key, so it would be updated with this submission and postponed"
	case job.DedupCollected:
		return name + " is collecting submissions with the same key, and this payload would be added to it"
	}
	return "the idempotency key was already used with the same body, so " + name + " would be returned"
}

// explainPredictedJob fills in the dry-run result for a submission that would create the new job j.
// It uses the same explanations as for a stored job.
func (h *Handler) explainPredictedJob(
	ctx context.Context, principal access.Principal, run *api.SubmissionDryRun, j *model.Job, now job.Time,
) {
	spec := *j.Spec
	spec.Payload, spec.PayloadBytes = nil, nil
	run.Submission = spec.Public()

	if j.State == job.Failed {
		run.Outcome = "fail"
		run.Reasons = append(run.Reasons, api.Reasonf(api.ReasonFailure, "%s", j.Error.Message))
		run.Suggestions = append(run.Suggestions, job.Advisef("to keep the job from failing, set depends_on.on_failure to wait or continue"))
		return
	}

	explainer := &jobapi.Explainer{Reasons: run.Reasons, Suggestions: run.Suggestions}
	prediction, err := h.Scheduler.DryRun(ctx, j.Namespace, &spec)
	prediction.Reasons = jobapi.VisibleReasons(principal, j, prediction.Reasons)
	run.Outcome = "wait"

	if j.State == job.Pending {
		h.JobHandler.ExplainBusyAgents(ctx, principal, explainer, j, prediction.Reasons)
		explainer.ExplainPending(j, prediction.Reasons, err)
		if prediction.Agent != "" {
			run.Outcome = "start"
			if principal.CanViewAgents(j.Namespace) {
				run.Agent = prediction.Agent
			}
			explainer.Reasons = []api.Reason{freeSlotReason(run.Agent, prediction.PlacementReason)}
		}
	} else {
		// The job would first wait for something else, such as its start time or a dependency. Of the
		// scheduler's reasons, only those that will not pass by themselves still matter then.
		h.JobHandler.ExplainJobState(ctx, principal, explainer, j, now)
		for _, r := range prediction.Reasons {
			if r.IsPersistent() {
				reason := jobapi.PublicReason(j, r).Prefixed("even if the job were ready now, it could not start: ")
				explainer.Reasons = append(explainer.Reasons, reason)
			}
		}
	}

	run.Stuck = explainer.Stuck
	run.Reasons = explainer.Reasons
	run.Suggestions = explainer.Suggestions
}

// freeSlotReason explains that a job would start immediately. agent is "" if the client may not view agents.
func freeSlotReason(agent, placementReason string) api.Reason {
	if agent == "" {
		return api.Reasonf(api.ReasonReady, "an agent has a free slot")
	}

	text := "agent " + agent + " has a free slot"
	if placementReason != "" {
		text += ", and " + placementReason
	}
	return api.Reasonf(api.ReasonReady, "%s", text)
}
