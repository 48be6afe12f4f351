package backupfile

import (
	"cmp"
	"context"
	"database/sql"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// keepRolloutLocks adds the running cluster's rollout locks to a backup. A restore does not change the agents'
// machines, so the backup's rollouts must not undo the later ones.
func keepRolloutLocks(ctx context.Context, tx *sql.Tx, locks map[model.Key]*record.LockRow) error {
	exists, err := readNamespaces(ctx, tx)
	if err != nil {
		return err
	}
	for key, row := range locks {
		if namespace, _ := key.Split(); !exists[cmp.Or(namespace, job.DefaultNamespace)] {
			continue
		}
		if err := terminateOvertakenTarget(ctx, tx, key, row.Uses[len(row.Uses)-1]); err != nil {
			return err
		}
		doc, err := row.MarshalMsg(nil)
		if err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "INSERT OR REPLACE INTO rollout_locks VALUES (?, ?)", string(key), record.AppendChecksum(doc)); err != nil {
			return err
		}
	}
	return nil
}

// terminateOvertakenTarget terminates the run that holds a lock in the backup, if the lock's latest use came
// after the backup. That run has already been admitted, so nothing else would stop it.
func terminateOvertakenTarget(ctx context.Context, tx *sql.Tx, lock model.Key, latest record.LockUse) error {
	known, err := findRow(ctx, tx, "SELECT doc FROM rollout_locks WHERE name = ?", string(lock), database.DecodeRow[record.LockRow],
		func(l *record.LockRow) bool { return slices.Contains(l.Uses, latest) })
	if known != nil || err != nil {
		return err
	}
	namespace, name := lock.Split()
	holder, err := findRow(ctx, tx, "SELECT doc FROM runs WHERE key = ?", record.EncodeRunConcurrencyKey(model.KeyOf(namespace, ""), name), database.DecodeRow[model.Run],
		func(r *model.Run) bool { return r.State != job.RunPending || r.HasMessage(model.RunAdmit) })
	if holder == nil || err != nil {
		return err
	}
	m := model.RunMessage{Kind: model.RunCancel, Terminate: true, Text: "another rollout took the lock after the backup that was restored"}
	holder.Inbox = append(holder.Inbox, m)
	holder.NoteInboxMessage(&m)
	doc, err := holder.MarshalMsg(nil)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, "UPDATE runs SET doc = ?, wake = ? WHERE id = ?", record.AppendChecksum(doc), int64(record.RunWakeTime(holder)), int64(holder.ID))
	return err
}

// findRow returns the first row of a query for which match is true, or nil.
func findRow[T any](ctx context.Context, tx *sql.Tx, query, arg string, decode func(database.RowScanner, ...any) (*T, error), match func(*T) bool) (found *T, err error) {
	err = database.QueryRows(ctx, tx, query, []any{arg}, func(r database.RowScanner) (bool, error) {
		row, err := decode(r)
		if err == nil && match(row) {
			found = row
		}
		return found == nil, err
	})
	return found, err
}
