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
	err = EditInTx(ctx, path, func(tx *sql.Tx) error {
		var now job.Time
		if err := tx.QueryRowContext(ctx, "SELECT last_time FROM meta").Scan(&now); err != nil {
			return err
		}
		return editDocs(ctx, tx, "schedules", func(s *model.Schedule) {
			if !s.Paused {
				s.Paused, s.PauseReason, s.PausedAt = true, reason, now
			} else if s.PausedUntil == 0 {
				return
			}
			n++
			s.PausedUntil = 0
			if s.Queued != 0 { // pausing a schedule always drops its queued tick
				s.Queued, s.QueuedRun = 0, nil
				s.Ticks.Paused++
			}
		})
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

// editDocs passes each document of a table to change and stores the result.
func editDocs[T any, P record.DocumentPtr[T]](ctx context.Context, tx *sql.Tx, table string, change func(*T)) error {
	return filterDocs[T, P](ctx, tx, table, func(row *T) bool {
		change(row)
		return true
	})
}

// filterDocs is like editDocs, but deletes a row if keep returns false. It holds only one document in
// memory at a time.
func filterDocs[T any, P record.DocumentPtr[T]](ctx context.Context, tx *sql.Tx, table string, keep func(*T) bool) error {
	names, err := database.Collect(ctx, tx, database.Column[any], "SELECT name FROM "+table)
	for _, name := range names {
		if err := database.EditDoc[T, P](ctx, tx, table, "name", []any{name}, keep); err != nil {
			return fmt.Errorf("row %.40q of table %s: %w", name, table, err)
		}
	}
	return err
}
