package retention

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	maxEvictionBytes = 4 << 20
	// segmentSlackBytes is how far an eviction may exceed its byte budget in order to remove a whole
	// segment instead of rewriting it. This allowance does not apply to jobs that are larger than
	// largeJobBytes, including their logs.
	segmentSlackBytes = 384 << 10
	largeJobBytes     = 16 << 10
)

// eviction is one step of enforcing the size limit. It counts uncompressed sizes, so it tends to free
// less than it planned. The next step measures again.
type eviction struct {
	service     *Service
	now         job.Time
	keyLifetime job.Duration
	excessBytes int64
	inUse       map[job.ID]bool // caches runInUse and batchInUse

	deletedJobs, trimmedJobs, runs, batches []job.ID
	bytes                                   int64
	rowsRead                                int
}

func (e *eviction) isFull() bool  { return e.bytes >= maxEvictionBytes || e.rowsRead >= sweepPageSize }
func (e *eviction) hasRoom() bool { return !e.isFull() && e.bytes < e.excessBytes }

func (e *eviction) rowsChosen() int {
	return len(e.deletedJobs) + len(e.trimmedJobs) + len(e.runs) + len(e.batches)
}

// collect chooses rows that finished at least minAge ago, until the eviction reaches its budget or
// the scan ends.
func (e *eviction) collect(ctx context.Context, scan *evictionScan, minAge job.Duration) error {
	if !e.hasRoom() {
		return nil
	}
	if !scan.restartAt.IsZero() && time.Now().After(scan.restartAt) {
		scan.restart()
	}

	keptBefore := e.rowsRead - e.rowsChosen()
	reader := e.service.machine.Query()
	err := reader.EachFinished(ctx, &scan.FinishedScan, e.now.Add(-minAge), func(finished *query.Finished) bool {
		// The loop counts the listed jobs. Count the omitted ones here, or one row if the result lists no jobs.
		e.rowsRead += max(finished.NeededJobs, 1-len(finished.Jobs))
		for _, j := range finished.Jobs {
			overshoot := e.bytes - min(e.excessBytes, maxEvictionBytes)
			if overshoot >= segmentSlackBytes || (overshoot >= 0 && j.Bytes > largeJobBytes) {
				scan.Unread()
				return false
			}
			e.rowsRead++
			if scan.selects(reader.RecentResultOfJob(ctx, j.Job)) {
				e.addJob(ctx, j)
			}
		}

		if r := finished.Run; r != nil && e.mayEvictRun(ctx, r) && scan.selects(reader.RecentResultOfRun(ctx, r)) {
			e.runs = append(e.runs, r.ID)
			e.bytes += finished.Bytes
		}
		if b := finished.Batch; b != nil && !scan.evictsRecent && !e.batchInUse(ctx, b.ID) {
			e.batches = append(e.batches, b.ID)
			e.bytes += finished.Bytes
		}
		return e.hasRoom()
	})

	// Once the scan has caught up, plan its restart. The more rows it had to keep, the more a restart costs.
	scan.keptRows += e.rowsRead - e.rowsChosen() - keptBefore
	if scan.restartAt.IsZero() && !e.isFull() {
		delay := min(sweepInterval+time.Duration(scan.keptRows)*rescanDelayPerKeptRow, maxRescanDelay)
		scan.restartAt = time.Now().Add(delay)
	}
	return err
}

// collectFailedThenRecent continues after the first scan, with the work that is evicted last.
func (e *eviction) collectFailedThenRecent(ctx context.Context, scans []evictionScan) error {
	if err := e.collect(ctx, &scans[scanFailed], minKeepFailed); err != nil {
		return err
	}
	if !e.hasRoom() || !e.service.mayEvictRecent(scans) {
		return nil
	}

	if err := e.collect(ctx, &scans[scanRecent], minKeep); err != nil {
		return err
	}
	return e.collect(ctx, &scans[scanRecentFailed], minKeepFailed)
}

func (e *eviction) keyIsLive(key string, createdAt job.Time) bool {
	return key != "" && e.now < createdAt.Add(e.keyLifetime)
}

func (e *eviction) mayEvictRun(ctx context.Context, r *model.Run) bool {
	return !e.keyIsLive(r.IdempotencyKey, r.CreatedAt) && !e.runInUse(ctx, r.ID) && !e.service.isRunNeeded(ctx, r, e.now)
}

