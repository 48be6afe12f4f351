package localbackup

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/backup"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// The backups directory may be on another file system, through a mount point or a link. That file
// system can be slow or hang while the data disk is healthy. These timeouts keep the node from
// waiting indefinitely for the backups directory.
const (
	// stopTimeout is how long shutdown waits for the backup service.
	stopTimeout = 2 * time.Second
	// pruneTimeout is how long Prune waits for backups to be deleted.
	pruneTimeout = time.Second
)

// Config configures a Service.
type Config struct {
	DataDir    *datadir.Dir
	Machine    *fsm.Machine
	DiskBudget *disk.Budget
	Clock      *wallclock.Clock
	// Interval and KeepCount correspond to BackupEvery and BackupKeep in server.Config.
	Interval  time.Duration
	KeepCount int
	// ProgramVersion is the program's version, which is recorded in each backup.
	ProgramVersion string
	Log            *slog.Logger
	Registerer     prometheus.Registerer
}

// Service writes and prunes a node's automatic backups.
type Service struct {
	cfg             Config
	periodicBackups *backup.Service
	pruneHangGuard  *blocking.Guard
}

// New returns a service that does nothing until Run is called.
func New(cfg Config) (s *Service, err error) {
	s = &Service{cfg: cfg, pruneHangGuard: blocking.NewGuard(pruneTimeout)}
	s.periodicBackups, err = backup.New(backup.Config{
		Dir:               s.cfg.DataDir.EntryPath(datadir.BackupsDir),
		WriteBackup:       s.Write,
		Interval:          s.cfg.Interval,
		KeepCount:         s.cfg.KeepCount,
		RequiredFreeBytes: s.requiredFreeBytes,
		Clock:             s.cfg.Clock,
		Log:               s.cfg.Log,
		Registerer:        cfg.Registerer,
	})
	return s, err
}

// Status returns the status of the automatic backups without blocking.
func (s *Service) Status() backup.Status { return s.periodicBackups.Status() }

// Prune deletes backups until target bytes are free. It waits for the deletion for at most
// pruneTimeout. If the node has no database, Prune deletes nothing, because the backups may be the
// last copy of the data.
func (s *Service) Prune(ctx context.Context, target int64) {
	// Ignore a timeout. The deletion continues in the background, and the next disk check sees the
	// space that it freed.
	_, _ = blocking.CallWithTimeout(ctx, s.pruneHangGuard, func() (struct{}, error) {
		if s.cfg.Machine.ClusterID() != "" {
			s.periodicBackups.PruneToFreeSpace(ctx, target)
		}
		return struct{}{}, nil
	})
}

// Run runs the backup service until ctx ends. If the service does not stop within stopTimeout after
// that, Run returns without waiting for it.
func (s *Service) Run(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- s.periodicBackups.Run(ctx) }()

	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}

	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		s.cfg.Log.WarnContext(ctx, "the backups directory is not responding; stopping without waiting for it",
			obs.Path(s.cfg.DataDir.EntryPath(datadir.BackupsDir)))
		return nil
	}
}

// Write writes a backup of this node's database to path. It needs no quorum, but waits until the node has data.
//
// Copying the database blocks snapshot installation and shutdown, so the copy should be fast. If
// path is on another file system, that file system may be slow. In that case, Write first writes
// the backup to the data disk, and then copies the file to path. If the backup does not fit on the
// data disk, Write writes directly to path.
func (s *Service) Write(ctx context.Context, path string, madeAt time.Time) (backupfile.Info, error) {
	// Wait until the node has a cluster's data. If it has lost its database, empty backups would displace
	// the older ones, which may be the last copies of that data.
	for s.cfg.Machine.ClusterID() == "" {
		if !ctxutil.Sleep(ctx, time.Second) {
			return backupfile.Info{}, context.Cause(ctx)
		}
	}

	scratch := s.cfg.DataDir.EntryPath(datadir.ScratchDir)
	staged := filepath.Join(scratch, filepath.Base(path))
	shouldStage := !datadir.SameFileSystem(scratch, filepath.Dir(path)) &&
		backupfile.CheckFreeSpace(staged, s.requiredFreeBytes(), s.cfg.DiskBudget.ReserveBytes()) == nil
	if !shouldStage {
		return s.cfg.Machine.CompressedBackup(ctx, path, madeAt, s.cfg.ProgramVersion)
	}

	ctx, stop := disk.CancelWhenLow(ctx, scratch, s.cfg.DiskBudget.ReserveBytes)
	defer stop()
	info, err := s.cfg.Machine.CompressedBackup(ctx, staged, madeAt, s.cfg.ProgramVersion)
	if err != nil {
		return info, err
	}
	defer func() { _ = bulkio.Remove(staged) }()
	return info, copyDurably(ctx, staged, path)
}

// copyDurably copies a file and syncs the copy. The target appears only when it is complete.
func copyDurably(ctx context.Context, source, target string) error {
	src, err := os.Open(source)
	if err != nil {
		return err
	}
	defer src.Close()

	part := target + ".part"
	dst, err := os.OpenFile(part, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(part)

	err = bulkio.Copy(dst, ctxutil.NewReader(ctx, src))
	if err == nil {
		err = dst.Sync()
	}
	if err := errors.Join(err, dst.Close()); err != nil {
		return err
	}

	if err := os.Rename(part, target); err != nil {
		return err
	}
	return atomicfs.SyncDir(filepath.Dir(target))
}

// requiredFreeBytes returns the free space in bytes that an automatic backup needs.
func (s *Service) requiredFreeBytes() int64 {
	return s.cfg.Machine.Stats().DatabaseBytes + s.cfg.DiskBudget.MinFreeAfterBackup()
}
