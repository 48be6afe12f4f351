package api

import "github.com/orrery-io/orrery/api/job"

// OperationRequest is the body of POST /v1/operations.
type OperationRequest struct {
	// Action is the action to apply to each job. The cancel action also asks running jobs to stop. The retry
	// action applies to dead letters unless the filter specifies other states. The delete action
	// applies to finished jobs, and the set action edits waiting jobs.
	Action job.BulkAction `json:"action"`
	// Filter is the filter that selects the jobs. {} selects all jobs.
	Filter JobFilter `json:"filter"`
	// Set is the job fields to change when the action is set or retry. The retry action can change only
	// the payload and queue of dead letters.
	Set JobPatch `json:"set,omitzero"`
	// Reason is the reason for the operation. It is stored with the jobs that the operation cancels.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Force makes the cancel action skip the cleanup that handlers have asked for.
	Force bool `json:"force,omitempty"`
	// PerSecond is the maximum number of jobs to change per second. By default, the operation runs as fast as
	// it can without delaying other work.
	PerSecond int `json:"per_second,omitempty" minimum:"1" maximum:"1000000"`
}

// Operation is a bulk operation and its progress.
type Operation struct {
	job.Operation
	// Progress is the progress as a percentage, from 0 to 100.
	Progress float64 `json:"progress"`
}

// OperationList lists bulk operations, newest first.
type OperationList struct {
	Operations []Operation `json:"operations"`
}

// OperationPreview is the result of a dry run of a bulk operation.
type OperationPreview struct {
	// Action is the action that would be applied to each job.
	Action job.BulkAction `json:"action"`
	// Filter is the filter as it would be stored, with explicit states and absolute timestamps.
	Filter string `json:"filter"`
	// Matched is the number of jobs that currently match.
	Matched int64 `json:"matched"`
	// Owned is the number of jobs that a retry leaves out of matched, because they can be retried
	// only through their run or root job.
	Owned int64 `json:"owned,omitempty"`
	// CancelledSagas is the number of jobs that a retry leaves out of matched, because they were cancelled
	// during a saga that is still undecided.
	CancelledSagas int64 `json:"cancelled_sagas,omitempty"`
	// UndecidedSagas is the number of matched jobs whose undecided sagas the retry would continue. Their steps with an
	// unknown outcome run again.
	UndecidedSagas int64 `json:"undecided_sagas,omitempty"`
	// NeedStep holds the IDs of the first 100 dead letters that a retry leaves out of matched, because they can be
	// retried only from a step.
	NeedStep []job.ID `json:"need_step,omitempty"`
	// MatchedIsLowerBound is true if counting stopped after 2 seconds, so more jobs match than reported.
	MatchedIsLowerBound bool `json:"matched_is_lower_bound"`
}

// JobFilter selects jobs with the query parameters of GET /v1/jobs. It is either a map from
// parameter names to values or a query string such as "type=a&queue=b".
type JobFilter any