// addJob chooses a finished job for deletion, unless its run or batch is in use. A job that is still needed
// to detect duplicates is trimmed instead if it has completed, and is otherwise kept.
func (e *eviction) addJob(ctx context.Context, j query.FinishedJob) {
	if j.RunStep != nil && e.runInUse(ctx, j.RunStep.Run) {
		return
	}
	if j.Batch != 0 && e.batchInUse(ctx, j.Batch) {
		return
	}

	detectsDuplicates := e.keyIsLive(j.IdempotencyKey, j.CreatedAt) ||
		record.DedupKeyExpiry(j.Job) > e.now || record.IsUniqueByState(j.Job)
	switch {
	case !detectsDuplicates:
		e.deletedJobs = append(e.deletedJobs, j.ID)
		e.bytes += j.Bytes
	case j.State == job.Completed: // other jobs can be retried, so they need their payload
		e.trimmedJobs = append(e.trimmedJobs, j.ID)
		e.bytes += j.Bytes
	}
}

// runInUse reports whether a run, one of its ancestors or a run of its chain is unfinished.
func (e *eviction) runInUse(ctx context.Context, id job.ID) bool {
	return cachedInUse(ctx, e, id, e.service.machine.WorkflowRun, func(r *model.Run) bool {
		chainIsOpen := r.ChainTotals != nil && r.ChainTotals.OpenRuns > 0
		if !r.State.Ended() || r.HasUnprocessedRetry() || chainIsOpen {
			return true
		}
		return r.Parent != nil && e.runInUse(ctx, r.Parent.Run)
	})
}

// batchInUse reports whether a batch, an enclosing batch or one of their callbacks, which may read the
// results, is unfinished.
func (e *eviction) batchInUse(ctx context.Context, id job.ID) bool {
	unfinished := func(id job.ID) bool {
		return id != 0 && cachedInUse(ctx, e, id, e.service.machine.Job, func(j *model.Job) bool { return !j.State.Terminal() })
	}
	return cachedInUse(ctx, e, id, e.service.machine.Batch, func(b *model.Batch) bool {
		callbacks := []job.ID{b.Callbacks.Success, b.Callbacks.Failure, b.Callbacks.Complete}
		if !b.State.Ended() || b.Unfinished() > 0 || slices.ContainsFunc(callbacks, unfinished) {
			return true
		}
		return b.Parent != 0 && e.batchInUse(ctx, b.Parent)
	})
}

// cachedInUse checks a row once per step. A row that exists but cannot be read counts as in use.
func cachedInUse[T any](
	ctx context.Context, e *eviction, id job.ID, read func(context.Context, job.ID) (*T, error), check func(*T) bool,
) bool {
	inUse, ok := e.inUse[id]
	if ok {
		return inUse
	}

	if row, err := read(ctx, id); err == nil {
		inUse = check(row)
	} else {
		inUse = job.KindOf(err) != job.NotFound
	}
	e.inUse[id] = inUse
	return inUse
}

// apply removes the chosen rows.
func (e *eviction) apply(ctx context.Context) error {
	if e.rowsChosen() == 0 {
		return nil
	}

	s := e.service
	parts := []struct {
		ids        []job.ID
		newCommand func([]job.ID) command.Command
	}{
		{e.runs, func(ids []job.ID) command.Command {
			return &command.DeleteRuns{Runs: ids, AllNamespaces: true, FinishedBy: e.now}
		}},
		{e.batches, deleteBatchesCommand},
		{e.deletedJobs, func(ids []job.ID) command.Command { return &command.Delete{Jobs: ids, FinishedBy: e.now.Add(-minKeep)} }},
		{e.trimmedJobs, func(ids []job.ID) command.Command { return &command.Delete{Jobs: ids, Trim: true, FinishedBy: e.now} }},
	}
	for _, part := range parts {
		for ids := range slices.Chunk(part.ids, maxDeletesPerCommand) {
			results, err := s.propose(ctx, command.Item{Command: part.newCommand(ids)})
			if err != nil {
				return err
			}
			s.recordEvictions(int64(results[0].AffectedCount), e.now)
		}
	}

	for deleted := len(e.runs); deleted > 0; {
		var err error
		deleted, err = s.deleteOrphanRuns(ctx)
		if err != nil {
			return err
		}
	}
	return nil
}
