package retention

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// sweepRuns deletes the runs that have expired or whose namespace no longer exists.
func (s *Service) sweepRuns(ctx context.Context) error {
	oldest, err := s.machine.Query().OldestRunID(ctx)
	if err != nil {
		return err
	}

	sweep := s.newSweep(ctx)
	d := deleter{
		service: s,
		sweep:   sweep,
		newCommand: func(ids []job.ID) command.Command {
			return &command.DeleteRuns{Runs: ids, AllNamespaces: true, OldestRun: oldest, FinishedBy: sweep.Now}
		},
	}

	err = s.machine.Query().EachRunOfDeletedNamespaces(ctx, func(r query.RowSize) error {
		return d.add(ctx, r.ID, r.StoredBytes)
	})
	if err != nil {
		return err
	}

	err = s.machine.Query().EachExpiredRun(ctx, d.sweep, func(r *model.Run) error {
		if s.isRunNeeded(ctx, r, d.sweep.Now) {
			return nil
		}
		return d.add(ctx, r.ID, r.Msgsize())
	})
	if err != nil {
		return err
	}
	return d.flush(ctx)
}

// minChainedRunRetention is the shortest retention period for a chained workflow run. A chained run
// is one that was started by a trigger or by a step with `wait: false`.
//
// When a run emits an event, triggers read the run to find out which chain the event belongs to. If
// the run were already deleted, the trigger would start a new chain. A cycle of triggers could then
// escape the chain limits.
const minChainedRunRetention = 10 * job.Minute

// isRunNeeded reports whether a run must be kept although its retention period has expired.
//
// A child run is kept as long as its parent, because the parent may need to roll back the child. A
// superseded child (see IsSuperseded) does not wait for its parent. It is kept for at least
// minChainedRunRetention.
func (s *Service) isRunNeeded(ctx context.Context, run *model.Run, now job.Time) bool {
	recent := now < run.FinishedAt.Add(minChainedRunRetention)
	chained := run.Cause.Kind == "event" || run.Cause.Kind == "run"
	if run.HasUnprocessedRetry() || (recent && chained) {
		return true
	}

	if run.Parent == nil {
		return false
	}
	parent, err := s.machine.WorkflowRun(ctx, run.Parent.Run)
	if err != nil {
		return job.KindOf(err) != job.NotFound
	}
	return recent || !run.IsSuperseded(parent)
}
