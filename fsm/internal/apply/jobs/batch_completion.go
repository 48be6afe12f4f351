package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// The log entry that finishes the last job of a batch also ends the batch and creates its callback
// jobs. Callbacks are therefore created exactly once, without polling. To detect the last job,
// CountJob is called for every state change of a job in a batch.

// CountJob updates a batch's per-state job counts when a job changes from old to next. For a
// new job, old is nil. If the batch has ended and been deleted, CountJob does nothing.
func (a *BatchApplier) CountJob(old, next *model.Job) {
	if next.Batch == 0 {
		return
	}
	b := a.edit(next.Batch)
	if b == nil {
		return
	}

	if old != nil {
		b.Jobs[old.State]--
	}
	b.Jobs[next.State]++
	if next.State.Terminal() {
		a.queueEndCheck(b)
	}
}

// EndFinished ends the batches whose last job or child batch finished during the current
// command. Ending a batch may in turn end its parent, up to job.MaxBatchDepth levels.
func (a *BatchApplier) EndFinished() {
	for i := 0; i < len(a.endCheckQueue); i++ { // ending a batch may append its parent to the queue
		a.endBatchIfFinished(a.endCheckQueue[i])
	}
	a.endCheckQueue = a.endCheckQueue[:0]
}

// endBatchIfFinished ends a closed batch if all its jobs and child batches have finished. It also
// handles a batch that has already failed: if all the failed jobs have since been retried
// successfully, the batch ends again, this time as succeeded.
func (a *BatchApplier) endBatchIfFinished(id job.ID) {
	old := a.find(id)
	if old == nil || old.State == job.BatchOpen || old.Unfinished() > 0 {
		return
	}

	var next job.BatchState
	switch {
	case old.State == job.BatchCancelling:
		next = job.BatchCancelled
	case old.State == job.BatchSucceeded || old.State == job.BatchCancelled:
		return
	case old.NoFailures():
		next = job.BatchSucceeded
	default:
		next = job.BatchFailed
	}
	if next == old.State {
		return
	}

	isFirstEnd := !old.State.Ended()
	batch := a.edit(id)
	a.setState(batch, next)
	if isFirstEnd {
		batch.FinishedAt = a.Now
	}

	callbacks := a.reserveCallbackJobIDs(batch, isFirstEnd)
	a.Events.EmitBatch(job.BatchEnded, batch, batchEndDetail(batch))
	for _, template := range callbacks {
		a.createCallback(batch, template)
	}
	a.countEndInParent(batch, isFirstEnd)
}

// reserveCallbackJobIDs selects the callbacks to run now that batch b has ended, and returns their
// job templates.
//
// It also stores in b.Callbacks the IDs that the callback jobs will get. The IDs are only
// predicted, not allocated. The caller must therefore create the returned jobs in order, before it
// allocates any other ID.
//
// isFirstEnd is false if b failed earlier and has now succeeded after retries. In that
// case, only the OnSuccess callback runs.
func (a *BatchApplier) reserveCallbackJobIDs(b *model.Batch, isFirstEnd bool) (templates []*model.Template) {
	succeeded := b.State == job.BatchSucceeded
	callbacks := [...]struct {
		isDue    bool
		template *model.Template
		id       *job.ID
	}{
		{succeeded, b.OnSuccess, &b.Callbacks.Success},
		{isFirstEnd && !succeeded, b.OnFailure, &b.Callbacks.Failure},
		{isFirstEnd, b.OnComplete, &b.Callbacks.Complete},
	}

	for _, callback := range callbacks {
		if callback.isDue && callback.template != nil {
			templates = append(templates, callback.template)
			*callback.id = *a.LastID + job.ID(len(templates))
		}
	}
	return templates
}

// createCallback creates a callback job for b. If b has a parent batch, the callback job becomes a
// member of the parent. The parent then waits for the callback, and the callback may add jobs to
// the parent.
//
// If the batch's creator may no longer submit the callback, the job is created in the failed state.
func (a *BatchApplier) createCallback(b *model.Batch, template *model.Template) {
	j := a.jobs.NewFromTemplate(b.Namespace, template, template.CreatedBy)
	j.CallbackOf = b.ID
	j.MutableSpec().Batch = b.Parent

	creator := a.PrincipalNamed(template.CreatedBy)
	denied := creator.CheckTemplate(b.Namespace, template, a.TypeDefaults)
	if denied != nil {
		j.State = job.Failed
		j.FinishedAt = a.Now
		j.Error = store.DenialOf(j, creator, denied)
	}

	a.CountJob(nil, j)
	a.jobs.Insert(j)
	a.Events.EmitJob(job.JobSubmitted, j)
	a.audit.RecordNewJob(j, nil)
	if denied != nil {
		a.Events.EmitJob(job.JobFailed, j).Detail = record.TruncateEventDetail(j.Error.Message)
	}
}

// batchEndDetail returns the detail of a batch.ended event. The first word must be the batch's
// state, because triggers match on it.
func batchEndDetail(b *model.Batch) string {
	text := b.State.String()
	switch {
	case b.State == job.BatchCancelled && b.CancelReason != "":
		text += model.EndingSeparator + b.CancelReason
	case b.State == job.BatchFailed:
		total := b.Jobs.Total()
		text += model.EndingSeparator + fact.BatchFailed.Text(total-b.Jobs[job.Completed], total, fact.Optional(b.Batches.Failed))
	}
	return text
}
