package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen operation.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.BulkAction with:uint8
//msgp:replace job.OperationState with:uint8

// Operation applies an action to all jobs that a filter selects. It visits the jobs in ID order, up
// to MaxJobID. It changes a job if the job matches the filter at the time of the visit.
//
// Rows are immutable.
//
//apigen:public
type Operation struct {
	// ID is the operation's ID, from the same sequence as job IDs.
	ID job.ID `json:"id" msg:"id"`
	// Namespace is the namespace of the operation's jobs. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Action is the action to apply to each job.
	Action job.BulkAction `json:"action" msg:"a"`
	// Filter is the filter that selects the jobs, in the query syntax of GET /v1/jobs.
	//
	// It lists the job states explicitly, and its timestamps are absolute.
	Filter string `json:"filter" msg:"f,omitempty"`
	// Set is the changes to apply to each job. A payload larger than 1 KiB is removed from this field when the
	// operation finishes.
	Set job.JobChange `json:"set,omitzero" msg:"c"`
	// Reason is the reason given when the operation was started.
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// Force reports whether the jobs that the operation cancels skip their cleanup.
	Force bool `json:"force,omitempty" msg:"fo,omitempty"`
	// PerSecond is the maximum number of jobs to change per second.
	//
	// If it is zero, the operation runs as fast as it can without delaying other work.
	PerSecond int `json:"per_second,omitempty" msg:"ps,omitempty"`

	// State is the operation's current state.
	State job.OperationState `json:"state" msg:"st"`
	// Rev increases each time the operation makes progress.
	Rev uint64 `json:"revision" msg:"rv"`
	// CreatedAt is the time at which the operation was started.
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// CreatedBy is the identity that started the operation.
	CreatedBy string `json:"created_by,omitempty" msg:"cb,omitempty"`
	// FinishedAt is the time at which the operation finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" msg:"fa,omitempty"`

	// MaxJobID is the highest job ID at the time the operation started. The operation ignores jobs with a
	// higher ID.
	MaxJobID job.ID `json:"max_job_id" msg:"t"`
	// Position is the ID of the last job that the operation has examined.
	Position job.ID `json:"position" msg:"p,omitempty"`
	// JobsToRevisit lists jobs that changed after the operation selected them but before it applied
	// its action. The scan has already moved past these jobs (see Position), so the operation must
	// check them again separately.
	JobsToRevisit []job.ID `json:"-" msg:"ag,omitempty"`

	// Total is the number of jobs that matched the filter when the operation started.
	Total int64 `json:"total" msg:"n,omitempty"`
	// TotalIsLowerBound is true if counting stopped early, so more jobs may have matched than the total field
	// reports.
	TotalIsLowerBound bool `json:"total_is_lower_bound,omitempty" msg:"al,omitempty"`
	// Done is the number of jobs that were changed.
	Done int64 `json:"done" msg:"d,omitempty"`
	// AwaitingTurn is the number of retried jobs that had to wait because of their schedule's overlap policy.
	AwaitingTurn int64 `json:"awaiting_turn,omitempty" msg:"awt,omitempty"`
	// Skipped is the number of jobs that were skipped because the action no longer applied to their state.
	Skipped int64 `json:"skipped" msg:"sk,omitempty"`
	// Failed is the number of jobs that could not be changed.
	Failed int64 `json:"failed" msg:"fl,omitempty"`
	// Errors holds the errors for the first jobs that could not be changed.
	Errors []job.JobError `json:"errors,omitempty" msg:"e,omitempty"`
	// Error is the error that stopped the operation.
	Error string `json:"error,omitempty" msg:"er,omitempty"`
}

// Key returns the operation's storage key, which uses its ID as the name.
func (o *Operation) Key() Key { return BulkOperationKey(o.Namespace, o.ID) }

// BulkOperationKey returns the storage key of the operation with the given ID in a namespace.
func BulkOperationKey(namespace string, id job.ID) Key { return KeyOf(namespace, id.String()) }

// MayChangeKeys reports whether a change could affect a job's uniqueness digest or limit keys.
// Those values can be computed from the payload, queue and priority.
func MayChangeKeys(c *job.JobChange) bool {
	return c.SetsPayload() || c.Queue != "" || c.Priority != nil
}

// MaxAcceptedOperationJobs is the maximum number of jobs that the state machine accepts in one
// chunk of a bulk operation. It is also the maximum length of Operation.JobsToRevisit. The leader
// has its own, lower limit for the chunks that it proposes: job.MaxOperationStepJobs.
const MaxAcceptedOperationJobs = 1000
