package server_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestBackupToAnotherFileSystem(t *testing.T) {
	testenv.UseDisk(t)
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		dir, err := os.MkdirTemp("/dev/shm", "orrery") //nolint:usetesting // it must be another file system
		if err != nil {
			t.Skipf("needs /dev/shm as a second file system: %v", err)
		}
		defer os.RemoveAll(dir)
		ctx, n := t.Context(), sim.StartStandalone(func(cfg *server.Config) { cfg.BackupEvery = -1 })
		path := filepath.Join(dir, "backup.db")
		succeeds(n.Backups().Write(ctx, path, time.Now()))(t)
		if content, _ := os.ReadFile(path); !isCompressed(content) {
			t.Error("the backup is not compressed")
		}
		mustSucceed(t, backupfile.Decompress(ctx, path, func(int64) error { return nil }))
		if _, err := backupfile.Verify(ctx, path); err != nil {
			t.Error(err)
		}
		if left, _ := os.ReadDir(filepath.Join(n.Config.Data, datadir.ScratchDir)); len(left) > 0 {
			t.Errorf("files were left in the scratch directory: %v", left)
		}
	})
}
