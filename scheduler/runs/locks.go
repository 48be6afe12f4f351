package runs

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// withoutHeldLocks returns the keys other than the rollout locks that are held, by a target or by one of its
// jobs. A job outlasts its target if the run is terminated.
func (t *leaderTerm) withoutHeldLocks(
	ctx context.Context, keys []runConcurrencyKey,
) (free []runConcurrencyKey, heldByJob map[runConcurrencyKey]bool, err error) {
	wanted := map[model.Key][]runConcurrencyKey{} // by agent
	for _, key := range keys {
		if _, workflow := key.workflow.Split(); workflow != "" {
			free = append(free, key)
			continue
		}

		open, err := t.openRunsForKey(ctx, key)
		if err != nil {
			return nil, nil, err
		}
		holdsLock := func(r *model.Run) bool { return !awaitsConcurrencySlot(r) }
		if len(open) > 0 && !slices.ContainsFunc(open, holdsLock) {
			agent := model.KeyOf(open[0].Namespace, open[0].Agent.ID)
			free = append(free, key)
			wanted[agent] = append(wanted[agent], key)
		}
	}

	if len(wanted) == 0 || t.ActiveJobsOn == nil {
		return free, nil, nil
	}
	held, err := t.locksHeldByJobs(ctx, wanted)
	return slices.DeleteFunc(free, func(key runConcurrencyKey) bool { return held[key] }), held, err
}

// locksHeldByJobs returns those of the given locks under which their agent is still executing a job.
func (t *leaderTerm) locksHeldByJobs(ctx context.Context, byAgent map[model.Key][]runConcurrencyKey) (map[runConcurrencyKey]bool, error) {
	ids, err := t.ActiveJobsOn(ctx, slices.Collect(maps.Keys(byAgent)))
	if err != nil {
		return nil, err
	}

	held := map[runConcurrencyKey]bool{}
	for _, id := range ids {
		j, err := t.Machine.Job(ctx, id)
		if errors.Is(err, job.ErrJobNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}

		for _, lock := range byAgent[j.AgentKey()] {
			holds, err := t.mayHoldLock(ctx, j.RunStep, lock)
			if err != nil {
				return nil, err
			}
			if holds {
				held[lock] = true
			}
		}
	}
	return held, nil
}

// mayHoldLock reports whether a step is inside a target with the given lock, or inside a deleted run.
func (t *leaderTerm) mayHoldLock(ctx context.Context, step *job.StepRef, lock runConcurrencyKey) (bool, error) {
	for step != nil {
		r, err := t.Machine.WorkflowRun(ctx, step.Run)
		if err != nil || concurrencyKeyOf(r) == lock {
			return true, ignoreNotFound(err)
		}
		step = r.Parent
	}
	return false, nil
}
