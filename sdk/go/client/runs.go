package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// RunOptions holds the options for [RunsService.Start]. The zero value runs the latest version of the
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

// Start starts a workflow run and returns without waiting for the run to finish. input is
// encoded as JSON. If input is nil, the workflow's default inputs are used. When Start returns
// without an error, the run is durable.
func (s *RunsService) Start(ctx context.Context, workflow string, input any, opts RunOptions) (*api.Run, error) {
	body := api.RunRequest{Input: input, Version: opts.Version, Tags: opts.Tags}
	r := enqueue(workflowPath(workflow)+"/runs", body)
	if opts.IdempotencyKey != "" {
		r.header = http.Header{"Idempotency-Key": {opts.IdempotencyKey}}
	}
	return fetch[api.Run](ctx, s.client, r)
}

// Plan performs a dry run of a workflow. It reports which steps would run for the given input,
// assuming that every step succeeds. If version is 0, Plan uses the workflow's latest version.
func (s *RunsService) Plan(ctx context.Context, workflow string, input any, version int) ([]api.PlannedStep, error) {
	body := api.RunRequest{Input: input, Version: version}
	var plan api.WorkflowPlan
	err := s.client.do(ctx, post(workflowPath(workflow)+"/plan", body), &plan)
	return plan.Steps, err
}

// Get returns the run with the given ID, including its steps, the graph of its workflow and the
// approvals and signals that it is waiting for.
func (s *RunsService) Get(ctx context.Context, id job.ID) (*api.Run, error) {
	return fetch[api.Run](ctx, s.client, get(runPath(id), url.Values{"graph": {"true"}}))
}

// Wait blocks until a workflow run finishes, and then returns the run. The error is nil even if
// the run was unsuccessful, so check the run's State. Wait retries requests and reports errors
// in the same way as [Client.Wait].
func (s *RunsService) Wait(ctx context.Context, id job.ID) (*api.Run, error) {
	poll := func(wait time.Duration) (*api.Run, error) {
		return fetch[api.Run](ctx, s.client, longPoll(runPath(id), wait))
	}
	return pollUntilFinished(ctx, poll, func(r *api.Run) bool { return r.State.Ended() })
}

// act sends a command to a run and returns the updated run.
func (s *RunsService) act(ctx context.Context, id job.ID, action string, body any) (*api.Run, error) {
	return fetch[api.Run](ctx, s.client, post(runPath(id)+"/"+action, body))
}

// Pause prevents a run from starting new steps until it is resumed. Running steps are not
// affected.
func (s *RunsService) Pause(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return s.act(ctx, id, "pause", api.ReasonRequest{Reason: reason})
}

// Resume resumes a paused run.
func (s *RunsService) Resume(ctx context.Context, id job.ID) (*api.Run, error) {
	return s.act(ctx, id, "resume", nil)
}

// Cancel asks the active steps of a run to stop. The run then finishes as cancelled.
func (s *RunsService) Cancel(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return s.act(ctx, id, "cancel", api.ReasonRequest{Reason: reason})
}

// Terminate ends a top-level run and its child runs, and cancels their jobs. Unlike
// [RunsService.Cancel], it skips the remaining compensations and finally steps. The run ends as
// cancelled and cannot be retried.
func (s *RunsService) Terminate(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return s.act(ctx, id, "terminate", api.ReasonRequest{Reason: reason})
}

// RollBack cancels a run if it is unfinished, and then compensates its completed steps. The workflow
// must have an agents step or "on_failure: compensate". It returns without waiting for the rollback.
func (s *RunsService) RollBack(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return s.act(ctx, id, "rollback", api.RollbackRequest{Reason: reason})
}

// ForceRollBack is like [RunsService.RollBack], but also rolls back the agents that a newer rollout with
// the same lock has changed.
func (s *RunsService) ForceRollBack(ctx context.Context, id job.ID, reason string) (*api.Run, error) {
	return s.act(ctx, id, "rollback", api.RollbackRequest{Reason: reason, Force: true})
}

// Targets returns the status of every agent that a run's agents step has selected. If step is "", it
// uses the last agents step that has selected its targets, or else the first.
func (s *RunsService) Targets(ctx context.Context, id job.ID, step string) (*api.RolloutTargets, error) {
	return fetch[api.RolloutTargets](ctx, s.client, get(runPath(id)+"/targets", params{"step": step}.encode()))
}

