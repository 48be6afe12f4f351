package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// createBatch creates a batch and its initial jobs.
func (a *entryApplier) createBatch(c *command.CreateBatch, r *command.Result) *job.Error {
	depth := 1
	if c.Spec.Parent != 0 {
		parent, err := a.requireAcceptingBatch(a.actor, c.Spec.Parent, c.CallerAttempt)
		if err != nil {
			return err
		}
		if depth = parent.Depth + 1; depth > job.MaxBatchDepth {
			return job.Errorf(job.Conflict, "batch_too_deep", "batch %d is already at the maximum nesting depth of %d", parent.ID, parent.Depth).
				WithHint("create the batch without a parent, or choose a parent that is less deeply nested")
		}
	}
	b := &model.Batch{
		ID: a.lastIssuedID + 1, Namespace: a.namespace, BatchSpec: c.Spec, State: job.BatchOpen,
		CreatedAt: a.now, CreatedBy: a.actor, Depth: depth,
	}
	if !c.KeepOpen {
		b.State, b.ClosedAt = job.BatchRunning, a.now
	}
	err := a.checkBatchJobs(b.ID, c.Jobs)
	if err != nil {
		return err
	}
	if err = a.admitBatch(c); err != nil {
		return err
	}
	a.lastIssuedID++
	a.insertBatch(b)
	r.Jobs = make([]job.ID, len(c.Jobs))
	for i := range c.Jobs {
		s := &c.Jobs[i]
		resolveItemDependencies(s, r.Jobs)
		r.Jobs[i], _ = a.insertJob(s, 0, nil)
	}
	r.Job, r.AffectedCount = b.ID, len(r.Jobs)
	return nil
}

// checkBatchJobs validates the initial jobs of a new batch and sets their batch ID.
//
// It rejects a job whose idempotency key is already in use. Such a submission would return the
// existing job instead of adding a job to the batch. The batch could then finish without waiting
// for that job.
func (a *entryApplier) checkBatchJobs(batch job.ID, jobs []command.Submit) *job.Error {
	seen := make(map[string]bool)    // idempotency keys of earlier items; used only for lookups
	dedupIndexes := map[string]int{} // deduplication key to item index; used only for lookups
	for i := range jobs {
		s := &jobs[i]
		s.Spec.Batch = batch
		if err := cmp.Or(a.checkDedupAndDependencies(s, i), checkDedupKeyWithinRequest(dedupIndexes, i, &s.Spec)); err != nil {
			return wrapBatchItemError(i, err)
		}
		if s.Spec.IdempotencyKey == "" {
			continue
		}
		if _, err := a.findByIdempotencyKey(s); err != nil {
			return wrapBatchItemError(i, err)
		}
		if seen[s.Spec.IdempotencyKey] {
			return wrapBatchItemError(i, errIdempotencyKeyReused(s.Spec.IdempotencyKey))
		}
		seen[s.Spec.IdempotencyKey] = true
	}
	return nil
}

