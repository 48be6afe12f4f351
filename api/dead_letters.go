package api

import "github.com/orrery-io/orrery/api/job"

// DeadLetters is a page of the dead-letter queue, with a summary of all matching jobs.
type DeadLetters struct {
	Total             int64             `json:"total" doc:"The number of dead letters that match the filter."`
	TotalIsLowerBound bool              `json:"total_is_lower_bound,omitempty" doc:"True if counting stopped after half a second, so the actual total is higher."`
	Groups            []DeadLetterGroup `json:"groups" doc:"The matching jobs grouped by type and error, largest group first. At most 200 groups are listed."`
	TrendSince        job.Time          `json:"trend_since" doc:"The start of the first hour in each group's trend."`
	OmittedGroupCount int               `json:"omitted_groups,omitempty" doc:"The number of smaller groups that are not listed."`
	Jobs              []*job.Job        `json:"jobs" doc:"One page of the matching jobs, newest first."`
	NextCursor        string            `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
	Scanned           int64             `json:"scanned,omitempty" doc:"The number of dead letters that were scanned because no index covers the whole filter."`
}

// DeadLetterGroup counts the dead letters that share a job type, error kind and message pattern.
type DeadLetterGroup struct {
	ErrorGroup string   `json:"error_group,omitempty" doc:"The group's identifier. Pass it as the error_group filter to select the group's jobs."`
	Type       string   `json:"type"`
	ErrorKind  string   `json:"error_kind"`
	Message    string   `json:"message,omitempty" doc:"The error message of the newest job in the group."`
	Count      int64    `json:"count"`
	Oldest     job.Time `json:"oldest" doc:"When the error was first seen: the earliest finish time of any job in the group. Jobs that have since been redriven or deleted still count."`
	Newest     job.Time `json:"newest" doc:"The latest finish time of any job in the group. Jobs that have since been redriven or deleted still count."`
	Trend      []int64  `json:"trend" doc:"The number of jobs that entered the group in each of the last 48 hours, oldest first. The first hour starts at trend_since, and the last is the current hour."`
}

// PurgeRequest selects dead letters to delete. Set either IDs or Filter.
type PurgeRequest struct {
	IDs    []job.ID  `json:"ids,omitempty" doc:"The IDs of the jobs to delete. Jobs that are not in the dead-letter queue are skipped." maxItems:"10000"`
	Filter JobFilter `json:"filter,omitzero"`
	DryRun bool      `json:"dry_run,omitempty" doc:"Count the matching jobs without changing them."`
}

// RedriveRequest selects dead letters to run again. Set either IDs or Filter.
type RedriveRequest struct {
	IDs     []job.ID  `json:"ids,omitempty" doc:"The IDs of the jobs to redrive. Jobs that are not in the dead-letter queue are skipped." maxItems:"10000"`
	Filter  JobFilter `json:"filter,omitzero"`
	Payload any       `json:"payload,omitzero" doc:"A new payload for all redriven jobs."`
	Queue   string    `json:"queue,omitempty" doc:"A new queue for all redriven jobs." maxLength:"200"`
	DryRun  bool      `json:"dry_run,omitempty" doc:"Count the matching jobs without changing them."`
}

// DeadLetterResult is the response to a purge or redrive.
type DeadLetterResult struct {
	DryRun    bool       `json:"dry_run"`
	Matched   int64      `json:"matched" doc:"The number of dead letters that matched."`
	Changed   int64      `json:"changed" doc:"The number of jobs that were redriven or purged. It is 0 in a dry run."`
	IDs       []job.ID   `json:"ids" doc:"The IDs of the first 100 matching jobs."`
	Operation *Operation `json:"operation,omitempty" doc:"The bulk operation that processes the jobs in the background. Present only if many jobs match. When it is present, the changed field is 0 and the ids field is empty."`
}
