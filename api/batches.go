package api

import "github.com/orrery-io/orrery/api/job"

// BatchDefinition is the body of POST /v1/batches. A batch tracks jobs together and submits
// callback jobs when all of them have finished.
type BatchDefinition struct {
	// Description is a human-readable description.
	Description string `json:"description,omitempty" maxLength:"1000"`
	// Tags for finding the batch.
	Tags []string `json:"tags,omitempty" maxItems:"32"`
	// Custom key-value pairs.
	Metadata map[string]string `json:"metadata,omitempty"`
	// Parent is the ID of the parent batch. The parent does not finish until this batch has finished. If the
	// parent is closed, the from_job parameter must identify a running job in the parent.
	Parent job.ID `json:"parent,omitempty"`
	// Keep the batch open so that you can add jobs later. An open batch does not finish until you call POST
	// /v1/batches/{id}/close.
	Open bool `json:"open,omitempty"`
	// Jobs holds the initial jobs. If any job is rejected, neither the batch nor its other jobs are created.
	Jobs []Submission `json:"jobs,omitempty" maxItems:"10000"`
	// OnSuccess is a callback job to submit once every job in the batch has completed. This includes jobs that
	// failed and then completed after a retry. The callback's delay and expires_in durations start when the
	// callback is submitted.
	OnSuccess *ScheduleTemplate `json:"on_success,omitzero"`
	// OnFailure is a job to submit if the batch finishes and not every job has completed.
	OnFailure *ScheduleTemplate `json:"on_failure,omitzero"`
	// OnComplete is a job to submit when the batch finishes, whatever the outcome.
	OnComplete *ScheduleTemplate `json:"on_complete,omitzero"`
}

// Batch is a batch and its progress.
type Batch struct {
	job.Batch
	// Progress is the progress of the batch.
	Progress BatchProgress `json:"progress"`
}

// BatchProgress counts the finished jobs of a batch.
type BatchProgress struct {
	// Total is the number of jobs in the batch.
	Total int64 `json:"total"`
	// Ended is the number of finished jobs, whether successful or not.
	Ended int64 `json:"ended"`
	// Percent is the percentage of jobs that have finished, or 0 if the batch has no jobs.
	Percent float64 `json:"percent"`
}

// CreatedBatch is the response to POST /v1/batches.
type CreatedBatch struct {
	Batch
	// JobIDs holds the IDs of the initial jobs, in request order.
	JobIDs []job.ID `json:"job_ids"`
}

// BatchList is a page of batches, newest first.
type BatchList struct {
	Batches []*Batch `json:"batches"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// BatchExplanation explains why a batch is unfinished, or how it finished.
type BatchExplanation struct {
	Batch job.ID         `json:"batch"`
	State job.BatchState `json:"state"`
	// Stuck is true if the batch cannot finish without intervention.
	Stuck bool `json:"stuck"`
	// Sentences that explain why the batch is unfinished, or how it finished.
	Reasons []Reason `json:"reasons"`
	// Suggested actions, one sentence each. Empty if no action is needed.
	Suggestions []job.Advice `json:"suggestions"`
	// Warnings holds the reasons that an operator caused, even if they end automatically: a paused queue, type
	// or limit, or cordons on all eligible agents.
	Warnings []string `json:"warnings,omitempty"`
}
