package retention

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (s *Service) newBatchSweeper() *tableSweeper[*model.Batch] {
	return &tableSweeper[*model.Batch]{
		listRows: s.machine.Query().AllBatches, expiryOf: batchExpiry,
		newDeleteCommand: func(ids []job.ID) command.Command { return &command.DeleteBatches{Batches: ids, AllNamespaces: true} },
	}
}

// batchExpiry returns the earliest time at which the batch b can expire. Jobs have a different
// retention period for each terminal state, and a batch uses the longest period among its jobs. The
// minimum is the period for completed jobs.
func batchExpiry(_ context.Context, r *retentionRules, b *model.Batch, now job.Time) rowExpiry {
	keep := r.namespaceRetention(b.Namespace, job.Completed)
	due := now.Add(max(1, keep)) // the earliest that an unfinished batch could expire, which assumes that it finishes right now
	if b.State.Ended() {
		for _, state := range job.States {
			if b.Jobs[state] > 0 {
				keep = max(keep, r.namespaceRetention(b.Namespace, state))
			}
		}
		due = min(due, b.FinishedAt.Add(keep))
	}
	return rowExpiry{b.ID, b.Namespace, due}
}
