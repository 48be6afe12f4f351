package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// describeSlotCycle describes a deadlock between a lock and a workflow's concurrency limit, or returns "". In such a
// cycle, a run below the lock's holder waits for a slot, and every run that has a slot waits for the lock.
// holder is the completed search of the holder's tree.
func (c *Checker) describeSlotCycle(ctx context.Context, n *namespace, lock model.ContendedLock, holder *idleSearch) (string, error) {
	if n.now.Sub(holder.lastActive) < n.settings.HealthGrace { // a new run is pending until the leader has admitted it
		return "", nil
	}

	_, name := lock.Key.Split()
	needsLock := func(j *model.Job) bool {
		hasKey := slices.ContainsFunc(j.Concurrency, func(c job.Concurrency) bool { return c.Key == name && c.Limit <= 1 })
		return hasKey && (j.Locks == nil || !slices.Contains(j.Locks.Ancestors, lock.Holder))
	}
	mayFinish := func(run *model.Run) bool {
		search := idleSearch{machine: c.cfg.Machine}
		return !search.visit(ctx, run.ID) || !slices.ContainsFunc(search.pendingJobs, needsLock)
	}

	for _, queued := range holder.queuedRuns {
		open, err := c.cfg.Machine.Query().RunsByConcurrencyKey(ctx, queued.ConcurrencyScope(), queued.ConcurrencyKey, maxIdleSearch)
		if err != nil {
			return "", err
		}
		isComplete := len(open) < maxIdleSearch
		admitted := slices.DeleteFunc(open, func(run *model.Run) bool { return run.State == job.RunPending })
		if isComplete && len(admitted) > 0 && !slices.ContainsFunc(admitted, mayFinish) {
			return fmt.Sprintf("job %d needs a slot of workflow %s, which run %d holds, and run %d needs concurrency limit %s, which job %d holds",
				lock.Holder, queued.Workflow, admitted[0].ID, admitted[0].ID, name, lock.Holder), nil
		}
	}
	return "", nil
}
