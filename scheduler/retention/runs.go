package retention

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (s *Service) newRunSweeper() *tableSweeper[*model.Run] {
	return &tableSweeper[*model.Run]{
		listRows: s.machine.Query().AllRuns, expiryOf: s.runExpiry,
		newDeleteCommand: func(ids []job.ID) command.Command { return &command.DeleteRuns{Runs: ids, AllNamespaces: true} },
	}
}

// runStateToJobState maps each terminal state of a workflow run to the corresponding job state. By
// default, a run is kept as long as a job in that state.
var runStateToJobState = map[job.RunState]job.State{
	job.RunCompleted: job.Completed, job.RunFailed: job.Failed, job.RunCancelled: job.Cancelled, job.RunTimedOut: job.TimedOut,
}

// minChainedRunRetention is the shortest retention period for a chained workflow run. A chained run
// is one that was started by a trigger or by a step with `wait: false`.
//
// When a run emits an event, triggers read the run to find out which chain the event belongs to. If
// the run were already deleted, the trigger would start a new chain. A cycle of triggers could then
// escape the chain limits.
const minChainedRunRetention = 10 * job.Minute

// runExpiry returns when a workflow run may be deleted. The retention period comes from the
// workflow definition. If the definition sets no period, the run is kept as long as a job in the
// same state.
//
// A child run is kept as long as its parent, because the parent may need to roll back the child. A
// superseded child (see IsSuperseded) does not wait for its parent. It is kept for at least
// minChainedRunRetention.
func (s *Service) runExpiry(ctx context.Context, r *retentionRules, run *model.Run, now job.Time) rowExpiry {
	var minimum job.Duration
	if run.Cause.Kind == "event" || run.Cause.Kind == "run" {
		minimum = minChainedRunRetention
	}
	keep := func(state job.State) job.Duration {
		return max(minimum, cmp.Or(run.Retention, r.namespaceRetention(run.Namespace, state)))
	}
	// Do not return a time that is later than the run's actual expiry. The final state is not known
	// yet, so assume that the run finishes right now, in the state with the shortest retention
	// period. Assume this even for a finished run, because a retry can make it finish again in a
	// different state.
	due := now.Add(max(1, min(keep(job.Completed), keep(job.Failed), keep(job.Cancelled), keep(job.TimedOut))))
	if run.State.Ended() && !run.HasUnprocessedRetry() {
		due = min(due, run.FinishedAt.Add(keep(cmp.Or(runStateToJobState[run.State], job.Failed))))
	}
	if due <= now && run.Parent != nil {
		switch parent, err := s.machine.WorkflowRun(ctx, run.Parent.Run); {
		case err == nil && run.IsSuperseded(parent):
			due = run.FinishedAt.Add(minChainedRunRetention)
		case err == nil:
			due = max(now+1, s.runExpiry(ctx, r, parent, now).expiresAt)
		case job.KindOf(err) != job.NotFound:
			due = now + 1
		}
	}
	return rowExpiry{run.ID, run.Namespace, due}
}
