package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
	"github.com/orrery-io/orrery/internal/sys/scratch"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// A rebuild has three stages. A node refuses to start until the last one has finished, so the
// backup is never served with its old counters:
//
//  1. Open converts the backup to a database in datadir.RebuildDir. A node does not start while
//     that directory exists.
//  2. Run renames that directory to datadir.DatabaseDir. A node does not start with a database that
//     has no Raft log.
//  3. Run continues as a recovery from a database whose log is missing.

// openBackup validates the backup with the same checks as a restore, and converts a copy of it to a
// database in datadir.RebuildDir.
func (r *Recovery) openBackup(ctx context.Context) error {
	if err := r.lockEmptyDataDir(); err != nil {
		return err
	}
	r.dbDir = r.dataDir.EntryPath(datadir.RebuildDir)
	r.raftLogDir = r.dataDir.EntryPath(datadir.RaftDir)
	return r.convertBackup(ctx)
}

// convertBackup validates a copy of the backup, converts it to a database in r.dbDir and opens that
// database read-only. It sets the exported fields that describe the backup.
func (r *Recovery) convertBackup(ctx context.Context) error {
	// Work on a copy, because pausing and correcting counters modify the file.
	path := filepath.Join(r.dbDir, "backup.db")
	if err := copyBackup(ctx, r.cfg.Backup, path); err != nil {
		return err
	}
	if err := decompressBackup(ctx, path); err != nil {
		return err
	}

	info, err := r.validateBackup(ctx, path)
	if err != nil {
		return err
	}
	err = fsm.CreateDatabaseFromBackup(ctx, r.dbDir, path, info)
	if err := errors.Join(err, os.Remove(path)); err != nil {
		return err
	}

	r.Backup = &info
	r.Node = r.dataDir.NodeID()
	r.Cluster = info.ClusterID
	r.LastUsableTerm = info.AppliedTerm
	r.LastUsableIndex = info.AppliedIndex

	r.machine, err = fsm.Open(ctx, fsm.Config{Dir: r.dbDir, ReadOnly: true, Log: r.cfg.Log})
	if err != nil {
		return err
	}
	r.LastCommandTime = r.machine.LastEntryTime()
	r.BackupSettings = r.machine.Settings().EffectiveSettings()
	return nil
}

// lockEmptyDataDir locks the data directory. A dry run uses a temporary directory instead, so it
// works even while the node is running.
func (r *Recovery) lockEmptyDataDir() (err error) {
	dir := r.cfg.Data
	if r.cfg.DryRun {
		dir, r.removeDryRunDir, err = scratch.Dir()
		if err != nil {
			return err
		}
	}
	r.dataDir, err = datadir.OpenForRebuild(dir, r.cfg.Backup, r.cfg.Version)
	return err
}

