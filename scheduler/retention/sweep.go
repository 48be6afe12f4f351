package retention

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// maxDeletedRunBytesPerEntry limits the total size of the runs or batches that one log entry deletes,
// because the state machine reads each row in order to delete it. The last row may exceed the limit.
const maxDeletedRunBytesPerEntry = 4 << 20

func (s *Service) newSweep(ctx context.Context) *query.Sweep {
	return &query.Sweep{
		Now:   s.machine.Now(),
		Rules: s.currentRules(),
		Kept:  &s.kept,
		Pause: func() { ctxutil.Sleep(ctx, pauseBetweenSweepPages) },
	}
}

// deleter collects the IDs of runs or batches, and deletes them in small, paced log entries.
type deleter struct {
	service    *Service
	newCommand func([]job.ID) command.Command
	sweep      *query.Sweep // if not nil, its rules are refreshed after each entry

	ids          []job.ID
	bytes        int
	deletedCount int
}

func (d *deleter) add(ctx context.Context, id job.ID, bytes int) error {
	d.ids = append(d.ids, id)
	d.bytes += bytes
	if len(d.ids) < maxDeletesPerCommand && d.bytes < maxDeletedRunBytesPerEntry {
		return nil
	}
	return d.flush(ctx)
}

func (d *deleter) flush(ctx context.Context) error {
	if len(d.ids) == 0 {
		return nil
	}

	results, err := d.service.propose(ctx, command.Item{Command: d.newCommand(d.ids)})
	if err != nil {
		return err
	}
	d.ids = nil
	d.bytes = 0
	d.deletedCount += results[0].AffectedCount

	ctxutil.Sleep(ctx, pauseBetweenSweepPages)
	if d.sweep != nil {
		d.sweep.Rules = d.service.currentRules()
	}
	return ctx.Err()
}
