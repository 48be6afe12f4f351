package backupfile

import (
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
func keepRolloutLocks(ctx context.Context, tx *sql.Tx, exists map[string]bool, locks map[model.Key]*record.LockRow) error {
	for key, row := range locks {
		if namespace, _ := key.Split(); !exists[namespace] {
			continue
		}
		if err := terminateOvertakenTarget(ctx, tx, key, row.Uses[len(row.Uses)-1]); err != nil {
			return err
		}
		if err := database.WriteDoc(ctx, tx, "INSERT OR REPLACE INTO rollout_locks (doc, name) VALUES (?, ?)", row, key); err != nil {
			return err
		}
	}
	return nil
}

// terminateOvertakenTarget terminates the run that holds a lock in the backup, if the lock's latest use came
// after the backup. That run has already been admitted, so nothing else would stop it.
func terminateOvertakenTarget(ctx context.Context, tx *sql.Tx, lock model.Key, latest record.LockUse) error {
	old, _, err := database.ReadDoc[record.LockRow](ctx, tx, "SELECT doc FROM rollout_locks WHERE name = ?", lock)
	if err != nil || slices.Contains(old.Uses, latest) {
		return err
	}
	namespace, name := lock.Split()
	var holder *model.Run
	err = database.QueryRows(ctx, tx, "SELECT doc FROM runs WHERE key = ?", []any{record.EncodeRunConcurrencyKey(model.KeyOf(namespace, ""), name)}, func(row database.RowScanner) (bool, error) {
		r, err := database.DecodeRow[model.Run](row)
		if err == nil && (r.State != job.RunPending || r.HasMessage(model.RunAdmit)) {
			holder = r
		}
		return holder == nil, err
	})
	if holder == nil || err != nil {
		return err
	}
	m := model.RunMessage{Kind: model.RunCancel, Terminate: true, Text: "another rollout took the lock after the backup that was restored"}
	holder.Inbox = append(holder.Inbox, m)
	holder.NoteInboxMessage(&m)
	return database.WriteDoc(ctx, tx, "UPDATE runs SET doc = ?, wake = ? WHERE id = ?", holder, record.RunWakeTime(holder), holder.ID)
}
