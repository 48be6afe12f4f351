package retention

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// maxDeletedRunBytesPerEntry limits the total stored size of the workflow runs that one log entry
// deletes. The limit is needed because the state machine reads each run in order to delete it. The
// last run in an entry may take the entry over the limit.
const maxDeletedRunBytesPerEntry = 4 << 20

// deleteOrphanRunsLoop deletes the descendants of deleted workflow runs. The loop stores no
// progress, because it can always find the remaining work by looking for runs whose parent is
// missing. Deletion therefore resumes after a restart or a restore.
func (s *Service) deleteOrphanRunsLoop(ctx context.Context, _ uint64) error {
	for {
		err := s.deleteOrphanRuns(ctx)
		if err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "failed to delete the child runs of a deleted run; retrying", obs.Err(err))
		}
		pause := time.Second
		if err != nil {
			pause = sweepInterval
		}
		if !ctxutil.Sleep(ctx, pause) {
			return nil
		}
	}
}

// deleteOrphanRuns deletes orphans, which are workflow runs whose parent is missing. It scans the
// database for orphans once. It then watches the event feed, and deletes the children of each run
// that is deleted. Deleting an orphan also emits an event, so the orphan's own children are deleted
// next.
//
// It returns nil when the caller should start a new scan.
func (s *Service) deleteOrphanRuns(ctx context.Context) error {
	deletions := s.machine.Feed().SubscribeTypes(s.machine.Feed().LastEvent(), job.RunDeleted)
	// An unfinished orphan cannot be deleted yet, so skipping one starts a timer for a retry. The
	// timer cancels the context below, which makes this function return. The caller then starts a
	// new scan and finds the orphan again.
	follow, rescan := context.WithCancel(ctx)
	defer rescan()
	var timer *time.Timer
	defer func() {
		if timer != nil {
			timer.Stop()
		}
	}()
	deleteChildren := func(parents []job.ID) error {
		skipped, err := s.deleteChildRuns(ctx, parents)
		if skipped && timer == nil {
			timer = time.AfterFunc(sweepInterval, rescan)
		}
		return err
	}

	if err := s.machine.Flush(ctx); err != nil {
		return err
	}
	for after := job.ID(0); ; {
		parents, next, err := s.machine.Query().DeletedParentRunIDs(ctx, after, sweepPageSize)
		if err == nil {
			err = deleteChildren(parents)
		}
		if err != nil {
			return err
		}
		if after = next; after == 0 || !ctxutil.Sleep(ctx, pauseBetweenSweepPages) {
			break
		}
	}
	for {
		events, err := deletions.Next(follow)
		if err != nil || !ctxutil.Sleep(ctx, pauseBetweenSweepPages) {
			return nil //nolint:nilerr // a scan replaces events that were trimmed or hidden by a restore
		}
		parents := make([]job.ID, len(events))
		for i := range events {
			parents[i] = events[i].Subject.ID
		}
		// Flush first, because child runs are listed from the database, which may not have the
		// newest runs yet.
		if err := s.machine.Flush(ctx); err != nil {
			return err
		}
		if err := deleteChildren(parents); err != nil {
			return err
		}
	}
}

// deleteChildRuns deletes the direct children of parent runs that have already been deleted. It
// proposes small log entries and pauses after each entry. It reports whether the state machine
// skipped any child.
func (s *Service) deleteChildRuns(ctx context.Context, parents []job.ID) (skipped bool, err error) {
	var ids []job.ID
	size := 0
	propose := func() error {
		if len(ids) == 0 {
			return nil
		}
		results, err := s.propose(ctx, command.Item{Command: &command.DeleteRuns{Runs: ids, AllNamespaces: true}})
		if err != nil {
			return err
		}
		skipped = skipped || int(results[0].AffectedCount) < len(ids)
		ids, size = nil, 0
		ctxutil.Sleep(ctx, pauseBetweenSweepPages)
		return ctx.Err()
	}
	for _, parent := range parents {
		for after, more := job.ID(0), true; more; {
			children, err := s.machine.Query().ChildRuns(ctx, parent, after, maxDeletesPerCommand)
			if err != nil {
				return false, err
			}
			more = len(children) == maxDeletesPerCommand
			for _, child := range children {
				ids, size, after = append(ids, child.ID), size+child.StoredBytes, child.ID
				if len(ids) < maxDeletesPerCommand && size < maxDeletedRunBytesPerEntry {
					continue
				}
				if err := propose(); err != nil {
					return false, err
				}
			}
		}
	}
	err = propose()
	return skipped, err
}
