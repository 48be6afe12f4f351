package jobs

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// BatchApplier owns batches: it counts their jobs, ends them and creates their callbacks.
type BatchApplier struct {
	*entry.Context
	rows        *tables.BatchTable
	storedBytes *tables.StoredBytesTable

	audit *store.AuditLog
	jobs  *store.Jobs

	// unstoredBatch is a mutable copy of the batch being edited, or nil. Consecutive commands usually
	// affect the same batch, so the copy is stored once instead of after every command.
	unstoredBatch *model.Batch
	endCheckQueue []job.ID // batches that the current command may have caused to finish
	notifyCost    int      // the cost of the batches that this entry has edited (see MaxNotifyCostPerEntry)
}

func (a *BatchApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.NoResult(a.closeBatch),
		entry.NoResult(a.cancelBatch),
		entry.WithResult(a.deleteBatches),
	}
}

// insert adds a new batch. If the batch has a parent, it increments the parent's count of
// unfinished children.
func (a *BatchApplier) insert(batch *model.Batch) {
	a.StoreEditedBatch()
	a.unstoredBatch = batch
	a.rows.AddToTotals(batch, 1)
	a.storedBytes.Add(batch.Namespace, record.StoredBatchSize(batch), false)
	a.Events.EmitBatch(job.BatchSubmitted, batch, batch.Description)
	a.queueEndCheck(batch)

	if batch.Parent == 0 {
		return
	}
	parent := a.edit(batch.Parent)
	if parent != nil {
		parent.Batches.Unfinished++
	}
}

// requireAcceptingBatch returns the batch with the given ID if the caller may add jobs to it.
// Otherwise it returns a rejection. The "from" argument identifies the caller's attempt, and is nil
// if the caller is not a running job.
//
// Any authorized caller may add to an open batch. Only the batch's own running jobs may add to a closed batch.
// This is safe because a batch cannot end while one of its jobs is active.
func (a *BatchApplier) requireAcceptingBatch(caller string, id job.ID, from *command.AttemptRef) (*model.Batch, *job.Error) {
	batch, err := a.requireBatch(id)
	if err != nil {
		return nil, err
	}
	if err := a.checkMayAddToBatch(caller, batch, from); err != nil {
		return nil, err
	}

	switch {
	case batch.State == job.BatchOpen:
		return batch, nil
	case batch.State == job.BatchCancelling, batch.State == job.BatchCancelled:
		return nil, fact.BatchCancelled.Reject(id)
	case from == nil:
		return nil, fact.BatchClosed.Reject(id)
	}

	j, err := a.jobs.RequireCallerAttempt(from)
	if err == nil && j.Batch != id {
		err = fact.JobNotInBatch.Reject(id, j.ID)
	}
	return batch, err
}

// checkAccepts rejects a submission to a batch that does not accept new jobs.
func (a *BatchApplier) checkAccepts(c *command.Submit) *job.Error {
	if c.Spec.Batch == 0 {
		return nil
	}
	_, err := a.requireAcceptingBatch(c.Spec.CreatedBy, c.Spec.Batch, c.CallerAttempt)
	return err
}

// checkExistingJobInBatch handles a submission to a batch whose idempotency key matches the
// existing job with the given ID. It returns a rejection if that job is not in the batch. Without
// this check, the client would receive the job's ID and wrongly assume that the batch includes the
// job.
func (a *BatchApplier) checkExistingJobInBatch(c *command.Submit, id job.ID) *job.Error {
	if c.Spec.Batch == 0 {
		return nil
	}
	j := a.jobs.Find(id)
	if j != nil && j.Batch == c.Spec.Batch {
		return nil
	}
	return fact.KeyOwnerNotInBatch.Reject(c.Spec.IdempotencyKey, id)
}

