package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm"
)

func TestRebuildRejectsBackupWithoutClusterData(t *testing.T) {
	dir := t.TempDir()
	backup := filepath.Join(dir, "backup.db")
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: filepath.Join(dir, "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if err := m.BackupFromWriter(t.Context(), backup, time.Now(), "test"); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), Config{Data: filepath.Join(dir, "data"), Backup: backup}); err == nil || !strings.Contains(err.Error(), "contains no data") {
		t.Errorf("Open() = %v, want the empty backup to be rejected", err)
	}
}

func TestPrivateBackupErrorSuggestsCopy(t *testing.T) {
	for cause, want := range map[error]string{os.ErrPermission: "sudo install -m 600 -o ", os.ErrNotExist: "check the path"} {
		if err := explainUnreadableBackup("b.db", &os.PathError{Op: "open", Path: "b.db", Err: cause}); !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
