package api

import "github.com/orrery-io/orrery/api/job"

// BatchDefinition is the body of POST /v1/batches. A batch tracks jobs together and submits
// callback jobs when all of them have finished.
type BatchDefinition struct {
	Description string            `json:"description,omitempty" doc:"A human-readable description." maxLength:"1000"`
	Tags        []string          `json:"tags,omitempty" doc:"Tags for finding the batch." maxItems:"32"`
	Metadata    map[string]string `json:"metadata,omitempty" doc:"Custom key-value pairs."`
	Parent      job.ID            `json:"parent,omitempty" doc:"The ID of the parent batch. The parent does not finish until this batch has finished. If the parent is closed, the from_job parameter must identify a running job in the parent."`
	Open        bool              `json:"open,omitempty" doc:"Keep the batch open so that you can add jobs later. An open batch does not finish until you call POST /v1/batches/{id}/close."`
	Jobs        []Submission      `json:"jobs,omitempty" doc:"The initial jobs. If any job is rejected, neither the batch nor its other jobs are created." maxItems:"10000"`
	OnSuccess   *ScheduleTemplate `json:"on_success,omitzero" doc:"A callback job to submit once every job in the batch has completed. This includes jobs that failed and then completed after a retry. The callback's delay and expires_in durations start when the callback is submitted."`
	OnFailure   *ScheduleTemplate `json:"on_failure,omitzero" doc:"A job to submit if the batch finishes and not every job has completed."`
	OnComplete  *ScheduleTemplate `json:"on_complete,omitzero" doc:"A job to submit when the batch finishes, whatever the outcome."`
}

// Batch is a batch and its progress.
type Batch struct {
	job.Batch
	Progress BatchProgress `json:"progress" doc:"The progress of the batch."`
}

// BatchProgress counts the finished jobs of a batch.
type BatchProgress struct {
	Total   int64   `json:"total" doc:"The number of jobs in the batch."`
	Ended   int64   `json:"ended" doc:"The number of finished jobs, whether successful or not."`
	Percent float64 `json:"percent" doc:"The percentage of jobs that have finished, or 0 if the batch has no jobs."`
}

// CreatedBatch is the response to POST /v1/batches.
type CreatedBatch struct {
	Batch
	JobIDs []job.ID `json:"job_ids" doc:"The IDs of the initial jobs, in request order."`
}

// BatchList is a page of batches, newest first.
type BatchList struct {
	Batches    []*Batch `json:"batches"`
	NextCursor string   `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// BatchExplanation explains why a batch is unfinished, or how it finished.
type BatchExplanation struct {
	Batch       job.ID         `json:"batch"`
	State       job.BatchState `json:"state"`
	Stuck       bool           `json:"stuck" doc:"True if the batch cannot finish without intervention."`
	Reasons     []string       `json:"reasons" doc:"Sentences that explain why the batch is unfinished, or how it finished."`
	Suggestions []string       `json:"suggestions" doc:"Suggested actions, one sentence each. Empty if no action is needed."`
	Warnings    []string       `json:"warnings,omitempty" doc:"The reasons that an operator caused, even if they end automatically: a paused queue, type or limit, or cordons on all eligible agents."`
}
