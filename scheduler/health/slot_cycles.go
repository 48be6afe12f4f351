package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/model"
)

// FindSlotCycle describes a deadlock between one of holder's locks and a workflow's concurrency limit, or returns "".
func FindSlotCycle(ctx context.Context, machine *fsm.Machine, holder *model.Job, now job.Time) (string, error) {
	search := &idleSearch{machine: machine}
	if len(holder.HeldLocks()) == 0 || !search.visit(ctx, holder.ID) || search.err != nil {
		return "", search.err
	}

	for _, name := range holder.HeldLocks() {
		lock := model.ContendedLock{Key: model.KeyOf(holder.Namespace, name), Holder: holder.ID}
		if cycle, err := search.describeSlotCycle(ctx, lock, now); cycle != "" || err != nil {
			return cycle, err
		}
	}
	return "", nil
}

// describeSlotCycle describes a deadlock between a lock and a workflow's concurrency limit, or returns "". In such a
// cycle, a run below the lock's holder waits for a slot, and every run that has a slot waits for the lock.
// s is the completed search of the holder's tree.
func (s *idleSearch) describeSlotCycle(ctx context.Context, lock model.ContendedLock, now job.Time) (string, error) {
	if now.Sub(s.lastActive) < s.machine.Settings().EffectiveSettings().HealthGrace { // a new run is pending until the leader has admitted it
		return "", nil
	}

	_, name := lock.Key.Split()
	needsLock := func(j *model.Job) bool {
		hasKey := slices.ContainsFunc(j.Concurrency, func(c job.Concurrency) bool { return c.Key == name && c.Limit <= 1 })
		return hasKey && (j.Locks == nil || !slices.Contains(j.Locks.Ancestors, lock.Holder))
	}
	mayFinish := func(run *model.Run) bool {
		search := idleSearch{machine: s.machine}
		return !search.visit(ctx, run.ID) || !slices.ContainsFunc(search.pendingJobs, needsLock)
	}

	for _, queued := range s.queuedRuns {
		open, err := s.machine.Query().RunsByConcurrencyKey(ctx, queued.ConcurrencyScope(), queued.ConcurrencyKey, maxIdleSearch)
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
