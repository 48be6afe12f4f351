package fsm

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
)

// corruptFile exists next to a database that was already corrupt when it arrived as a snapshot.
const corruptFile = "CORRUPT"

func (g generation) corruptPath() string { return filepath.Join(g.dir, g.name(), corruptFile) }

// CorruptSnapshot reports whether the database came from a snapshot whose rows contradict each
// other, and no verification has succeeded since. The result survives restarts.
//
// Such a snapshot is installed anyway. If a bug had corrupted every node, rejecting it would make
// it impossible to replace any of them.
func (m *Machine) CorruptSnapshot() bool { return m.corruptSnapshot.Load() }

// markIfCorrupt checks the rows of a generation that is not in use yet.
func (m *Machine) markIfCorrupt(ctx context.Context, g generation) error {
	err := runFileChecks(ctx, g.path(), func(ctx context.Context, tx *sql.Tx) error {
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
	if err := os.WriteFile(g.corruptPath(), nil, 0o600); err != nil {
		return err
	}
	return syncPath(filepath.Dir(g.corruptPath()))
}

// loadCorruptMark reads the mark of the generation in use.
func (m *Machine) loadCorruptMark() {
	_, err := os.Stat(m.dir.corruptPath())
	m.corruptSnapshot.Store(err == nil)
}

// clearCorruptMark removes the mark after a successful verification.
func (m *Machine) clearCorruptMark() {
	if err := os.Remove(m.dir.corruptPath()); err == nil || errors.Is(err, fs.ErrNotExist) {
		m.corruptSnapshot.Store(false)
	}
}
