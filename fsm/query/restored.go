package query

import (
	"context"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlRestoredPendingJobs = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND claims IS NOT NULL AND id <= ?`
	sqlRestoredOtherJobs   = `SELECT doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND id <= ? AND (state < 5 OR finished_at >= ?)`
	sqlRestoredRuns        = `SELECT doc FROM runs INDEXED BY runs_state WHERE state <> 7 AND state IN (1, 2, 3, 4, 5, 6, 9) AND id <= ?`
)

// EachRestoredJob calls f for the jobs that were unfinished at the last restore or recovery, as of the last
// flush. It omits completed jobs, damaged jobs, and pending jobs without constraints.
func (rd *Reader) EachRestoredJob(ctx context.Context, settings *model.SettingsRow, f func(*model.Job)) error {
	visit := func(r database.RowScanner) (bool, error) {
		if j, err := database.DecodeRow[model.Job](r); err == nil {
			f(j)
		}
		return true, nil
	}

	queries := []conditions{
		{sqlRestoredPendingJobs, []any{settings.RestoreIndex}},
		{sqlRestoredOtherJobs, []any{settings.RestoreIndex, settings.RestoredAt}},
	}
	for _, q := range queries {
		if err := rd.live.QueryRows(ctx, record.WithJobPayloads(q.sql), q.args, visit); err != nil {
			return err
		}
	}
	return nil
}

// EachRestoredRun calls f for the runs that were unfinished at the last restore or recovery, and are unfinished
// or cancelled as of the last flush. It omits damaged runs.
func (rd *Reader) EachRestoredRun(ctx context.Context, settings *model.SettingsRow, f func(*model.Run)) error {
	return rd.live.QueryRows(ctx, sqlRestoredRuns, []any{settings.RestoreIndex}, func(row database.RowScanner) (bool, error) {
		run, err := database.DecodeRow[model.Run](row)
		if err == nil && (!run.State.Ended() || run.FinishedAt >= settings.RestoredAt) {
			f(run)
		}
		return true, nil
	})
}
