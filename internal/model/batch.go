package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen batch.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.BatchState with:uint8

// BatchSpec is the validated definition of a batch with its defaults filled in.
//
//apigen:public
type BatchSpec struct {
	// Description is a human-readable description.
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Tags that you can filter batches by.
	Tags []string `json:"tags,omitempty" msg:"tg,omitempty"`
	// Key-value pairs for your own use.
	Metadata job.Labels `json:"metadata,omitempty" msg:"md,omitempty"`
	// Parent is the parent batch, which does not finish until this batch has finished.
	Parent job.ID `json:"parent,omitempty" msg:"p,omitempty"`
	// OnSuccess is the job to create when every job in the batch has completed.
	//
	// Each callback is submitted at most once. If failed jobs are retried, that can happen after the batch has
	// finished.
	OnSuccess *Template `json:"on_success,omitempty" msg:"os,omitempty"`
	// OnFailure is the job to create if the batch finishes and not every job has completed.
	OnFailure *Template `json:"on_failure,omitempty" msg:"of,omitempty"`
	// OnComplete is the job to create when the batch finishes, regardless of the outcome.
	OnComplete *Template `json:"on_complete,omitempty" msg:"oc,omitempty"`
}

// Batch is a group of jobs that are counted together. When the jobs have finished, the batch
// submits its callback jobs.
//
// Rows are immutable: the state machine creates a new version for each change.
//
//apigen:public
type Batch struct {
	// ID is the batch's ID, which is lower than the IDs of its jobs.
	ID job.ID `json:"id" msg:"id"`
	// Namespace is the namespace of the batch and its jobs. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	BatchSpec `msg:"s"`

	// State is the batch's state. An open batch accepts jobs and cannot finish. A running batch finishes when
	// its last job does. A cancelling batch is stopping its jobs. The terminal states are succeeded, failed
	// and cancelled. A failed batch changes to succeeded if its unsuccessful jobs are retried and complete.
	State job.BatchState `json:"state" msg:"st"`
	// Jobs is the number of jobs in each state. States with no jobs are omitted. Finished jobs are still
	// counted after they are deleted.
	Jobs job.StateCounts `json:"jobs" msg:"j"`
	// Batches is the number of nested batches, by outcome.
	Batches NestedCounts `json:"batches,omitzero" msg:"b,omitempty"`
	// Callbacks is the callback jobs that were created when the batch finished.
	Callbacks job.Callbacks `json:"callbacks,omitzero" msg:"c,omitempty"`

	// CreatedAt is when the batch was created.
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// CreatedBy is the identity that created the batch.
	CreatedBy string `json:"created_by,omitempty" msg:"cb,omitempty"`
	// ClosedAt is when the batch was closed. A closed batch accepts new jobs only from running jobs that
	// belong to it.
	ClosedAt job.Time `json:"closed_at,omitempty,omitzero" msg:"cl,omitempty"`
	// FinishedAt is when the batch first finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" msg:"e,omitempty"`
	// CancelReason is the reason given for the cancellation.
	CancelReason string `json:"cancel_reason,omitempty" msg:"cx,omitempty"`
	// Depth is the nesting depth, starting at 1.
	Depth int `json:"-" msg:"dp"`
}

// NestedCounts counts a batch's nested batches by state.
//
//apigen:public
type NestedCounts struct {
	// Unfinished is the number of nested batches that have not finished.
	//
	// Cancelled batches count as failed.
	Unfinished int64 `json:"unfinished,omitempty" msg:"u,omitempty"`
	// Succeeded is the number of nested batches that succeeded.
	Succeeded int64 `json:"succeeded,omitempty" msg:"s,omitempty"`
	// Failed is the number of nested batches that failed or were cancelled.
	Failed int64 `json:"failed,omitempty" msg:"f,omitempty"`
}

// Unfinished returns the number of the batch's unfinished jobs and nested batches.
//
//apigen:public
func (b *Batch) Unfinished() int64 { return b.Jobs.Unfinished() + b.Batches.Unfinished }

// NoFailures reports whether all jobs and nested batches that have finished were successful.
func (b *Batch) NoFailures() bool {
	return b.Batches.Failed+b.Jobs[job.Failed]+b.Jobs[job.TimedOut]+b.Jobs[job.Cancelled]+b.Jobs[job.Expired] == 0
}
