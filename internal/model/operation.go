package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../../internal/msgpgen operation.go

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
	// ID comes from the same sequence as job IDs.
	ID        job.ID         `json:"id" msg:"id"`
	Namespace string         `json:"namespace,omitempty" msg:"ns,omitempty"`
	Action    job.BulkAction `json:"action" msg:"a"`
	// Filter selects the jobs, in the query string syntax of GET /v1/jobs. It lists the job states
	// explicitly, and its timestamps are absolute.
	Filter string `json:"filter" msg:"f,omitempty"`
	// Set holds the changes that BulkSet and BulkRedrive apply.
	Set job.JobChange `json:"set,omitzero" msg:"c"`
	// Reason is stored with the jobs that the operation cancels.
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// PerSecond is the maximum number of jobs changed per second. If it is zero, the operation runs
	// as fast as it can without delaying other work.
	PerSecond int `json:"per_second,omitempty" msg:"ps,omitempty"`

	State job.OperationState `json:"state" msg:"st"`
	// Rev is incremented each time the operation processes a chunk of jobs.
	Rev       uint64   `json:"revision" msg:"rv"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// CreatedBy is the name of the token that started the operation, or "" if there was none.
	CreatedBy  string   `json:"created_by,omitempty" msg:"cb,omitempty"`
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" msg:"fa,omitempty"`

	// MaxJobID is the highest job ID at the time the operation started.
	MaxJobID job.ID `json:"max_job_id" msg:"t"`
	// Position is the job ID up to which the operation has scanned.
	Position job.ID `json:"position" msg:"p,omitempty"`
	// JobsToRevisit lists jobs that changed after the operation selected them but before it applied
	// its action. The scan has already moved past these jobs (see Position), so the operation must
	// check them again separately.
	JobsToRevisit []job.ID `json:"-" msg:"ag,omitempty"`

	// Total is the number of jobs that matched when the operation started. TotalIsLowerBound is set
	// if the count was cut short by a time limit.
	Total             int64 `json:"total" msg:"n,omitempty"`
	TotalIsLowerBound bool  `json:"total_is_lower_bound,omitempty" msg:"al,omitempty"`
	// Done counts the jobs that were changed. Skipped counts the jobs whose state had changed so
	// that the action no longer applied. Failed counts the jobs that could not be changed. Errors
	// lists the errors for the earliest of the failed jobs.
	Done    int64          `json:"done" msg:"d,omitempty"`
	Skipped int64          `json:"skipped" msg:"sk,omitempty"`
	Failed  int64          `json:"failed" msg:"fl,omitempty"`
	Errors  []job.JobError `json:"errors,omitempty" msg:"e,omitempty"`
	// Error is the reason why the operation failed.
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
