package machinetest

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// StrictDryRunRestore is like fsm.DryRunRestore, but treats an anomaly as an error.
func StrictDryRunRestore(ctx context.Context, path string, info backupfile.Info) error {
	found, err := fsm.DryRunRestore(ctx, path, info)
	if err == nil && found.Count > 0 {
		return fmt.Errorf("anomalies: %+v", found)
	}
	return err
}

// AlteredBackup writes a copy of a backup, calls the change function to modify the copy, and
// updates the copy's checksum. It returns the path of the copy.
func AlteredBackup(t *testing.T, content []byte, change func(*sql.DB)) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "altered")
	WriteFile(t, path, string(content))

	EditBackupFile(t, path, func() {
		db, err := sql.Open("sqlite", path)
		testenv.NoError(t, err)
		db.SetMaxOpenConns(1)
		change(db)
		testenv.NoError(t, db.Close())
	})
	return path
}

// ValidateBackup runs the checks that a restore performs before it changes any state.
func ValidateBackup(t *testing.T, path string) (backupfile.Info, error) {
	t.Helper()
	info, err := backupfile.Verify(t.Context(), path)
	if err == nil {
		info.Anomalies, err = fsm.DryRunRestore(t.Context(), path, info)
	}
	if err != nil && job.KindOf(err) != job.Invalid {
		t.Fatalf("got error %v, want kind Invalid", err)
	}
	return info, err
}

// WriteBackupFile writes a backup of the current state and returns its path.
func (h *Harness) WriteBackupFile() string {
	h.T.Helper()
	path := filepath.Join(h.T.TempDir(), "backup.db")
	_, err := h.Machine.Backup(h.T.Context(), path, time.UnixMilli(int64(h.Now)), "v9")
	testenv.NoError(h.T, err)
	return path
}

// EditBackupFile lets a test modify a backup without invalidating its checksum. It removes the
// checksum trailer, calls change(), and appends a new trailer.
func EditBackupFile(t *testing.T, path string, change func()) {
	t.Helper()
	info, err := os.Stat(path)
	testenv.NoError(t, err)
	testenv.NoError(t, os.Truncate(path, info.Size()-backupfile.TrailerSize))

	change()
	testenv.NoError(t, backupfile.AddTrailer(t.Context(), path))
}
