package api

import "github.com/orrery-io/orrery/api/job"

// OperationRequest is the body of POST /v1/operations.
type OperationRequest struct {
	Action    job.BulkAction `json:"action" doc:"What is done to each job. cancel also asks running ones to stop; retry and redrive are for dead letters unless the filter names other states; delete is for jobs that have ended; set changes those that wait."`
	Filter    JobFilter      `json:"filter" doc:"Which jobs; {} is all of them."`
	Set       JobPatch       `json:"set,omitzero" doc:"What set changes. For redrive, payload and queue."`
	Reason    string         `json:"reason,omitempty" doc:"Why; it is kept with jobs that are cancelled." maxLength:"500"`
	PerSecond int            `json:"per_second,omitempty" doc:"How many jobs are changed in a second at most; by default as many as leave others their latency." minimum:"1" maximum:"1000000"`
	DryRun    bool           `json:"dry_run,omitempty" doc:"Only count."`
}

// Operation is a bulk operation and its progress.
type Operation struct {
	job.Operation
	Progress float64 `json:"progress" doc:"How far it is, 0 to 100."`
}

// OperationList lists bulk operations, newest first.
type OperationList struct {
	Operations []Operation `json:"operations"`
}

// OperationPreview is the result of a dry run of a bulk operation.
type OperationPreview struct {
	DryRun              bool           `json:"dry_run" doc:"Always true: nothing was done."`
	Action              job.BulkAction `json:"action" doc:"What would be done to each job."`
	Filter              string         `json:"filter" doc:"The filter as it would be kept: with states, and with times that are moments."`
	Matched             int64          `json:"matched" doc:"How many jobs fit now."`
	MatchedIsLowerBound bool           `json:"at_least" doc:"There are more: they could not all be counted within 2 seconds."`
}

// JobFilter selects jobs with the query parameters of GET /v1/jobs. It is either a map from
// parameter names to values or a query string such as "type=a&queue=b".
type JobFilter any
