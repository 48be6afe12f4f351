package api

import "github.com/orrery-io/orrery/api/job"

// DeadLetters is a page of the dead-letter queue, with a summary of all matching jobs.
type DeadLetters struct {
	Total             int64             `json:"total" doc:"How many dead letters the filter selects."`
	TotalIsLowerBound bool              `json:"at_least,omitempty" doc:"There are more: they could not all be counted within half a second."`
	Groups            []DeadLetterGroup `json:"groups" doc:"All of them by type and error, the largest group first; 200 at most."`
	OmittedGroupCount int               `json:"more_groups,omitempty" doc:"How many smaller groups are left out."`
	Jobs              []*job.Job        `json:"jobs" doc:"One page of them, newest first."`
	NextCursor        string            `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
	Scanned           int64             `json:"scanned,omitempty" doc:"How many dead letters were looked at one by one, because no index answers for all of the filter."`
}

// DeadLetterGroup counts the dead letters of one type that have the same error kind and message
// pattern.
type DeadLetterGroup struct {
	ErrorGroup string   `json:"error_group,omitempty" doc:"Names the group: error_group=… selects its jobs."`
	Type       string   `json:"type"`
	ErrorKind  string   `json:"error_kind"`
	Message    string   `json:"message,omitempty" doc:"The error of the newest."`
	Count      int64    `json:"count"`
	Oldest     job.Time `json:"oldest" doc:"When the first of them ended, those included that were redriven or removed since."`
	Newest     job.Time `json:"newest" doc:"When the last of them ended, likewise."`
}

// PurgeRequest selects dead letters to delete. Set either IDs or Filter.
type PurgeRequest struct {
	IDs    []job.ID  `json:"ids,omitempty" doc:"Which ones; those that are no dead letters are passed over." maxItems:"10000"`
	Filter JobFilter `json:"filter,omitzero"`
	DryRun bool      `json:"dry_run,omitempty" doc:"Only count."`
}

// RedriveRequest selects dead letters to run again. Set either IDs or Filter.
type RedriveRequest struct {
	IDs     []job.ID  `json:"ids,omitempty" doc:"Which ones; those that are no dead letters are passed over." maxItems:"10000"`
	Filter  JobFilter `json:"filter,omitzero"`
	Payload any       `json:"payload,omitzero" doc:"Replaces the payload of all of them."`
	Queue   string    `json:"queue,omitempty" doc:"Replaces the queue of all of them." maxLength:"200"`
	DryRun  bool      `json:"dry_run,omitempty" doc:"Only count."`
}

// DeadLetterResult is the response to a purge or redrive.
type DeadLetterResult struct {
	DryRun    bool       `json:"dry_run"`
	Matched   int64      `json:"matched" doc:"How many dead letters were selected."`
	Changed   int64      `json:"changed" doc:"How many of them were redriven or purged: 0 in a dry run."`
	IDs       []job.ID   `json:"ids" doc:"The first 100 that were selected."`
	Operation *Operation `json:"operation,omitempty" doc:"The operation that does it in the background, because there are many; then changed is 0, and ids is empty."`
}
