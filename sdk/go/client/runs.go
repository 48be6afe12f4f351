package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// RunOptions holds the options for [Client.StartRun]. The zero value runs the latest version of the
// workflow.
type RunOptions struct {
	// Version is the workflow version to run. Zero means the latest version. You can run an older
	// version only if the latest definition sets allow_old_versions.
	Version int
	// Tags are attached to the run and can be used to filter lists of runs.
	Tags []string
	// IdempotencyKey, if not empty, deduplicates runs. A later call with the same key returns the
	// original run for as long as that run is retained.
	IdempotencyKey string
}

func runPath(id job.ID) string { return "/v1/runs/" + id.String() }

// StartRun starts a workflow run and returns without waiting for the run to finish. input is
// encoded as JSON. If input is nil, the workflow's default inputs are used. When StartRun returns
// without an error, the run is durable.
func (c *Client) StartRun(ctx context.Context, workflow string, input any, opts RunOptions) (*api.Run, error) {
	body := api.RunRequest{Input: input, Version: opts.Version, Tags: opts.Tags}
	r := enqueue(workflowPath(workflow)+"/runs", body)
	if opts.IdempotencyKey != "" {
		r.header = http.Header{"Idempotency-Key": {opts.IdempotencyKey}}
	}
	return fetch[api.Run](ctx, c, r)
}

// PlanRun performs a dry run of a workflow. It reports which steps would run for the given input,
// assuming that every step succeeds. If version is 0, PlanRun uses the workflow's latest version.
func (c *Client) PlanRun(ctx context.Context, workflow string, input any, version int) ([]api.PlannedStep, error) {
	body := api.RunRequest{Input: input, Version: version}
	var p api.WorkflowPlan
	err := c.do(ctx, post(workflowPath(workflow)+"/plan", body), &p)
	return p.Steps, err
}

// GetRun returns the run with the given ID, including its steps, the graph of its workflow and the
// approvals and signals that it is waiting for.
func (c *Client) GetRun(ctx context.Context, id job.ID) (*api.Run, error) {
	return fetch[api.Run](ctx, c, get(runPath(id), url.Values{"graph": {"true"}}))
}

// WaitRun blocks until a workflow run finishes, and then returns the run. The error is nil even if
// the run was unsuccessful, so check the run's State. WaitRun retries requests and reports errors
// in the same way as [Client.Wait].
func (c *Client) WaitRun(ctx context.Context, id job.ID) (*api.Run, error) {
	return pollUntilFinished(ctx, func(poll time.Duration) (*api.Run, error) {
		return fetch[api.Run](ctx, c, longPoll(runPath(id), poll))
	}, func(r *api.Run) bool { return r.State.Ended() })
}

// runAction sends a command to a run and returns the updated run.
func (c *Client) runAction(ctx context.Context, id job.ID, action string, body any) (*api.Run, error) {
	return fetch[api.Run](ctx, c, post(runPath(id)+"/"+action, body))
}

// PauseRun prevents a run from starting new steps until it is resumed. Running steps are not
// affected.
func (c *Client) PauseRun(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return c.runAction(ctx, id, "pause", api.ReasonRequest{Reason: reason})
}

// ResumeRun resumes a paused run.
func (c *Client) ResumeRun(ctx context.Context, id job.ID) (*api.Run, error) {
	return c.runAction(ctx, id, "resume", nil)
}

// CancelRun asks the active steps of a run to stop. The run then finishes as cancelled.
func (c *Client) CancelRun(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return c.runAction(ctx, id, "cancel", api.ReasonRequest{Reason: reason})
}

// TerminateRun ends a top-level run and its child runs, and cancels their jobs. Unlike
// [Client.CancelRun], it skips the remaining compensations and finally steps. The run ends as
// cancelled and cannot be retried.
func (c *Client) TerminateRun(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return c.runAction(ctx, id, "terminate", api.ReasonRequest{Reason: reason})
}

// RollBackRun cancels a run if it is unfinished, and then compensates its completed steps. The workflow
// must have an agents step or "on_failure: compensate". It returns without waiting for the rollback.
func (c *Client) RollBackRun(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return c.runAction(ctx, id, "rollback", api.RollbackRequest{Reason: reason})
}

// ForceRollBackRun is like [Client.RollBackRun], but also rolls back the agents that a newer rollout with
// the same lock has changed.
func (c *Client) ForceRollBackRun(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return c.runAction(ctx, id, "rollback", api.RollbackRequest{Reason: reason, Force: true})
}

// RunTargets returns the status of every agent that a run's agents step has selected. If step is "", it
// uses the last agents step that has selected its targets, or else the first.
func (c *Client) RunTargets(ctx context.Context, id job.ID, step string) (*api.RolloutTargets, error) {
	return fetch[api.RolloutTargets](ctx, c, get(runPath(id)+"/targets", params{"step": step}.encode()))
}

