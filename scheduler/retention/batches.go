package retention

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func (s *Service) batches() *table[*job.Batch] {
	return &table[*job.Batch]{
		list: s.machine.AllBatches, judge: judgeBatch,
		remove: func(ids []job.ID) command.Command { return &command.DeleteBatches{Batches: ids, Anywhere: true} },
	}
}

// judgeBatch keeps a batch for as long as its jobs, by the states in which they ended, and at least like a completed job.
func judgeBatch(_ context.Context, r *rules, b *job.Batch, now job.Time) verdict {
	keep := r.keptIn(b.Namespace, job.Completed)
	due := now.Add(max(1, keep)) // it may end at any moment, also once more
	if b.State.Ended() {
		for _, state := range job.States {
			if b.Jobs[state] > 0 {
				keep = max(keep, r.keptIn(b.Namespace, state))
			}
		}
		due = min(due, b.EndedAt.Add(keep))
	}
	return verdict{b.ID, b.Namespace, due}
}
