package runs

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

// A shard is a goroutine with a runQueue. It plans and commits the transitions of a fixed subset of the runs.

// minCachedListBytes is the size below which reading a run's loop lists again is cheaper than caching them.
const minCachedListBytes = 4 << 10

// shardLoop serves a shard's queue until ctx is done.
func (t *leaderTerm) shardLoop(ctx context.Context, q *runQueue) error {
	for ctx.Err() == nil {
		batch, taken := t.planBatch(ctx, q)
		if len(taken) == 0 {
			await(ctx, q.wakeup)
			continue
		}

		if !t.commit(ctx, batch) {
			// Plan again from the stored rows. If the proposal was committed after all, the transition count keeps
			// a transition from being applied twice.
			for _, run := range taken {
				q.enqueue(run)
			}
			ctxutil.Sleep(ctx, time.Second)
		}
	}
	return nil
}

// planBatch takes runs from q until their transitions fill one proposal.
func (t *leaderTerm) planBatch(ctx context.Context, q *runQueue) (batch []*transition, taken []job.ID) {
	size, runBytes := 0, 0
	for start := time.Now(); len(taken) < maxRunsPerBatch && time.Since(start) < maxBatchComputeTime; {
		run, ok := q.dequeue(taken)
		if !ok {
			break
		}
		taken = append(taken, run)

		if x := t.visit(ctx, run); x != nil {
			batch = append(batch, x)
			size += x.command.Msgsize()
			runBytes += x.runBefore.Msgsize()
		}
		if size > maxBatchBytes || runBytes > maxBatchRunRowBytes {
			break
		}
	}
	return batch, taken
}

// visit returns the next transition of a run if it is ready. Otherwise, it arranges the next visit and returns nil.
func (t *leaderTerm) visit(ctx context.Context, runID job.ID) *transition {
	r, err := t.Machine.WorkflowRun(ctx, runID)
	if err != nil && job.KindOf(err) == job.NotFound {
		// The run was deleted. watchRun replaces a run's actions and event waits, so passing it an empty
		// run drops them all.
		t.releaseDescendants(runID)
		t.watchRun(ctx, &model.Run{ID: runID}, 0)
		return nil
	}
	if err != nil {
		t.retryLater(ctx, runID, err)
		return nil
	}

	parked, err := t.parkForStopRequest(ctx, r)
	if err != nil {
		t.retryLater(ctx, runID, err)
		return nil
	}
	if parked {
		return nil
	}

	env := t.newEnv(ctx, r)
	env.loopCache = cmp.Or(t.loopLists.Get(r.ID), new(workflow.LoopCache))
	x := t.plan(env)
	if size := env.loopCache.Size(); size >= minCachedListBytes && !r.State.Ended() {
		t.loopLists.Put(r.ID, env.loopCache, size)
	}

	switch x.outcome {
	case ready:
		return x
	case unchanged:
		// There is nothing to commit, but the run may still wait for something new. If PrepareEntry made its
		// latest transition, that transition bypassed this shard, which must now catch up on its waits.
		t.watchRun(ctx, r, nextWakeup(r.WakeAt, env.now))
	case awaitsDisk:
		t.parkedRuns.Store(runID, env.diskLevel)
	default:
		t.retryLater(ctx, runID, x.err)
	}
	return nil
}

// nextWakeup returns when to visit a run that did not change. One that is overdue is polled at whole seconds, so
// that repeated calls lead to a single visit.
func nextWakeup(wakeAt, now job.Time) job.Time {
	const interval = job.Time(job.Second)
	if wakeAt == 0 || wakeAt > now {
		return wakeAt
	}
	return now - now%interval + interval
}
