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
		if err := database.WriteDoc(ctx, tx, "INSERT OR REPLACE INTO rollout_locks (doc, name) VALUES (?, ?)", row, key); err != nil {
			return err
		}
	}
	return nil
}

// TerminateRollouts terminates a backup file's unfinished runs that have a rollout step, even if they have not
// reached it or it is in a child workflow. Their machines may have received a newer release since,
// of which no record is left.
func TerminateRollouts(ctx context.Context, path string) error {
	return EditInTx(ctx, path, func(tx *sql.Tx) error { return terminateRollouts(ctx, tx) })
}

func terminateRollouts(ctx context.Context, tx *sql.Tx) error {
	runs, err := unfinishedRuns(ctx, tx)
	if err != nil {
		return err
	}
	outlines := outlineLoader(ctx, tx)
	var ids []job.ID
	for ref := range runs {
		mayRollOut, err := outlines.MayRollOut(ref)
		if err != nil {
			return err
		}
		if mayRollOut {
			ids = append(ids, runs[ref]...)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		if err := terminateRoot(ctx, tx, id); err != nil {
			return err
		}
	}
	return nil
}

// terminateRoot terminates the top-level run of the given run, because a parent could retry its child.
func terminateRoot(ctx context.Context, tx *sql.Tx, id job.ID) error {
	r, found, err := database.ReadDoc[model.Run](ctx, tx, "SELECT doc FROM runs WHERE id = ?", id)
	switch {
	case !found, r.State.Ended(), r.TerminateInInbox:
		return err
	case r.Parent != nil:
		return terminateRoot(ctx, tx, r.Parent.Run)
	}
	m := model.RunMessage{Kind: model.RunCancel, Terminate: true, Text: "the rollout was restored from a backup, and could replace a newer release; start a new one"}
	r.Inbox = append(r.Inbox, m)
	r.NoteInboxMessage(&m)
	return database.WriteDoc(ctx, tx, "UPDATE runs SET doc = ?, wake = ? WHERE id = ?", r, record.RunWakeTime(r), r.ID)
}
