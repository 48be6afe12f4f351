package jobapi

import (
	"context"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxResumedRuns limits the child runs that one retry resumes.
const maxResumedRuns = 100

// planRetry plans a retry of the unsuccessful job j. Unless opts names a step, the retry begins with the failed child
// runs that the principal may retry. planRetry returns those, even if something else prevents the retry.
func (h *Handler) planRetry(
	ctx context.Context, principal access.Principal, j *model.Job, opts retryplan.Options,
) (_ *retryplan.Plan, childRuns []job.ID, _ error) {
	for {
		plan, err := h.Machine.Query().RetryPlan(ctx, j, opts, childRuns...)
		refusal, isRefused := errors.AsType[*retryplan.Refusal](err)
		needsRun := isRefused && refusal.Run != 0 && opts.Step() == "" && !slices.Contains(childRuns, refusal.Run)
		if !needsRun || len(childRuns) == maxResumedRuns || !h.mayRetryRun(ctx, principal, refusal.Run) {
			return plan, childRuns, err
		}
		childRuns = append(childRuns, refusal.Run)
	}
}

// mayRetryRun reports whether the principal's plain retry of a run would be accepted.
func (h *Handler) mayRetryRun(ctx context.Context, principal access.Principal, id job.ID) bool {
	run, err := h.Machine.WorkflowRun(ctx, id)
	if err != nil || !principal.Can(access.Operate, access.Target{Namespace: run.Namespace, Workflow: run.Workflow}) {
		return false
	}

	message := &model.RunMessage{Kind: model.RunRetry}
	_, err = h.Definitions.RouteMessage(ctx, run, message)
	return err == nil && h.Definitions.AuthorizeMessage(ctx, principal, run, message) == nil
}

// childRunsToResume returns the runs to retry before the job in the path. If the job could not be retried even then,
// it returns the reason instead. The state machine reports any problem that does not involve a run.
func (h *Handler) childRunsToResume(x *rest.Exchange, opts retryplan.Options) (childRuns []job.ID, rejection error) {
	j, err := h.FindJob(x, x.ID)
	isResumable := err == nil && isUnsuccessful(j) && j.Steps != nil && j.RunStep == nil && x.Precondition.Holds(j.Rev)
	if !isResumable {
		return nil, nil
	}
	if j.Parent != nil {
		if parent, _ := h.Machine.Job(x.Context(), j.Parent.Job); parent.HasGivenUp() {
			return nil, nil
		}
	}

	_, childRuns, rejection = h.planRetry(x.Context(), x.Principal, j, opts)
	if rejection != nil && len(childRuns) > 0 {
		return nil, rejection
	}
	return childRuns, nil
}

// retryRuns retries each run as a separate part of the request.
func (h *Handler) retryRuns(x *rest.Exchange, ids []job.ID) error {
	for i, id := range ids {
		cmd := &command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunRetry}}
		if _, err := h.ProposeChecked(x, uint32(i+1), cmd, nil); err != nil {
			return err
		}
	}
	return nil
}
