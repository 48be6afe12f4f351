package jobs

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// createBatch creates a batch and its initial jobs.
func (a *SubmissionApplier) createBatch(c *command.CreateBatch, r *command.Result) *job.Error {
	depth := 1
	if c.Spec.Parent != 0 {
		parent, err := a.batches.requireAcceptingBatch(a.Actor, c.Spec.Parent, c.CallerAttempt)
		if err != nil {
			return err
		}
		depth = parent.Depth + 1
		if depth > job.MaxBatchDepth {
			return fact.BatchTooDeep.Reject(parent.ID, parent.Depth)
		}
	}

	batch := &model.Batch{
		ID:        *a.LastID + 1,
		Namespace: a.Namespace,
		BatchSpec: c.Spec,
		State:     job.BatchOpen,
		CreatedAt: a.Now,
		CreatedBy: a.Actor,
		Depth:     depth,
	}
	if !c.KeepOpen {
		batch.State = job.BatchRunning
		batch.ClosedAt = a.Now
	}

	if err := a.checkBatchJobs(batch.ID, c.Jobs); err != nil {
		return err
	}
	if err := a.quotas.AdmitBatch(c); err != nil {
		return err
	}

	for _, queue := range c.CallbackQueues() { // create them now, because a callback cannot be rejected
		if queue != "" {
			a.queueRows.EnsureQueue(a.NamespacedKey(queue))
		}
	}
	a.IssueID()
	a.batches.insert(batch)

	r.Jobs = make([]job.ID, len(c.Jobs))
	for i := range c.Jobs {
		item := &c.Jobs[i]
		resolveItemDependencies(item, r.Jobs)
		r.Jobs[i], _ = a.InsertJob(item, 0, nil)
	}
	r.Job = batch.ID
	r.AffectedCount = len(r.Jobs)
	return nil
}

// checkBatchJobs validates the initial jobs of a new batch and sets their batch ID.
//
// It rejects a job whose idempotency key is already in use. Such a submission would return the
// existing job instead of adding a job to the batch. The batch could then finish without waiting
// for that job.
func (a *SubmissionApplier) checkBatchJobs(batch job.ID, jobs []command.Submit) *job.Error {
	seen := make(map[string]bool)    // idempotency keys of earlier items; used only for lookups
	dedupIndexes := map[string]int{} // deduplication key to item index; used only for lookups
	for i := range jobs {
		item := &jobs[i]
		item.Spec.Batch = batch
		if err := cmp.Or(a.checkDedupAndDependencies(item, i), checkDedupKeyWithinRequest(dedupIndexes, jobs, i)); err != nil {
			return fact.ItemRejected.Wrap(err, i)
		}

		if item.Spec.IdempotencyKey == "" {
			continue
		}
		if _, err := a.findByIdempotencyKey(item); err != nil {
			return fact.ItemRejected.Wrap(err, i)
		}
		if seen[item.Spec.IdempotencyKey] {
			return fact.ItemRejected.Wrap(fact.IdempotencyKeyReused.Reject(item.Spec.IdempotencyKey), i)
		}
		seen[item.Spec.IdempotencyKey] = true
	}
	return nil
}
