package backupfile

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// PauseSchedules pauses all schedules in a backup file indefinitely, including those with a timed
// pause, and returns how many it changed. The file must not be in use. When a schedule is resumed
// later, it skips the ticks that it has missed since the backup was created.
func PauseSchedules(ctx context.Context, path, reason string) (n int, err error) {
	err = EditInTx(ctx, path, func(tx *sql.Tx) (err error) {
		n, err = pauseAllSchedules(ctx, tx, reason)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("pause the schedules in the backup: %w", err)
	}
	return n, nil
}

// EditInTx calls the change function in a transaction on a backup file and then updates the file's
// trailer. The file must not be in use.
func EditInTx(ctx context.Context, path string, change func(*sql.Tx) error) error {
	if err := verifyAndRemoveTrailer(ctx, path); err != nil {
		return err
	}
	if err := database.EditFile(ctx, path, change); err != nil {
		return database.ExplainError(path, err)
	}
	return AddTrailer(ctx, path)
}

func pauseAllSchedules(ctx context.Context, tx *sql.Tx, reason string) (int, error) {
	var now int64
	if err := tx.QueryRowContext(ctx, "SELECT last_time FROM meta").Scan(&now); err != nil {
		return 0, err
	}
	var list []*model.Schedule
	err := database.ForEachRow(ctx, tx, "SELECT doc FROM schedules ORDER BY name", func(r database.RowScanner) error {
		s, err := database.DecodeRow[model.Schedule](r)
		if err == nil && (!s.Paused || s.PausedUntil != 0) {
			list = append(list, s)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	for _, s := range list {
		if !s.Paused {
			s.Paused, s.PauseReason, s.PausedAt = true, reason, job.Time(now)
		}
		s.PausedUntil = 0
		if s.Queued != 0 { // pausing a schedule always drops its queued tick
			s.Queued, s.QueuedRun = 0, nil
			s.Ticks.Paused++
		}
		doc, err := s.MarshalMsg(nil)
		if err != nil {
			return 0, err
		}
		if _, err := tx.ExecContext(ctx, "UPDATE schedules SET doc = ? WHERE name = ?", record.AppendChecksum(doc), s.Key()); err != nil {
			return 0, err
		}
	}
	return len(list), nil
}