// copyBackup copies a backup file, after checking that the disk has space for two copies.
func copyBackup(ctx context.Context, source, target string) error {
	src, err := os.Open(source)
	if err != nil {
		return explainUnreadableBackup(source, err)
	}
	defer src.Close()

	stat, err := src.Stat()
	if err != nil {
		return err
	}
	if err := backupfile.CheckFreeSpace(target, 2*stat.Size(), 0); err != nil {
		return err
	}

	dst, err := os.OpenFile(target, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = bulkio.Copy(dst, ctxutil.NewReader(ctx, src))
	err = errors.Join(err, dst.Close())
	if err != nil {
		return fmt.Errorf("copy the backup %s: %w", source, err)
	}
	return nil
}

func explainUnreadableBackup(path string, err error) error {
	advice := "check the path and permissions of the --from-backup file"
	if errors.Is(err, os.ErrPermission) {
		advice = fmt.Sprintf("make a copy for this user with `sudo install -m 600 -o %d FILE /var/tmp/orrery-backup`, "+
			"pass the copy to --from-backup, and delete it afterward", os.Geteuid())
	}
	return fmt.Errorf("cannot read the backup %s (%s); %s", path, database.PathErrorReason(err), advice)
}

// decompressBackup decompresses the backup at path, and checks that the disk has space for another
// copy of the result.
func decompressBackup(ctx context.Context, path string) error {
	checkSpace := func(n int64) error { return backupfile.CheckFreeSpace(path, n, 0) }
	if err := backupfile.Decompress(ctx, path, checkSpace); err != nil {
		return err
	}
	stat, err := os.Stat(path)
	if err != nil {
		return err
	}
	return checkSpace(stat.Size())
}

// validateBackup checks the backup at path and applies Config.Paused. It modifies the file.
func (r *Recovery) validateBackup(ctx context.Context, path string) (backupfile.Info, error) {
	info, err := backupfile.Verify(ctx, path)
	if err != nil {
		return info, err
	}
	if err := info.CheckHasData(); err != nil {
		return info, err
	}
	if !r.cfg.AllowDiverged {
		if err := info.CheckNotDiverged(); err != nil {
			return info, err
		}
	}
	// The rebuilt cluster continues its log indexes and IDs above those in the backup. If too few are
	// left, reject the backup now, before it is installed.
	if _, err := fsm.NextCounterBase(max(info.AppliedIndex+1, uint64(info.LastID)), time.Now()); err != nil {
		return info, err
	}

	if err := r.adjustBackup(ctx, path); err != nil {
		return info, err
	}

	info.Anomalies, err = fsm.DryRunRestore(ctx, path, info)
	integrity.LogAnomalies(ctx, r.cfg.Log, info.Anomalies)
	return info, err
}

// adjustBackup applies Config.Paused to the backup at path. Unless the node will be read-only, it also
// terminates the rollouts, and marks the missed ticks as unknown if they may not catch up.
func (r *Recovery) adjustBackup(ctx context.Context, path string) error {
	if r.cfg.Paused {
		if err := backupfile.Pause(ctx, path); err != nil {
			return err
		}
	}
	if r.cfg.readOnly {
		return nil
	}

	if err := backupfile.TerminateRollouts(ctx, path); err != nil {
		return err
	}
	if mayCatchUp := r.cfg.BackupIsLatest && r.cfg.Paused; mayCatchUp {
		return nil
	}
	return backupfile.MarkTicksUnknown(ctx, path, job.TimeOf(time.Now()))
}

// installBackupDatabase durably makes the converted backup the node's database.
func (r *Recovery) installBackupDatabase() error {
	gen, err := database.FindCurrentGeneration(r.dbDir)
	if err != nil {
		return err
	}
	if err := errors.Join(database.SyncPath(gen.DatabasePath()), atomicfs.SyncDir(filepath.Dir(gen.DatabasePath()))); err != nil {
		return err
	}
	if err := os.Rename(r.dbDir, r.dataDir.EntryPath(datadir.DatabaseDir)); err != nil {
		return err
	}
	return atomicfs.SyncDir(r.dataDir.Path())
}

// Unpack turns a backup file into a new data directory for a node with server.Config.ReadOnlyAt.
// Unlike a rebuild, it ignores rescue files and divergence, and does not advance the cluster's time.
func Unpack(ctx context.Context, backup, dataDir string) (backupfile.Info, error) {
	r, err := Open(ctx, Config{Data: dataDir, Backup: backup, AllowDiverged: true, readOnly: true})
	if err != nil {
		return backupfile.Info{}, err
	}
	r.clock.StoppedAt = r.Backup.CreatedAt.Time()
	_, err = r.formCluster(ctx)
	return *r.Backup, errors.Join(err, r.Close())
}

// CheckRebuild returns an error if cfg describes a rebuild into an unsuitable data directory.
// It changes nothing. Call it before a slow download of the backup.
func CheckRebuild(cfg Config) error {
	if cfg.Backup == "" || cfg.DryRun {
		return nil
	}
	return datadir.CheckForRebuild(cfg.Data)
}
