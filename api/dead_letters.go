package api

import "github.com/orrery-io/orrery/api/job"

// DeadLetters is a page of the dead-letter queue, with a summary of all matching jobs.
type DeadLetters struct {
	// Total is the number of dead letters that match the filter.
	Total int64 `json:"total"`
	// TotalIsLowerBound is true if counting stopped after half a second, so the actual total is higher.
	TotalIsLowerBound bool `json:"total_is_lower_bound,omitempty"`
	// Owned is how many of the total can be retried only through their run or root job.
	Owned int64 `json:"owned,omitempty"`
	// Groups holds the matching jobs grouped by type and error, largest group first. At most 200 groups are
	// listed.
	Groups []DeadLetterGroup `json:"groups"`
	// IncidentEndedAt is set if finished_after is the start of an incident that has ended. Pass it as
	// finished_before to leave out later failures.
	IncidentEndedAt job.Time `json:"incident_ended_at,omitempty,omitzero"`
	// TrendSince is the start of the first hour in each group's trend.
	TrendSince job.Time `json:"trend_since"`
	// OmittedGroupCount is the number of smaller groups that are not listed.
	OmittedGroupCount int `json:"omitted_groups,omitempty"`
	// Jobs holds one page of the matching jobs, newest first.
	Jobs []*job.Job `json:"jobs"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
	// Scanned is the number of dead letters that were scanned because no index covers the whole filter.
	Scanned int64 `json:"scanned,omitempty"`
}

// DeadLetterGroup counts the dead letters that share a job type, title, error kind and message pattern.
type DeadLetterGroup struct {
	// ErrorGroup is the group's identifier. Pass it as the error_group filter to select the group's jobs.
	ErrorGroup string `json:"error_group,omitempty"`
	Type       string `json:"type"`
	// Title is the schedule or the "workflow/step" of jobs with a generic type such as exec, and otherwise the type.
	Title     string `json:"title"`
	ErrorKind string `json:"error_kind"`
	// Message is the error message of the newest job in the group.
	Message string `json:"message,omitempty"`
	// Summary is the message with its exception class, if it has one. Only the 50 largest groups have it.
	Summary string `json:"summary,omitempty"`
	Count   int64  `json:"count"`
	// Owned is how many of the jobs can be retried only through their run or root job.
	Owned int64 `json:"owned,omitempty"`
	// Oldest is when the error was first seen: the earliest finish time of any job in the group. Jobs that
	// have since been retried or deleted still count.
	Oldest job.Time `json:"oldest"`
	// Newest is the latest finish time of any job in the group. Jobs that have since been retried or deleted
	// still count.
	Newest job.Time `json:"newest"`
	// Trend holds the number of jobs that entered the group in each of the last 48 hours, oldest first. The
	// first hour starts at trend_since, and the last is the current hour.
	Trend []int64 `json:"trend"`
}

// PurgeRequest selects dead letters to delete. Set either IDs or Filter.
type PurgeRequest struct {
	// IDs holds the IDs of the jobs to delete. Jobs that are not in the dead-letter queue are skipped.
	IDs    []job.ID  `json:"ids,omitempty" maxItems:"10000"`
	Filter JobFilter `json:"filter,omitzero"`
	// Count the matching jobs without changing them.
	DryRun bool `json:"dry_run,omitempty"`
}

// DeadLetterRetryRequest selects dead letters to run again. Set either IDs or Filter.
type DeadLetterRetryRequest struct {
	// IDs holds the IDs of the jobs to retry. Jobs that are not in the dead-letter queue are skipped.
	IDs    []job.ID  `json:"ids,omitempty" maxItems:"10000"`
	Filter JobFilter `json:"filter,omitzero"`
	// Payload is a new payload for all retried jobs.
	Payload any `json:"payload,omitzero"`
	// Queue is a new queue for all retried jobs.
	Queue string `json:"queue,omitempty" maxLength:"200"`
	// Count the matching jobs without changing them.
	DryRun bool `json:"dry_run,omitempty"`
}

// DeadLetterResult is the response to a purge or retry.
type DeadLetterResult struct {
	DryRun bool `json:"dry_run"`
	// Matched is the number of dead letters that matched.
	Matched int64 `json:"matched"`
	// Owned is the number of jobs that the dry run of a retry left out of matched, because they can be
	// retried only through their run or root job.
	Owned int64 `json:"owned,omitempty"`
	// CancelledSagas is the number of jobs that the dry run of a retry left out of matched, because they were cancelled
	// during a saga that is still undecided.
	CancelledSagas int64 `json:"cancelled_sagas,omitempty"`
	// UndecidedSagas is the number of matched jobs whose undecided sagas the retry would continue. Their steps with an
	// unknown outcome run again. Present only in a dry run.
	UndecidedSagas int64 `json:"undecided_sagas,omitempty"`
	// Changed is the number of jobs that were retried or purged. It is 0 in a dry run.
	Changed int64 `json:"changed"`
	// AwaitingTurn is the number of retried jobs that are waiting because of their schedule's overlap policy.
	// Each schedule runs them one at a time.
	AwaitingTurn int64 `json:"awaiting_turn,omitempty"`
	// NeedStep holds the IDs of the first 100 jobs that a retry skips because they can be retried only from a
	// step. A dry run leaves them out of matched. GET /v1/jobs/{id}/explain names the step.
	NeedStep []job.ID `json:"need_step,omitempty"`
	// DependencyDeleted holds the IDs of the first 100 jobs that a retry leaves out of matched, because a dependency
	// that they need was deleted. POST /v1/jobs/{id}/retry runs such a job without it.
	DependencyDeleted []job.ID `json:"dependency_deleted,omitempty"`
	// IDs holds the IDs of the first 100 matching jobs.
	IDs []job.ID `json:"ids"`
	// Operation is the bulk operation that processes the jobs in the background. Present only if many jobs
	// match. When it is present, the changed field is 0 and the ids field is empty.
	Operation *Operation `json:"operation,omitempty"`
}
