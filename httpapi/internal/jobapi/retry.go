package jobapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

func (h *Handler) retryRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/jobs/{id}/retry",
			OperationID: "retryJob",
			Permission:  access.Submit,
			Summary:     "Retry a job",
			Description: "Runs a finished job again, or starts the next attempt of a job that is in backoff. " +
				"A job that has exhausted its attempts gets its full number of attempts again. " +
				"A plain retry repeats no completed durable step, and returns 409 (retry_needs_step) if it cannot help. " +
				"It first retries the job's failed child runs, if you have the operate permission for them; a bulk retry skips such a job. " +
				"It reaches a finished child job only through the root job (409, job_owned_by_parent). " +
				"With from, only or use_recorded, the retry includes the job's ancestors, and needs the operate permission for all of them.",
			Revision:     h.revision,
			BodyOptional: true,
			Returns:      "The job. A child keeps its state until its parent resumes it.",
			CurlExample:  `-X POST $ORRERY/v1/jobs/42/retry`,
			Handler:      rest.InOut(h.retryJob),
		},
		{
			Pattern:       "GET /v1/jobs/{id}/retry-plan",
			OperationID:   "getJobRetryPlan",
			Permission:    access.View,
			Summary:       "Preview the retry of a finished job",
			Description:   "Changes nothing. You need the view permission for the job's ancestors too.",
			Params:        []rest.Param{{Name: "from", Doc: "The durable step to retry from."}, {Name: "only", Doc: "The failed step to retry alone. Omit both for a plain retry."}},
			Returns:       "The steps that would run again, and the signals that would be dropped.",
			ErrorStatuses: []int{http.StatusConflict},
			CurlExample:   `"$ORRERY/v1/jobs/42/retry-plan?from=charge"`,
			Handler:       rest.Out(h.getRetryPlan),
		},
	}
}

// retryJob retries the job in the path. The options from, only and use_recorded need the operate permission
// for every job in the retry's plan. The state machine checks that, because only it knows the final plan.
func (h *Handler) retryJob(x *rest.Exchange, body rest.Body[api.JobRetryRequest]) (*model.Job, error) {
	cmd := &command.Retry{Job: x.ID, ExpectedRev: x.Precondition.ExpectedRev}
	err := body.Decode(rest.Fields{
		rest.StringField("from", &cmd.From),
		rest.StringField("only", &cmd.Only),
		rest.BoolField("use_recorded", &cmd.UseRecorded),
	})
	if err != nil {
		return nil, err
	}

	if problem := validate.StepName(cmd.From); cmd.From != "" && problem != "" {
		return nil, rest.InvalidField("invalid_value", "/from", problem)
	}
	if problem := validate.StepName(cmd.Only); cmd.Only != "" && problem != "" {
		return nil, rest.InvalidField("invalid_value", "/only", problem)
	}
	if cmd.From != "" && cmd.Only != "" {
		return nil, rest.InvalidField("invalid_value", "/only", "cannot be combined with from")
	}
	namesStep := cmd.From != "" || cmd.Only != ""
	if namesStep && cmd.UseRecorded {
		return nil, rest.InvalidField("invalid_value", "/use_recorded", "cannot be combined with from or only")
	}

	childRuns, rejection := h.childRunsToResume(x, retryplan.Options{From: cmd.From, Only: cmd.Only, UseRecorded: cmd.UseRecorded})
	if err := h.retryRuns(x, childRuns); err != nil {
		return nil, err
	}
	if err := h.Commit(x, cmd, rejection); err != nil {
		return nil, err
	}
	return h.getJob(x)
}

