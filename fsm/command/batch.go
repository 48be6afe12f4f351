package command

//go:generate go run ../../internal/cmd/msgpgen batch.go

//msgp:limit arrays:100000 maps:100000 marshal:true

//msgp:replace job.ID with:int64

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// CreateBatch creates a batch and its initial jobs. If any job is rejected, nothing is stored.
type CreateBatch struct {
	Spec model.BatchSpec `msg:"s"`
	// KeepOpen allows jobs to be added until CloseBatch is applied. The batch cannot finish before
	// then.
	KeepOpen bool `msg:"o,omitempty"`
	// Jobs are added to the new batch, regardless of the Batch field in their specs.
	Jobs []Submit `msg:"j,omitempty"`
	// CallerAttempt identifies the running job that is creating the batch. Such a job may add a
	// child batch even if the parent batch is closed; see Submit.CallerAttempt.
	CallerAttempt *AttemptRef `msg:"f,omitempty"`
}

// Kind implements Command.
func (*CreateBatch) Kind() Kind { return KindCreateBatch }

// ClearPrepared implements Preparable.
func (c *CreateBatch) ClearPrepared() {
	for i := range c.Jobs {
		c.Jobs[i].ClearPrepared()
	}
}

// CloseBatch closes a batch, so that the batch finishes when its last job does. Closing a closed
// batch has no effect.
type CloseBatch struct {
	Batch job.ID `msg:"b"`
}

// Kind implements Command.
func (*CloseBatch) Kind() Kind { return KindCloseBatch }

// CancelBatch permanently closes a batch and marks it as cancelled. The leader then cancels the
// batch's jobs with separate commands.
type CancelBatch struct {
	Batch  job.ID `msg:"b"`
	Reason string `msg:"r,omitempty"`
}

// Kind implements Command.
func (*CancelBatch) Kind() Kind { return KindCancelBatch }

// DeleteBatches deletes finished batches, but does not delete their jobs. Unfinished batches are
// skipped and are not counted in the Result.
type DeleteBatches struct {
	Batches []job.ID `msg:"b"`
	// AllNamespaces allows deleting batches from any namespace, not just the command's namespace.
	// It also allows deleting an unfinished batch whose namespace no longer exists.
	AllNamespaces bool `msg:"a,omitempty"`
}

// Kind implements Command.
func (*DeleteBatches) Kind() Kind { return KindDeleteBatches }

// CallbackQueues returns the queue of each of the batch's callbacks.
func (c *CreateBatch) CallbackQueues() (queues []string) {
	for _, t := range [...]*model.Template{c.Spec.OnSuccess, c.Spec.OnFailure, c.Spec.OnComplete} {
		if t != nil {
			queues = append(queues, t.WithTask(nil).Queue)
		}
	}
	return queues
}
