package retention

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

func deleteBatchesCommand(ids []job.ID) command.Command {
	return &command.DeleteBatches{Batches: ids, AllNamespaces: true}
}

// sweepBatches deletes the batches that have expired or whose namespace no longer exists.
func (s *Service) sweepBatches(ctx context.Context) error {
	d := deleter{service: s, sweep: s.newSweep(ctx), newCommand: deleteBatchesCommand}
	err := s.machine.Query().EachBatchOfDeletedNamespaces(ctx, func(r query.RowSize) error {
		return d.add(ctx, r.ID, r.StoredBytes)
	})
	if err != nil {
		return err
	}

	err = s.machine.Query().EachExpiredBatch(ctx, d.sweep, func(b *model.Batch) error { return d.add(ctx, b.ID, b.Msgsize()) })
	if err != nil {
		return err
	}
	return d.flush(ctx)
}