// insertBatch adds a new batch. If the batch has a parent, it increments the parent's count of
// unfinished children.
func (a *entryApplier) insertBatch(b *model.Batch) {
	a.batches.storeEditedBatch()
	a.batches.unstoredBatch = b
	a.tables.Batches.AddToTotals(b, 1)
	a.tables.StoredBytes.Add(b.Namespace, record.StoredBatchSize(b), false)
	a.events.emitBatch(job.BatchSubmitted, b, b.Description)
	a.batches.queueEndCheck(b)
	if b.Parent == 0 {
		return
	}
	parent := a.batches.edit(b.Parent)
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
func (a *entryApplier) requireAcceptingBatch(caller string, id job.ID, from *command.AttemptRef) (*model.Batch, *job.Error) {
	b, err := a.requireBatch(id)
	if err == nil {
		err = a.checkMayAddToBatch(caller, b, from)
	}
	switch {
	case err != nil:
		return nil, err
	case b.State == job.BatchOpen:
		return b, nil
	case b.State == job.BatchCancelling, b.State == job.BatchCancelled:
		return nil, job.Errorf(job.Conflict, "batch_cancelled", "cannot add to batch %d because it was cancelled", id)
	case from == nil:
		return nil, job.Errorf(job.Conflict, "batch_closed", "batch %d is closed", id).
			WithHint("add jobs before closing the batch; after it is closed, only a running job in the batch can add jobs, " +
				"and that job must pass its own ID as from_job")
	}
	j, err := a.requireCallerAttempt(from)
	if err == nil && j.Batch != id {
		err = job.Errorf(job.Conflict, "batch_closed", "batch %d is closed, and job %d cannot add to it because the job is not in the batch", id, j.ID).
			WithHint("set from_job to a running job in the batch")
	}
	return b, err
}

// requireCallerAttempt returns the running job that issued a command. It rejects the command if the
// given attempt is not the job's active attempt. If at.Fence is zero, any active attempt of the job
// is accepted.
func (a *entryApplier) requireCallerAttempt(at *command.AttemptRef) (*model.Job, *job.Error) {
	j, err := a.requireJob(at.Job)
	if err != nil {
		return nil, err
	}
	if j.Namespace != a.namespace {
		return nil, job.ErrStaleFence
	}
	return a.requireAttempt(j.ID, cmp.Or(at.Fence, j.Fence))
}

func errNoBatch(id job.ID) *job.Error {
	e := *job.ErrBatchNotFound
	e.Message = "batch " + id.String() + " not found"
	return &e
}

// checkBatchAccepts rejects a submission to a batch that does not accept new jobs.
func (a *entryApplier) checkBatchAccepts(c *command.Submit) *job.Error {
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
func (a *entryApplier) checkExistingJobInBatch(c *command.Submit, id job.ID) *job.Error {
	if c.Spec.Batch == 0 {
		return nil
	}
	j := a.findJob(id)
	if j != nil && j.Batch == c.Spec.Batch {
		return nil
	}
	return job.Errorf(job.IdempotencyMismatch, "idempotency_key_reused", "idempotency key %q belongs to job %d, which is not in the batch", c.Spec.IdempotencyKey, id).
		WithHint("use a new key for a new job")
}

// requireBatch returns a batch in the command's namespace, or a rejection if there is none.
func (a *entryApplier) requireBatch(id job.ID) (*model.Batch, *job.Error) {
	b := a.batches.find(id)
	if b == nil || b.Namespace != a.namespace || a.tables.InDeletedNamespace(b.Namespace, id) {
		return nil, errNoBatch(id)
	}
	return b, nil
}

// closeBatch closes an open batch, so that it ends when its last job finishes.
func (a *entryApplier) closeBatch(c *command.CloseBatch) *job.Error {
	old, err := a.requireBatch(c.Batch)
	if err != nil || old.State != job.BatchOpen {
		return err
	}
	b := a.batches.edit(c.Batch)
	b.ClosedAt = a.now
	a.batches.setState(b, job.BatchRunning)
	a.events.emitBatch(job.BatchClosed, b, "")
	a.batches.queueEndCheck(b)
	return nil
}

// cancelBatch closes a batch permanently and marks it as cancelling. The leader then cancels its
// jobs.
func (a *entryApplier) cancelBatch(c *command.CancelBatch) *job.Error {
	old, err := a.requireBatch(c.Batch)
	switch {
	case err != nil:
		return err
	case old.State == job.BatchCancelling:
		return nil // already requested
	case old.State.Ended():
		return job.Errorf(job.Conflict, "batch_ended", "batch %d has already ended (state: %s)", c.Batch, old.State)
	}
	b := a.batches.edit(c.Batch)
	if b.ClosedAt == 0 {
		b.ClosedAt = a.now
	}
	b.CancelReason = c.Reason
	a.batches.setState(b, job.BatchCancelling)
	a.events.emitBatch(job.BatchCancelRequested, b, c.Reason)
	a.batches.queueEndCheck(b)
	return nil
}

// deleteBatches deletes the listed batches that have ended. With c.AllNamespaces, it also deletes
// unfinished batches whose namespace no longer exists.
func (a *entryApplier) deleteBatches(c *command.DeleteBatches, r *command.Result) *job.Error {
	a.batches.storeEditedBatch()
	for _, id := range c.Batches {
		b := load(a.tables.Batches.Get, id)
		if b == nil || !c.AllNamespaces && b.Namespace != a.namespace {
			continue
		}
		if orphan := c.AllNamespaces && a.tables.InDeletedNamespace(b.Namespace, id); !orphan && (!b.State.Ended() || b.Unfinished() > 0) {
			continue
		}
		a.tables.Batches.Remove(id)
		a.tables.StoredBytes.Add(b.Namespace, -record.StoredBatchSize(b), false)
		a.tables.Batches.AddToTotals(b, -1)
		if !a.predatesNamespace(b.Namespace, id) {
			a.events.emitBatch(job.BatchDeleted, b, "")
		}
		r.AffectedCount++
	}
	r.Jobs = slices.Clone(c.Batches) // record the IDs in the result, so that a retry of the request gets the same list
	return nil
}
