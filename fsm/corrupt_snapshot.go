package fsm

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/obs"
)

// CorruptSnapshot reports whether the database came from a snapshot whose rows contradict each
// other, and no verification has succeeded since. The result survives restarts.
//
// Such a snapshot is installed anyway. If a bug had corrupted every node, rejecting it would make
// it impossible to replace any of them.
func (m *Machine) CorruptSnapshot() bool { return m.corruptSnapshot.Load() }

// markIfCorrupt checks the rows of a generation that is not in use yet.
func (m *Machine) markIfCorrupt(ctx context.Context, g database.Generation) error {
	err := database.RunFileChecks(ctx, g.Path(), func(ctx context.Context, tx database.Queryer) error {
		var index uint64
		if err := tx.QueryRowContext(ctx, "SELECT applied_index FROM meta").Scan(&index); err != nil {
			return err
		}
		_, err := checkConsistent(ctx, tx, index)
		return err
	})
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != CodeInconsistent {
		return err
	}
	m.log.ErrorContext(ctx, "the snapshot from the leader is corrupt; run `orrery cluster verify`", obs.Err(err))
	return g.MarkCorrupt()
}