// RetryRun continues an unsuccessful run from the point where it failed. Completed steps keep their
// results and do not run again. If req.From is set, that step and the steps that follow it run
// again even if they completed.
func (c *Client) RetryRun(ctx context.Context, id job.ID, req api.RetryRunRequest) (*api.Run, error) {
	return c.runAction(ctx, id, "retry", req)
}

// SignalRun sends a named signal to a workflow run. The payload is encoded as JSON. The signal is
// delivered to the step that has waited longest for that name, even if the step is inside a loop.
// If no step is waiting yet, the signal is buffered.
func (c *Client) SignalRun(ctx context.Context, id job.ID, name string, payload any) (*api.Run, error) {
	return fetch[api.Run](ctx, c, enqueue(runPath(id)+"/signals/"+url.PathEscape(name), payload))
}

// Approve votes to approve a step that is waiting for approval. Set v.Request to the request that
// the voter reviewed, from [api.Run.Waiting]. The vote fails if that request is no longer waiting.
func (c *Client) Approve(ctx context.Context, id job.ID, step string, v api.VoteRequest) (*api.Run, error) {
	return c.runAction(ctx, id, "steps/"+url.PathEscape(step)+"/approve", v)
}

// Reject votes to reject a step that is waiting for approval.
func (c *Client) Reject(ctx context.Context, id job.ID, step string, v api.VoteRequest) (*api.Run, error) {
	return c.runAction(ctx, id, "steps/"+url.PathEscape(step)+"/reject", v)
}

// DeleteRun deletes a finished workflow run. Any child runs are deleted in the background. The
// run's jobs are not deleted.
func (c *Client) DeleteRun(ctx context.Context, id job.ID) error {
	return c.do(ctx, del(runPath(id)), nil)
}

// ExplainRun returns human-readable sentences that explain why a run has not finished and suggest
// what to do next.
func (c *Client) ExplainRun(ctx context.Context, id job.ID) ([]api.Reason, error) {
	var e api.RunExplanation
	err := c.do(ctx, get(runPath(id)+"/explain", nil), &e)
	return e.Reasons, err
}

// RunItems returns an iterator over the items of a loop step, such as a foreach step, in order. If
// states are given, it yields only the items in those states. It stops after yielding an error.
func (c *Client) RunItems(ctx context.Context, id job.ID, step string, states ...job.RunStepState) iter.Seq2[*job.RunItem, error] {
	return func(yield func(*job.RunItem, error) bool) {
		q := params{"limit": 1000, "state": stringsOf(states)}.encode()
		for {
			var page api.RunItems
			if err := c.do(ctx, get(runPath(id)+"/steps/"+url.PathEscape(step)+"/items", q), &page); err != nil {
				yield(nil, err)
				return
			}
			for _, i := range page.Items {
				if !yield(i, nil) {
					return
				}
			}
			if page.NextAfter == 0 {
				return
			}
			q.Set("after", strconv.FormatInt(page.NextAfter, 10))
		}
	}
}

// RunListOptions holds the filters and paging options for [Client.Runs]. The zero value lists all
// top-level runs.
type RunListOptions struct {
	Workflow string
	// A run is listed if it is in one of the States and has all of the Tags. Empty fields are
	// ignored.
	States []job.RunState
	Tags   []string
	// If Parent is nonzero, only the child runs of the run with this ID are listed.
	Parent job.ID
	// FinishedAfter and FinishedBefore have the same meaning as in [Filter].
	FinishedAfter, FinishedBefore time.Time
	// Limit, PageSize and Linearizable have the same meaning as in [ListOptions].
	Limit        int
	PageSize     int
	Linearizable bool
}

// Runs returns an iterator over the matching runs, newest first. It fetches pages as needed and
// stops after yielding an error.
func (c *Client) Runs(ctx context.Context, opts RunListOptions) iter.Seq2[*api.Run, error] {
	q := params{
		"workflow": opts.Workflow, "state": stringsOf(opts.States), "tag": opts.Tags, "parent": opts.Parent,
		"finished_after": opts.FinishedAfter, "finished_before": opts.FinishedBefore,
		"consistency": consistency(opts.Linearizable),
	}.encode()
	return paginate(ctx, c, get("/v1/runs", q), opts.Limit, opts.PageSize, func(l *api.RunList) ([]*api.Run, string) {
		return l.Runs, l.NextCursor
	})
}

// StartRuns starts up to 1,000 workflow runs in one request. Each run is accepted or rejected
// independently, so check each result. An error means that the request as a whole failed.
func (c *Client) StartRuns(ctx context.Context, workflow string, runs []api.RunRequest) ([]api.StartRunResult, error) {
	var r api.StartRunsResult
	err := c.do(ctx, enqueue(workflowPath(workflow)+"/runs/batch", runs), &r)
	return r.Runs, err
}
