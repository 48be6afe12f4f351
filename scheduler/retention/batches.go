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

// batchExpiry returns the earliest time at which b can expire. Each terminal job state has its own
// retention period. A batch is kept for the longest period that applies to any of its jobs. It is
// always kept at least as long as a completed job.
func batchExpiry(_ context.Context, r *retentionRules, b *model.Batch, now job.Time) rowExpiry {
	keep := r.namespaceRetention(b.Namespace, job.Completed)
	due := now.Add(max(1, keep)) // an unfinished batch cannot expire before this time, even if it finishes right now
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
