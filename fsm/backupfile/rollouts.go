package backupfile

import (
	"cmp"
	"context"
	"database/sql"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// keepRolloutLocks adds the running cluster's rollout locks to a backup. A restore does not change the agents'
// machines, so the backup's rollouts must not undo the later ones.
func keepRolloutLocks(ctx context.Context, tx *sql.Tx, namespaces map[string]bool, locks map[model.Key]*record.LockRow) error {
	for key, row := range locks {
		if namespace, _ := key.Split(); !namespaces[namespace] {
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
	roots, err := RolloutRoots(ctx, tx)
	if err != nil {
		return err
	}

	for _, run := range roots {
		message := RolloutTermination()
		run.Inbox = append(run.Inbox, message)
		run.NoteInboxMessage(&message)
		err := database.WriteDoc(ctx, tx, "UPDATE runs SET doc = ?, wake = ? WHERE id = ?", run, record.RunWakeTime(run), run.ID)
		if err != nil {
			return err
		}
	}
	return nil
}

// RolloutTermination returns the message that terminates one of the RolloutRoots.
func RolloutTermination() model.RunMessage {
	const reason = "the rollout is from before a restore or recovery, and could replace a newer release; start a new one"
	return model.RunMessage{Kind: model.RunCancel, Terminate: true, Text: reason}
}

// RolloutRoots returns the runs to terminate so that no unfinished run reaches a rollout step, ordered by ID.
// They are top-level runs, because a parent could retry its child.
func RolloutRoots(ctx context.Context, q database.Queryer) ([]*model.Run, error) {
	runs, err := unfinishedRuns(ctx, q)
	if err != nil {
		return nil, err
	}

	outlines := outlineLoader(ctx, q)
	roots := map[job.ID]*model.Run{}
	for ref, ids := range runs {
		mayRollOut, err := outlines.MayRollOut(ref)
		if err != nil {
			return nil, err
		}
		if !mayRollOut {
			continue
		}
		for _, id := range ids {
			if err := addRoot(ctx, q, roots, id); err != nil {
				return nil, err
			}
		}
	}

	return slices.SortedFunc(maps.Values(roots), func(a, b *model.Run) int { return cmp.Compare(a.ID, b.ID) }), nil
}

// addRoot adds the top-level run of the given run, unless it has ended or is being terminated.
func addRoot(ctx context.Context, q database.Queryer, roots map[job.ID]*model.Run, id job.ID) error {
	run, found, err := database.ReadDoc[model.Run](ctx, q, "SELECT doc FROM runs WHERE id = ?", id)
	switch {
	case err != nil && database.IsMissingOrDamaged(database.ExplainError("", err)): // must not prevent a recovery
		return nil
	case !found, run.State.Ended(), run.TerminateInInbox:
		return err
	case run.Parent != nil:
		return addRoot(ctx, q, roots, run.Parent.Run)
	}
	roots[id] = run
	return nil
}
