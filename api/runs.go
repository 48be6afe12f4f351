package api

import "github.com/orrery-io/orrery/api/job"

// RunRequest is the body of a request to start a workflow run.
type RunRequest struct {
	Input   any      `json:"input,omitempty" doc:"The run's input, as declared by the workflow. Omitted fields get their declared defaults."`
	Version int      `json:"version,omitempty" doc:"The workflow version to run. The default is the latest version. You can run an older version only if the latest definition sets allow_old_versions. Otherwise the request returns 409 old_version_not_allowed." minimum:"1"`
	Tags    []string `json:"tags,omitempty" doc:"Tags for finding the run." maxItems:"32"`

	IdempotencyKey string `json:"idempotency_key,omitempty" doc:"Repeating a request with the same key and body returns the original run, for as long as that run is retained. You can also send the key in the Idempotency-Key header." maxLength:"256"`
}

// StartRunsResult is the response to a request that starts many runs.
type StartRunsResult struct {
	Runs []StartRunResult `json:"runs" doc:"One result for each requested run, in request order."`
}

// StartRunResult is the outcome of one request in a StartRunsResult.
type StartRunResult struct {
	ID       job.ID   `json:"id,omitempty" doc:"The ID of the run."`
	Existing bool     `json:"existing,omitempty" doc:"True if a run with this idempotency key already existed."`
	Problem  *Problem `json:"problem,omitempty" doc:"The error, if the run was not started."`
}

// Run is one execution of a workflow.
type Run struct {
	job.Run
	Graph   []WorkflowStep `json:"graph,omitempty" doc:"All steps of the workflow definition. Present only if the graph parameter was set."`
	Waiting []WaitingStep  `json:"waiting,omitempty" doc:"The steps that are waiting for an approval or a signal, including steps inside loops. Lists up to 20 approvals and 20 signals from the first 1,000 running iterations. Present only if the graph parameter was set."`

	Unavailable []string `json:"unavailable,omitempty" doc:"Lists which of resume, rollback, delete and retry the run's state does not allow. If a retry is allowed, it can also list retry_from:STEP for the first 100 steps. Present only with the graph."`
}

// WaitingStep is a step that is waiting for an approval or a signal.
type WaitingStep struct {
	Step      string   `json:"step" doc:"The step's ID."`
	Run       job.ID   `json:"run" doc:"The ID of the run to send the vote or signal to. For an approval inside a loop, this is the ID of the run that executes the iteration."`
	Loop      string   `json:"loop,omitempty" doc:"The ID of the innermost loop step that contains the step. Omitted if the step is not in a loop."`
	Iteration int64    `json:"iteration,omitempty" doc:"The number of the loop's iteration, starting at 1."`
	Signal    string   `json:"signal,omitempty" doc:"The name of the signal. Omitted if the step is waiting for approval."`
	Request   string   `json:"request,omitempty" doc:"The ID of this request for approval. Send it with the vote. It changes whenever the step asks again."`
	Message   string   `json:"message,omitempty" doc:"The message for the approvers."`
	Votes     int      `json:"votes,omitempty" doc:"The number of approvals received so far."`
	Until     job.Time `json:"until,omitempty,omitzero" doc:"The time at which the step stops waiting."`
}

// RunList is a page of runs, newest first.
type RunList struct {
	Runs       []*Run `json:"runs"`
	NextCursor string `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// RunItems is a page of the items of a loop step.
type RunItems struct {
	Items     []*job.RunItem `json:"items"`
	NextAfter int64          `json:"next_after,omitempty" doc:"Pass this value as the after parameter to get the next page. Absent on the last page."`
}

// RunExplanation explains why a run is unfinished, or how it finished.
type RunExplanation struct {
	State   job.RunState `json:"state" doc:"The run's current state."`
	Reasons []string     `json:"reasons" doc:"Sentences that explain why the run is unfinished and what you can do, or how it finished."`
}

// VoteRequest is the body of a request to approve or reject an approval step.
type VoteRequest struct {
	Request string `json:"request,omitempty" doc:"The ID of the request that you reviewed, from the run's waiting field. Required if the step may have asked before: after a retry, in a loop or between the batches of a rollout."`
	Reason  string `json:"reason,omitempty" doc:"The reason for the approval or rejection." maxLength:"1000"`
	Form    any    `json:"form,omitempty" doc:"The values for the step's approval form."`
}

// RetryRunRequest is the body of a request to retry a run.
type RetryRunRequest struct {
	From string `json:"from,omitempty" doc:"The ID of a step to run again even if it completed, together with all steps that follow it."`
}

// WebhookResult is the response to a webhook delivery. It identifies the run that the delivery
// started, or explains why no run was started.
type WebhookResult struct {
	Run      job.ID `json:"run,omitempty" doc:"The ID of the run. Absent if the delivery was skipped."`
	Existing bool   `json:"existing,omitempty" doc:"True if the delivery was a duplicate and the run had already been started."`
	Skipped  string `json:"skipped,omitempty" enum:"filtered,ping" doc:"The reason that no run was started: filtered if the trigger's condition is false, or ping for GitHub's test delivery."`
}

// Values of [WebhookResult.Skipped].
const (
	WebhookFiltered = "filtered"
	WebhookPing     = "ping"
)