func (h *Handler) getRetryPlan(x *rest.Exchange) (*api.RetryPlan, error) {
	from, _ := x.Query.String("from")
	only, _ := x.Query.String("only")
	if from != "" && only != "" {
		x.Query.AddErrorf("invalid_value", "only", "cannot be combined with from")
	}
	if err := cmp.Or(x.Query.Err(), h.CatchUpOnce(x)); err != nil {
		return nil, err
	}

	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return nil, err
	}
	if !isUnsuccessful(j) {
		return nil, job.Errorf(job.Conflict, "wrong_state",
			"job %d is %s, and only an unsuccessful job can run its steps again", j.ID, j.State).
			WithHint("cancel an unfinished job first, or submit a new job")
	}

	plan, _, err := h.planRetry(x.Context(), x.Principal, j, retryplan.Options{From: from, Only: only})
	if err != nil {
		return nil, err
	}

	view := &api.RetryPlan{Revision: j.Rev}
	if plan.Alone {
		view.FormerParent = plan.Jobs[len(plan.Jobs)-1].Job.Parent.Job
	}
	for _, jobPlan := range plan.Jobs {
		if !mayView(x.Principal, jobPlan.Job) {
			return nil, x.Principal.DeniedFor(access.View, "job "+jobPlan.Job.ID.String())
		}
		view.Jobs = append(view.Jobs, retriedJob(jobPlan))
	}
	view.Jobs = append(view.Jobs, h.restartedChildren(x, plan.Jobs[0])...)
	return view, nil
}

// maxListedChildSteps limits the steps that a retry plan lists for a child.
const maxListedChildSteps = 100

// restartedChildren returns the failed child of each step that plan discards, and its failed descendants. Their
// replacements start from the first step.
func (h *Handler) restartedChildren(x *rest.Exchange, plan *retryplan.JobPlan) (jobs []api.RetriedJob) {
	find := func(j *model.Job, name string) *job.Step {
		step, _ := h.Machine.Query().JobStep(x.Context(), j, name) // on error, the plan has only the numbers of children
		return step
	}

	for _, planned := range plan.Finished {
		if planned.Fate != retryplan.Discard || planned.Step.Children == nil {
			continue
		}
		child, err := h.Machine.Job(x.Context(), planned.Step.Children.Child)
		if err != nil || !isUnsuccessful(child) || child.Ledger == nil || !mayView(x.Principal, child) {
			continue
		}

		restart := &retryplan.JobPlan{Job: child}
		for step := range model.StepsBackward(child, find) {
			if len(restart.Finished) == maxListedChildSteps {
				break
			}
			restart.Finished = append(restart.Finished, retryplan.Change{Step: *step, Fate: retryplan.Discard})
		}
		slices.Reverse(restart.Finished)
		if len(restart.Finished) > 0 {
			jobs = slices.Concat(jobs, []api.RetriedJob{retriedJob(restart)}, h.restartedChildren(x, restart))
		}
	}
	return jobs
}

// retriedJob converts the retry plan of one job to its API form, which lists only the steps that would run again.
func retriedJob(plan *retryplan.JobPlan) api.RetriedJob {
	view := api.RetriedJob{ID: plan.Job.ID, Type: plan.Job.Type, Steps: []api.RetriedStep{}}
	for _, planned := range slices.Concat(plan.Finished, plan.Unfinished) {
		if planned.Fate == retryplan.Keep {
			continue
		}

		step := &planned.Step
		state := stepState(step)
		if step.Number == 0 { // only a finished step has a number, so the job ended before this step did
			state = stepCancelled
		}
		retried := api.RetriedStep{Name: step.Name, Kind: step.Kind, State: state}
		if children := step.Children; children != nil && planned.Fate == retryplan.Reopen {
			retried.KeepsChildren = children.Stored > 0
		} else if children != nil {
			retried.RepeatedChildren = children.Completed
			retried.RestartedChildren = max(0, children.Stored-children.Completed)
		}
		view.Steps = append(view.Steps, retried)
	}

	for _, step := range plan.Reactions {
		view.Reactions = append(view.Reactions, step.Name)
	}
	if plan.Rewinds() && plan.Job.Steps != nil {
		for _, s := range plan.Job.Steps.Signals {
			view.DroppedSignals = append(view.DroppedSignals, s.Name)
		}
	}
	return view
}

func isUnsuccessful(j *model.Job) bool { return j.State.Terminal() && j.State != job.Completed }

func mayView(p access.Principal, j *model.Job) bool {
	return p.Can(access.View, access.TargetOfJob(j))
}
