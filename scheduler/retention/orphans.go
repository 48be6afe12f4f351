package retention

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// deleteOrphanRunsLoop deletes the descendants of deleted workflow runs. The database lists the deleted
// runs that still have children, so deletion resumes after a restart or a restore.
func (s *Service) deleteOrphanRunsLoop(ctx context.Context, _ uint64) error {
	for {
		awaitDeletion := leader.Watch(ctx, s.machine.Feed(), job.RunDeleted)
		deleted, err := s.deleteOrphanRuns(ctx)
		pause := pauseBetweenSweepPages
		if err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "failed to delete the child runs of a deleted run; retrying", obs.Err(err))
			pause = sweepInterval
		} else if deleted == 0 {
			// The timeout covers orphans that were unfinished, and deleted namespaces, which have no events.
			awaitDeletion(sweepInterval)
		}

		if !ctxutil.Sleep(ctx, pause) {
			return nil
		}
	}
}

// deleteOrphanRuns deletes the finished runs whose parent is missing, and returns their number.
func (s *Service) deleteOrphanRuns(ctx context.Context) (int, error) {
	if err := s.machine.Flush(ctx); err != nil {
		return 0, err
	}

	d := deleter{
		service:    s,
		newCommand: func(ids []job.ID) command.Command { return &command.DeleteRuns{Runs: ids, AllNamespaces: true} },
	}
	var after job.ID
	for {
		parents, err := s.machine.Query().DeletedParentRunIDs(ctx, after, sweepPageSize)
		if err != nil {
			return 0, err
		}
		for _, parent := range parents {
			if err := s.deleteChildRuns(ctx, &d, parent); err != nil {
				return 0, err
			}
			after = parent
		}
		if len(parents) < sweepPageSize {
			break
		}
	}

	err := d.flush(ctx)
	return d.deletedCount, err
}

func (s *Service) deleteChildRuns(ctx context.Context, d *deleter, parent job.ID) error {
	var after job.ID
	for {
		children, err := s.machine.Query().ChildRuns(ctx, parent, after, maxDeletesPerCommand)
		if err != nil {
			return err
		}
		for _, child := range children {
			if err := d.add(ctx, child.ID, child.StoredBytes); err != nil {
				return err
			}
			after = child.ID
		}
		if len(children) < maxDeletesPerCommand {
			return nil
		}
	}
}
