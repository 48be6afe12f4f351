package backupfile

import (
	"cmp"
	"context"
	"database/sql"

	"github.com/orrery-io/orrery/api/job"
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
