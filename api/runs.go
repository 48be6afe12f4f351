package api

import "github.com/orrery-io/orrery/api/job"

// RunRequest is the body of a request to start a workflow run.
type RunRequest struct {
	Input   any      `json:"input,omitempty" doc:"What the definition declares; its defaults are filled in."`
	Version int      `json:"version,omitempty" doc:"An older definition than the newest." minimum:"1"`
	Tags    []string `json:"tags,omitempty" doc:"Words to find it by." maxItems:"32"`

	IdempotencyKey string `json:"idempotency_key,omitempty" doc:"The same key with the same body returns the first run for as long as that is kept. May be sent as the header Idempotency-Key." maxLength:"256"`
}

// StartRunsResult is the response to a request that starts many runs.
type StartRunsResult struct {
	Runs []StartRunResult `json:"runs" doc:"In the order of the request."`
}

// StartRunResult is the outcome of one request in a StartRunsResult.
type StartRunResult struct {
	ID       job.ID   `json:"id,omitempty" doc:"The run that was recorded."`
	Existing bool     `json:"existing,omitempty" doc:"It was there before: the idempotency key stands for it."`
	Problem  *Problem `json:"problem,omitempty" doc:"Why there is none."`
}

// Run is one execution of a workflow.
type Run struct {
	job.Run
	Graph []WorkflowStep `json:"graph,omitempty" doc:"All steps of the definition, when graph asks for them."`
}

// RunList is a page of runs, newest first.
type RunList struct {
	Runs       []*Run `json:"runs"`
	NextCursor string `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// RunItems is a page of the items of a loop step.
type RunItems struct {
	Items []*job.RunItem `json:"items"`
	Next  int64          `json:"next,omitempty" doc:"Where the next page begins: give it as after. Absent on the last one."`
}

// RunExplanation explains why a run is unfinished, or how it finished.
type RunExplanation struct {
	State   job.RunState `json:"state" doc:"Where the run stands."`
	Reasons []string     `json:"reasons" doc:"In sentences, with what to do next; of a run that has ended, how it did."`
}

// VoteRequest is the body of a request to approve or reject an approval step.
type VoteRequest struct {
	Reason string `json:"reason,omitempty" doc:"Why." maxLength:"1000"`
	Form   any    `json:"form,omitempty" doc:"What the step asks for."`
}

// RetryRunRequest is the body of a request to retry a run.
type RetryRunRequest struct {
	Input any `json:"input,omitempty" doc:"Another input. What has completed keeps its result. The input cannot change after an approval step has completed."`
}

// WebhookResult identifies the run that a webhook delivery started.
type WebhookResult struct {
	Run      job.ID `json:"run" doc:"The run."`
	Existing bool   `json:"existing,omitempty" doc:"It had begun already: the delivery was repeated."`
}
