package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// checkBatches validates the batches and saves their job counts for comparison with the jobs.
func (c *checker) checkBatches(ctx context.Context, v *dbView) error {
	// Each batch adds its stored count of unfinished children, and each unfinished child subtracts one from its
	// parent. A correct count therefore ends at zero.
	unmatchedChildren := make(map[job.ID]int64)
	const query = "SELECT id, namespace, state, coalesce(parent, 0), doc FROM batches ORDER BY id"
	err := v.forEachRow(ctx, query, func(r database.RowScanner) error {
		var id, parent job.ID
		var namespace string
		var state job.BatchState
		batch, err := database.DecodeRow[model.Batch](r, &id, &namespace, &state, &parent)
		switch {
		case err != nil:
			return err
		case batch.ID != id, batch.Namespace != namespace, batch.State != state, batch.Parent != parent:
			return fmt.Errorf("the columns of batch %d do not match its document", id)
		}

		if problem := c.batchCorruption(batch); problem != "" {
			return fmt.Errorf("batch %d %s", id, problem)
		}
		c.reportIfProblemByID("batch", "rm", batch.Namespace, id, batchAnomaly(batch))

		c.subtractBytes(batch.Namespace, record.StoredBatchSize(batch), notLive)
		jobs := batch.Jobs
		c.unmatchedBatchCounts[id] = &jobs
		unmatchedChildren[id] += batch.Batches.Unfinished
		if !batch.State.Ended() {
			unmatchedChildren[parent]--
		}
		return c.retention.addBatch(ctx, v, batch)
	})
	if err != nil {
		return err
	}

	for _, id := range slices.Sorted(maps.Keys(unmatchedChildren)) {
		isStored := c.unmatchedBatchCounts[id] != nil
		if excess := unmatchedChildren[id]; excess != 0 && isStored {
			c.reportAnomaly("batch "+id.String(), "has a wrong count of unfinished child batches", restoreRepairAdvice)
			addCorrection(&c.Findings, "batches", "id", []any{id}, func(b *model.Batch) bool {
				b.Batches.Unfinished -= excess
				return true
			})
		}
	}
	return nil
}

// batchCorruption describes the first corrupt value in a batch, or returns "" if there is none. See
// jobCorruption for what counts as corrupt.
func (c *checker) batchCorruption(b *model.Batch) string {
	for _, t := range []*model.Template{b.OnSuccess, b.OnFailure, b.OnComplete} {
		if t != nil && outside(t.Priority, 0, job.MaxPriority) {
			return "has a callback with an unknown priority"
		}
	}

	switch {
	case outside(b.ID, 1, c.lastID) || outside(b.Parent, 0, b.ID-1) ||
		max(b.Callbacks.Success, b.Callbacks.Failure, b.Callbacks.Complete) > c.lastID:
		return "contains an ID that was never issued"
	case outside(b.State, job.BatchOpen, job.BatchCancelled):
		return "has an unknown state"
	}
	return ""
}

// batchAnomaly describes the first rule that a stored batch breaks, or returns "".
func batchAnomaly(b *model.Batch) string {
	wronglySucceeded := b.State == job.BatchSucceeded && (b.Unfinished() > 0 || !b.NoFailures())
	overdue := !b.State.Ended() && b.State != job.BatchOpen && b.Unfinished() == 0
	contradictsCounts := b.State.Ended() != (b.FinishedAt != 0) || wronglySucceeded || overdue
	return cmp.Or(
		validationProblem(model.ValidateBatchSpec(&b.BatchSpec)),
		problemIf(outside(b.Depth, 1, job.MaxBatchDepth), "is nested too deeply"),
		problemIf(min(b.Batches.Succeeded, b.Batches.Failed) < 0, "has a negative count of child batches"),
		problemIf(contradictsCounts, "is "+b.State.String()+", which contradicts its counts"),
		problemIf(!allTimesInRange(b.CreatedAt, b.ClosedAt, b.FinishedAt), problemBadTimestamp),
	)
}

// reconcileBatches reports batches with incorrect job counts.
//
// For a terminal state, only a count that is too low is an error. The count may exceed the number
// of stored jobs, because a batch keeps counting finished jobs after they are deleted.
func (c *checker) reconcileBatches() {
	for _, id := range slices.Sorted(maps.Keys(c.unmatchedBatchCounts)) {
		excess := *c.unmatchedBatchCounts[id]
		for _, state := range job.States {
			if state.Terminal() {
				excess[state] = min(excess[state], 0)
			}
		}
		if excess == (job.StateCounts{}) {
			continue
		}

		c.reportAnomaly("batch "+id.String(), "has wrong job counts", restoreRepairAdvice)
		addCorrection(&c.Findings, "batches", "id", []any{id}, func(b *model.Batch) bool {
			for state, n := range excess {
				b.Jobs[state] -= n
			}
			return true
		})
	}
}