// requireBatch returns a batch in the command's namespace, or a rejection if there is none.
func (a *BatchApplier) requireBatch(id job.ID) (*model.Batch, *job.Error) {
	b := a.find(id)
	if b == nil || b.Namespace != a.Namespace || a.Catalog.InDeletedNamespace(b.Namespace, id) {
		return nil, fact.BatchNotFound.Reject(id)
	}
	return b, nil
}

// closeBatch closes an open batch, so that it ends when its last job finishes.
func (a *BatchApplier) closeBatch(c *command.CloseBatch) *job.Error {
	old, err := a.requireBatch(c.Batch)
	if err != nil || old.State != job.BatchOpen {
		return err
	}

	b := a.edit(c.Batch)
	b.ClosedAt = a.Now
	a.setState(b, job.BatchRunning)
	a.Events.EmitBatch(job.BatchClosed, b, "")
	a.queueEndCheck(b)
	return nil
}

// cancelBatch closes a batch permanently and marks it as cancelling. The leader then cancels its
// jobs.
func (a *BatchApplier) cancelBatch(c *command.CancelBatch) *job.Error {
	old, err := a.requireBatch(c.Batch)
	switch {
	case err != nil:
		return err
	case old.State == job.BatchCancelling:
		return nil // already requested
	case old.State.Ended():
		return fact.BatchEnded.Reject(c.Batch, old.State)
	}

	b := a.edit(c.Batch)
	if b.ClosedAt == 0 {
		b.ClosedAt = a.Now
	}
	b.CancelReason = c.Reason
	a.setState(b, job.BatchCancelling)
	a.Events.EmitBatch(job.BatchCancelRequested, b, c.Reason)
	a.queueEndCheck(b)
	return nil
}

// deleteBatches deletes the listed batches that have ended. With c.AllNamespaces, it also deletes
// unfinished batches whose namespace no longer exists.
func (a *BatchApplier) deleteBatches(c *command.DeleteBatches, r *command.Result) *job.Error {
	a.StoreEditedBatch()
	for _, id := range c.Batches {
		batch := entry.Load(a.rows.Get, id)
		isInScope := batch != nil && (c.AllNamespaces || batch.Namespace == a.Namespace)
		if !isInScope {
			continue
		}
		isOrphan := c.AllNamespaces && a.Catalog.InDeletedNamespace(batch.Namespace, id)
		isFinished := batch.State.Ended() && batch.Unfinished() <= 0
		if !isOrphan && !isFinished {
			continue
		}

		a.rows.Remove(id)
		a.storedBytes.Add(batch.Namespace, -record.StoredBatchSize(batch), false)
		a.rows.AddToTotals(batch, -1)
		if !a.PredatesNamespace(batch.Namespace, id) {
			a.Events.EmitBatch(job.BatchDeleted, batch, "")
		}
		r.AffectedCount++
	}

	r.Jobs = slices.Clone(c.Batches) // record the IDs in the result, so that a retry of the request gets the same list
	return nil
}

// checkMayAddToBatch returns an error unless the named identity may add to a batch. The identity must be the
// batch's creator, have Operate for the whole namespace, or act for a running job in the batch.
//
// A fencing token does not prove that a request comes from a job, because every viewer can read it. The
// identity must also be allowed to execute the job as an agent, or to act on it.
func (a *BatchApplier) checkMayAddToBatch(name string, batch *model.Batch, from *command.AttemptRef) *job.Error {
	caller := a.PrincipalNamed(name)
	if name == batch.CreatedBy || a.OperatesNamespace(caller) {
		return nil
	}

	if from != nil && from.Fence != 0 {
		j, err := a.jobs.RequireCallerAttempt(from)
		if err != nil {
			return err
		}
		target := access.TargetOfJob(j)
		mayActForJob := caller.Can(access.ConnectAgent, target) || caller.CheckOwned(target, j.CreatedBy) == nil
		if j.Batch == batch.ID && mayActForJob {
			return nil
		}
	}
	return fact.BatchOfOtherIdentity.Wrap(caller.Denied(access.Operate, access.Target{Namespace: a.Namespace}), batch.ID)
}