// Retry continues an unsuccessful run from the point where it failed. Completed steps keep their
// results and do not run again. If req.From is set, that step and the steps that follow it run
// again even if they completed.
func (s *RunsService) Retry(ctx context.Context, id job.ID, req api.RetryRunRequest) (*api.Run, error) {
	return s.act(ctx, id, "retry", req)
}

// Signal sends a named signal to a workflow run. The payload is encoded as JSON. The signal is
// delivered to the step that has waited longest for that name, even if the step is inside a loop.
// If no step is waiting yet, the signal is buffered.
func (s *RunsService) Signal(ctx context.Context, id job.ID, name string, payload any) (*api.Run, error) {
	return s.SignalRequest(ctx, id, name, "", payload)
}

// SignalRequest is like Signal, but delivers the signal only to the wait with the given request ID, from
// [api.Run.Waiting]. It fails if that wait has ended. An empty request ID selects no particular wait.
func (s *RunsService) SignalRequest(ctx context.Context, id job.ID, name, request string, payload any) (*api.Run, error) {
	return fetch[api.Run](ctx, s.client, enqueue(runPath(id)+"/signals/"+url.PathEscape(name), payload).with(params{"request": request}))
}

// Approve votes to approve a step that is waiting for approval. Set v.Request to the request that
// the voter reviewed, from [api.Run.Waiting]. The vote fails if that request is no longer waiting.
func (s *RunsService) Approve(ctx context.Context, id job.ID, step string, v api.VoteRequest) (*api.Run, error) {
	return s.act(ctx, id, "steps/"+url.PathEscape(step)+"/approve", v)
}

// Reject votes to reject a step that is waiting for approval.
func (s *RunsService) Reject(ctx context.Context, id job.ID, step string, v api.VoteRequest) (*api.Run, error) {
	return s.act(ctx, id, "steps/"+url.PathEscape(step)+"/reject", v)
}

// Delete deletes a finished workflow run. Any child runs are deleted in the background. The
// run's jobs are not deleted.
func (s *RunsService) Delete(ctx context.Context, id job.ID) error {
	return s.client.do(ctx, del(runPath(id)), nil)
}

// Explain returns human-readable sentences that explain why a run has not finished and suggest
// what to do next.
func (s *RunsService) Explain(ctx context.Context, id job.ID) ([]api.Reason, error) {
	var explanation api.RunExplanation
	err := s.client.do(ctx, get(runPath(id)+"/explain", nil), &explanation)
	return explanation.Reasons, err
}

// Items returns an iterator over the items of a loop step, such as a foreach step, in order. If
// states are given, it yields only the items in those states. It stops after yielding an error.
func (s *RunsService) Items(ctx context.Context, id job.ID, step string, states ...job.RunStepState) iter.Seq2[*job.RunItem, error] {
	r := get(runPath(id)+"/steps/"+url.PathEscape(step)+"/items", params{"state": stringsOf(states)}.encode())
	return paginate(ctx, s.client, r, noLimit, maxPageSize, func(p *api.RunItems) ([]*job.RunItem, string) {
		return p.Items, p.NextCursor
	})
}

// RunListOptions holds the filters and paging options for [RunsService.List]. The zero value lists all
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

// List returns an iterator over the matching runs, newest first. It fetches pages as needed and
// stops after yielding an error.
func (s *RunsService) List(ctx context.Context, opts RunListOptions) iter.Seq2[*api.Run, error] {
	q := params{
		"workflow":        opts.Workflow,
		"state":           stringsOf(opts.States),
		"tag":             opts.Tags,
		"parent":          opts.Parent,
		"finished_after":  opts.FinishedAfter,
		"finished_before": opts.FinishedBefore,
		"consistency":     consistency(opts.Linearizable),
	}.encode()
	return paginate(ctx, s.client, get("/v1/runs", q), opts.Limit, opts.PageSize, func(l *api.RunList) ([]*api.Run, string) {
		return l.Runs, l.NextCursor
	})
}

// StartMany starts up to 1,000 workflow runs in one request, and returns their results in the same order.
//
// If only some runs are rejected, the others start, and StartMany returns the results together with
// a [*ItemsRejectedError].
func (s *RunsService) StartMany(ctx context.Context, workflow string, runs []api.RunRequest) ([]api.StartRunResult, error) {
	var result api.StartRunsResult
	if err := s.client.do(ctx, enqueue(workflowPath(workflow)+"/runs/batch", runs), &result); err != nil {
		return nil, err
	}
	return result.Runs, checkAccepted(result.Runs, func(run api.StartRunResult) *api.Problem { return run.Problem })
}
