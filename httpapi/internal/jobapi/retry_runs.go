package jobapi

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxResumedRuns limits the child runs that one retry resumes.
const maxResumedRuns = 100

// resumeChildRuns retries the failed child runs that keep the job in the path from a plain retry. Only the job's own
// retry reports an obstacle, such as a run that the caller may not retry.
func (h *Handler) resumeChildRuns(x *rest.Exchange) error {
	resumed := map[job.ID]bool{}
	for part := uint32(1); part <= maxResumedRuns; part++ {
		run := h.runToResume(x)
		if run == nil || resumed[run.ID] { // it has already failed again
			break
		}
		resumed[run.ID] = true

		cmd := &command.SendRunMessage{Run: run.ID, Message: model.RunMessage{Kind: model.RunRetry}}
		result, err := h.ProposeChecked(x, part, cmd, nil)
		if err != nil {
			return err
		}
		if err := h.Machine.WaitApplied(x.Context(), result.Index); err != nil {
			return err
		}
	}
	return nil
}

// runToResume returns the next run for resumeChildRuns, or nil.
func (h *Handler) runToResume(x *rest.Exchange) *model.Run {
	j, err := h.FindJob(x, x.ID)
	if err != nil || !isUnsuccessful(j) || j.RunStep != nil || !x.Precondition.Holds(j.Rev) {
		return nil
	}
	if j.Parent != nil {
		if parent, _ := h.Machine.Job(x.Context(), j.Parent.Job); parent.HasGivenUp() {
			return nil
		}
	}

	_, err = h.Machine.Query().RetryPlan(x.Context(), j, retryplan.Options{})
	refusal, isRefused := errors.AsType[*retryplan.Refusal](err)
	if !isRefused {
		return nil
	}
	return h.resumableRun(x.Context(), x.Principal, refusal.Run)
}

// resumableRun returns the run with the given ID, which may be zero, if the principal's plain retry of it would be accepted.
func (h *Handler) resumableRun(ctx context.Context, principal access.Principal, id job.ID) *model.Run {
	run, err := h.Machine.WorkflowRun(ctx, id)
	if err != nil || !principal.Can(access.Operate, access.Target{Namespace: run.Namespace, Workflow: run.Workflow}) {
		return nil
	}

	message := &model.RunMessage{Kind: model.RunRetry}
	if _, err := h.Definitions.RouteMessage(ctx, run, message); err != nil {
		return nil
	}
	if h.Definitions.AuthorizeMessage(ctx, principal, run, message) != nil {
		return nil
	}
	return run
}
