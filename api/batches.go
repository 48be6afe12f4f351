package api

import "github.com/orrery-io/orrery/api/job"

// BatchDefinition is the body of POST /v1/batches. A batch tracks jobs together and submits
// callback jobs when all of them have finished.
type BatchDefinition struct {
	Description string            `json:"description,omitempty" doc:"For people." maxLength:"1000"`
	Tags        []string          `json:"tags,omitempty" doc:"Words to find it by." maxItems:"32"`
	Metadata    map[string]string `json:"metadata,omitempty" doc:"Keys and values of your own."`
	Parent      job.ID            `json:"parent,omitempty" doc:"A batch that shall not end before this one. It must be open, or from must be a running job of it."`
	Open        bool              `json:"open,omitempty" doc:"More jobs will be added: the batch does not end before POST …/close."`
	Jobs        []Submission      `json:"jobs,omitempty" doc:"Its first jobs. All are recorded or, when one is refused, nothing of the batch." maxItems:"10000"`
	OnSuccess   *ScheduleTemplate `json:"on_success,omitzero" doc:"A job that is made once every job has completed, if need be after some were retried. Its delay and expires_in count from then."`
	OnFailure   *ScheduleTemplate `json:"on_failure,omitzero" doc:"A job that is made when the batch has ended, and not every job has completed."`
	OnComplete  *ScheduleTemplate `json:"on_complete,omitzero" doc:"A job that is made when the batch has ended, however."`
}

// Batch is a batch and its progress.
type Batch struct {
	job.Batch
	Progress BatchProgress `json:"progress" doc:"How far it is."`
}

// BatchProgress counts the finished jobs of a batch.
type BatchProgress struct {
	Total   int64   `json:"total" doc:"How many jobs it has."`
	Ended   int64   `json:"ended" doc:"How many of them have ended, well or badly."`
	Percent float64 `json:"percent" doc:"The same of a hundred; 0 without jobs."`
}

// CreatedBatch is the response to POST /v1/batches.
type CreatedBatch struct {
	Batch
	JobIDs []job.ID `json:"job_ids" doc:"Its first jobs, in the order of the request."`
}

// BatchList is a page of batches, newest first.
type BatchList struct {
	Batches    []*Batch `json:"batches"`
	NextCursor string   `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// BatchExplanation explains why a batch is unfinished, or how it finished.
type BatchExplanation struct {
	Batch   job.ID         `json:"batch"`
	State   job.BatchState `json:"state"`
	Stuck   bool           `json:"stuck" doc:"The batch will not end until somebody acts."`
	Reasons []string       `json:"reasons" doc:"Why the batch has not ended, or how it has, a sentence each."`
	Next    []string       `json:"next" doc:"What can be done, a sentence each; empty when there is nothing to do."`
}
