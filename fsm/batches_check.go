package fsm

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/job"
)

// readBatches reads the batches of a backup.
func (c *crossCheck) readBatches(ctx context.Context, s *contents) error {
	if s.version < schemaPolicies {
		return nil
	}
	unfinished := make(map[job.ID]int64)
	err := s.each(ctx, "SELECT id, namespace, state, coalesce(parent, 0), doc FROM batches ORDER BY id", func(r row) error {
		var id, parent job.ID
		var namespace string
		var state job.BatchState
		doc, err := r.scanDoc(&id, &namespace, &state, &parent)
		if err != nil {
			return err
		}
		b, err := decodeDoc[job.Batch](doc)
		if err != nil {
			return err
		}
		if b.ID != id || b.Namespace != namespace || b.State != state || b.Parent != parent {
			return fmt.Errorf("batch %d is another one in its columns", id)
		}
		if fault := c.batchFault(b); fault != "" {
			return fmt.Errorf("batch %d %s", id, fault)
		}
		jobs := b.Jobs
		c.batches[id] = &jobs
		unfinished[id] += b.Batches.Unfinished
		if !b.State.Ended() {
			unfinished[parent]--
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(unfinished)) {
		if unfinished[id] != 0 && c.batches[id] != nil {
			return fmt.Errorf("batch %d waits for other batches than there are in it", id)
		}
	}
	return nil
}

// batchFault says in a clause what apply could not have stored of a batch.
func (c *crossCheck) batchFault(b *job.Batch) string {
	if faults := b.Check(); len(faults) > 0 {
		return "has what no batch can have: " + faults[0].Error()
	}
	switch {
	case b.ID < 1 || b.ID > c.lastID || b.Parent < 0 || b.Parent >= b.ID || max(b.Callbacks.Success, b.Callbacks.Failure, b.Callbacks.Complete) > c.lastID:
		return "has an id that was never given"
	case b.State < job.BatchOpen || b.State > job.BatchCancelled:
		return "is in no state that there is"
	case b.Depth < 1 || b.Depth > job.MaxBatchDepth:
		return "is nested deeper than a batch can be"
	case slices.Min(b.Jobs[:]) < 0 || min(b.Batches.Unfinished, b.Batches.Succeeded, b.Batches.Failed) < 0:
		return "has counters that are none"
	case b.State.Ended() != (b.EndedAt != 0) || b.State == job.BatchSucceeded && (b.Unfinished() > 0 || !b.Good()) ||
		!b.State.Ended() && b.State != job.BatchOpen && b.Unfinished() == 0:
		return "is " + b.State.String() + ", which its counts contradict"
	case !areTimes(b.CreatedAt, b.ClosedAt, b.EndedAt):
		return "has a time that is in no year"
	}
	return ""
}

// countJob takes a job off those that its batch counts.
func (c *crossCheck) countJob(j *job.Job) {
	if counts := c.batches[j.Batch]; counts != nil {
		counts[j.State]--
	}
}

// balanceBatches says which batch counts other jobs than there are. Those that were deleted
// after their end stay counted.
func (c *crossCheck) balanceBatches() error {
	for _, id := range slices.Sorted(maps.Keys(c.batches)) {
		if left := c.batches[id]; left.Unfinished() != 0 || slices.Min(left[:]) < 0 {
			return fmt.Errorf("batch %d counts other jobs than it has", id)
		}
	}
	return nil
}
