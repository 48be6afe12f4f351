package scheduler

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// A restore discards the record of recent attempts, and remote work does not stop when its lease expires.
// A remote job therefore waits until its own timeout has passed since the restore. The other jobs of its
// type wait too, which keeps them in order.

// remoteBlockRecheckInterval limits how long a type stays blocked after the job that caused its block
// is cancelled or expires.
const remoteBlockRecheckInterval = time.Minute

// remoteBlockEnd returns the time until which a job with the given timeout must wait for an assignment,
// or zero if it may start.
func (t *leaderTerm) remoteBlockEnd(timeout job.Duration, assignment *command.Assignment) job.Time {
	if !t.mayRepeatRemoteWork(assignment) {
		return 0
	}

	start, now := t.scheduler.machine.Settings().RestoredAt, t.scheduler.machine.Now()
	end := start.Add(cmp.Or(timeout, assignment.RemoteTimeout))
	if now < start || end <= now { // a clock that was set back must not extend the block
		return 0
	}
	return end
}

func (t *leaderTerm) mayRepeatRemoteWork(assignment *command.Assignment) bool {
	return assignment.RemoteTimeout > 0 && t.scheduler.machine.Settings().RestoreDelayDuration > 0
}

// remoteBlocks returns the types that must wait because of a job in the batch. It reads jobs, so the
// caller must not hold the mutex.
func (t *leaderTerm) remoteBlocks(ctx context.Context, batch []command.Dispatch) (ends map[model.Key]job.Time) {
	for i := range batch {
		dispatch := &batch[i]
		if !t.mayRepeatRemoteWork(&dispatch.Assign) {
			continue
		}

		row, err := t.scheduler.machine.Job(ctx, dispatch.Job)
		if err != nil || row.State.Terminal() {
			continue // the state machine cannot dispatch a missing, unreadable or finished job either
		}

		if end := t.remoteBlockEnd(row.Timeout, &dispatch.Assign); end != 0 {
			if ends == nil {
				ends = map[model.Key]job.Time{}
			}
			key := model.KeyOf(row.Namespace, row.Type)
			ends[key] = cmp.Or(ends[key], end) // the first in line
		}
	}
	return ends
}

// blockRemoteTypes blocks each type until its next check, and returns the jobs of a batch to their groups.
func (t *leaderTerm) blockRemoteTypes(ctx context.Context, ends map[model.Key]job.Time, batch []dispatchDecision) {
	t.withLockThenRunEffects(ctx, func(*deferredEffects) {
		forced := t.scheduler.machine.Settings().RestoreDelayDuration == 0
		for key, end := range ends {
			if forced || t.gates.remoteBlockEnds[key] != 0 {
				continue
			}

			_, jobType := key.Split()
			left := end.Sub(t.scheduler.machine.Now()).Duration()
			t.log.WarnContext(ctx, "a job type is on hold, because its endpoint may still be running attempts from before the restore or recovery",
				obs.JobType(jobType), obs.Elapsed(left))

			t.gates.remoteBlockEnds[key] = end
			t.after(min(left, remoteBlockRecheckInterval), func() {
				delete(t.gates.remoteBlockEnds, key)
				t.gates.recheck()
			})
		}

		for _, d := range batch {
			t.matcher.settle(&d, 0)
			t.readyGroups.addToWindow(d.group, d.job)
		}
		t.readyGroups.recheckAfterPause()
	})
}

func (dg *dispatchGates) remoteBlockEnd(k groupKey) job.Time {
	if len(dg.remoteBlockEnds) == 0 { // building the key may allocate
		return 0
	}
	return dg.remoteBlockEnds[k.typeKey()]
}

func (dg *dispatchGates) endRemoteBlocks() {
	if len(dg.remoteBlockEnds) > 0 || len(dg.limitBlockEnds) > 0 {
		clear(dg.limitBlockEnds)
		clear(dg.remoteBlockEnds)
		dg.recheck()
	}
}
