package featuretest_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/client"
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
		succeeds(n.Backups.Write(ctx, path, time.Now()))(t)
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

func TestNodeEncryptsEveryBackup(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		key := succeeds(age.GenerateHybridIdentity())(t)
		n := c.StartStandalone(func(cfg *server.Config) {
			cfg.BackupEvery, cfg.BackupEncryptTo = time.Minute, []string{key.Recipient().String()}
		})
		check := func(path string) {
			t.Helper()
			plain := succeeds(age.Decrypt(bytes.NewReader(succeeds(os.ReadFile(path))(t)), key))(t)
			path = tempFile(t, string(succeeds(io.ReadAll(plain))(t)))
			mustSucceed(t, backupfile.Decompress(t.Context(), path, func(int64) error { return nil }))
			succeeds(backupfile.Verify(t.Context(), path))(t)
		}
		downloaded := c.backUp(n)
		check(downloaded)
		_, err := n.Client.Cluster.Restore(t.Context(), downloaded, client.RestoreOptions{Unpaused: true})
		wantErrorText(t, err, "is encrypted", "--decrypt-with")

		time.Sleep(90 * time.Second)
		check(succeeds(filepath.Glob(filepath.Join(n.Config.Data, datadir.BackupsDir, "*")))(t)[0])

		mustSucceed(t, os.RemoveAll(n.Config.Data))
		check(awaitRescue(t, n))
	})
}
