package server

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/ctxio"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
	"golang.org/x/sys/unix"
)

// The backups directory may be a mount point or a link to another file system, which can be slow or
// hang while the data disk is healthy. The node never waits for it without a limit.
const (
	// backupStopTimeout is how long shutdown waits for the backup service.
	backupStopTimeout = 2 * time.Second
	// pruneTimeout is how long the disk budget waits for backups to be deleted.
	pruneTimeout = time.Second
)

// runBackups runs the backup service, and abandons it if it does not stop in time.
func (s *Server) runBackups(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- s.backups.Run(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(backupStopTimeout):
		s.log.WarnContext(ctx, "the backups directory is not responding; stopping without waiting for it", obs.Path(s.data.join("backups")))
		return nil
	}
}

// makeBackup writes a backup of this node's database to path. Copying the database blocks snapshot
// installation and shutdown, so a backup for another file system is first written to the data
// disk, if it fits there.
func (s *Server) makeBackup(ctx context.Context, path string, madeAt time.Time) (fsm.BackupInfo, error) {
	scratch := s.data.join(scratchDirName)
	staged := filepath.Join(scratch, filepath.Base(path))
	if sameFileSystem(scratch, filepath.Dir(path)) || fsm.CheckFreeSpace(staged, s.backupSpace(), s.disk.Reserve()) != nil {
		return s.machine.Backup(ctx, path, madeAt, s.cfg.Version)
	}
	ctx, stop := disk.Watch(ctx, scratch, s.disk.Reserve)
	defer stop()
	info, err := s.machine.Backup(ctx, staged, madeAt, s.cfg.Version)
	if err != nil {
		return info, err
	}
	defer os.Remove(staged)
	return info, copyDurably(ctx, staged, path)
}

// sameFileSystem reports whether two directories exist and are on the same device.
func sameFileSystem(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// copyDurably copies a file and syncs the copy. The target appears only when it is complete.
func copyDurably(ctx context.Context, from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	part := to + ".part"
	dst, err := os.OpenFile(part, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(part)
	if _, err = io.Copy(dst, ctxio.NewReader(ctx, src)); err == nil {
		err = dst.Sync()
	}
	if err := errors.Join(err, dst.Close()); err != nil {
		return err
	}
	if err := os.Rename(part, to); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(to))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
