package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/prometheus/client_golang/prometheus"
)

const (
	defaultInterval  = 24 * time.Hour
	defaultKeepCount = 3
)

// Config configures a node's automatic backups.
type Config struct {
	// Dir is the backup directory. It is required, and is created if it does not exist.
	Dir string
	// WriteBackup writes a backup to a file, as fsm.Machine.CompressedBackup does. It is required.
	WriteBackup func(ctx context.Context, path string, madeAt time.Time) (backupfile.Info, error)
	// Interval is the time between backups. The default is 24h. A negative value disables backups.
	Interval time.Duration
	// KeepCount is the number of backups to keep. The default is 3.
	KeepCount int
	// RequiredFreeBytes returns how many bytes must be free before a backup starts. The number
	// includes the space that must remain free after the backup. If that much space cannot be
	// freed, the backup is skipped. If RequiredFreeBytes is nil, the free space is not checked.
	RequiredFreeBytes func() int64
	// Clock dates the backups. If it is nil, the system clock does.
	Clock *wallclock.Clock
	// Log receives the service's log messages. If it is nil, they are discarded.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer

	diskFree func(dir string) (int64, error) // replaces disk.FreeBytes in tests
}

// Service takes backups on a schedule and deletes old ones.
type Service struct {
	cfg          Config
	createdAt    time.Time
	newestBackup atomic.Pointer[time.Time] // nil if there is none
	lastResult   atomic.Pointer[error]     // nil until the first attempt has finished

	backupsCreated         prometheus.Counter
	backupsFailed          prometheus.Counter
	backupsSkippedForSpace prometheus.Counter
	backupsPrunedForSpace  prometheus.Counter
}

// New returns a Service. It takes no backups until Run is called.
func New(cfg Config) (*Service, error) {
	if cfg.Dir == "" || cfg.WriteBackup == nil {
		return nil, errors.New("backups: Config.Dir and WriteBackup are required")
	}

	cfg.Interval = cmp.Or(cfg.Interval, defaultInterval)
	cfg.KeepCount = cmp.Or(cfg.KeepCount, defaultKeepCount)
	cfg.Log = obs.OrDiscard(cfg.Log)
	if cfg.diskFree == nil {
		cfg.diskFree = disk.FreeBytes
	}

	s := &Service{
		cfg:       cfg,
		createdAt: time.Now(),
		backupsCreated: metric.Counter(cfg.Registerer, "orrery_cluster_backups_total",
			"Automatic backups that this node has taken."),
		backupsFailed: metric.Counter(cfg.Registerer, "orrery_cluster_backups_failed_total",
			"Automatic backups that failed."),
		backupsSkippedForSpace: metric.Counter(cfg.Registerer, "orrery_cluster_backups_skipped_total",
			"Automatic backups that were skipped for lack of disk space."),
		backupsPrunedForSpace: metric.Counter(cfg.Registerer, "orrery_cluster_backups_pruned_total",
			"Automatic backups that were deleted early to free disk space."),
	}
	return s, nil
}

// maxRetryDelay is the longest delay before a failed backup is retried.
const maxRetryDelay = time.Hour

// minFirstBackupDelay is the minimum time between startup and the first backup.
const minFirstBackupDelay = time.Minute

// Run takes backups until ctx is cancelled, and then returns nil. The first backup is due one
// interval after the newest existing backup, or immediately if there is none.
//
// However, no backup is taken during the first minute after startup. If the interval is shorter
// than a minute, this initial delay is one interval.
func (s *Service) Run(ctx context.Context) error {
	if s.cfg.Interval < 0 {
		<-ctx.Done()
		return nil
	}

	minWait := min(s.cfg.Interval, minFirstBackupDelay)
	for {
		wait := max(minWait, s.untilNextBackup())
		if !s.backUpAfter(ctx, wait) {
			return nil
		}
		minWait = 0
	}
}

// untilNextBackup returns the time until the newest backup is one interval old, or zero if there is
// no backup. The result is at most one interval, in case that backup is dated in the future.
func (s *Service) untilNextBackup() time.Duration {
	backups, err := s.listBackups()
	if err != nil || len(backups) == 0 {
		return 0
	}
	age := s.cfg.Clock.Now().Sub(backups[len(backups)-1].createdAt)
	return min(s.cfg.Interval-age, s.cfg.Interval)
}

// backUpAfter waits, and then tries to take a backup until it succeeds. It returns false if ctx
// ends first.
func (s *Service) backUpAfter(ctx context.Context, wait time.Duration) bool {
	for ctxutil.Sleep(ctx, wait) {
		err := s.createBackup(ctx)
		s.lastResult.Store(&err)
		if err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}

		wait = min(s.cfg.Interval, maxRetryDelay)
		if errors.Is(err, errNoSpace) {
			s.backupsSkippedForSpace.Inc()
			s.cfg.Log.WarnContext(ctx, "skipped an automatic backup because the disk is too full",
				obs.Path(s.cfg.Dir), slog.Duration("retry_in", wait))
			continue
		}
		s.backupsFailed.Inc()
		s.cfg.Log.ErrorContext(ctx, "an automatic backup failed; earlier backups are kept",
			obs.Path(s.cfg.Dir), obs.Err(err), slog.Duration("retry_in", wait))
	}
	return false
}

// A backup's creation time is stored in its file name, because modification times change when the
// directory is copied.
const (
	filePrefix     = "orrery-"
	fileSuffix     = ".db.zst"
	fileTimeLayout = "20060102T150405Z"
)

type backupFile struct {
	path      string
	createdAt time.Time
}

// listBackups returns the automatic backups in the directory, oldest first. It also updates Status.Newest.
func (s *Service) listBackups() ([]backupFile, error) {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return nil, err
	}

	var backups []backupFile
	for _, entry := range entries {
		timestamp, hasPrefix := strings.CutPrefix(entry.Name(), filePrefix)
		timestamp, hasSuffix := strings.CutSuffix(timestamp, fileSuffix)
		if !hasPrefix || !hasSuffix {
			continue
		}

		if createdAt, err := time.Parse(fileTimeLayout, timestamp); err == nil {
			backups = append(backups, backupFile{path: filepath.Join(s.cfg.Dir, entry.Name()), createdAt: createdAt})
		}
	}

	slices.SortFunc(backups, func(x, y backupFile) int { return x.createdAt.Compare(y.createdAt) })

	var newest *time.Time
	if len(backups) > 0 {
		newest = &backups[len(backups)-1].createdAt
	}
	s.newestBackup.Store(newest)
	return backups, nil
}

// createBackup takes one backup, and then deletes all but the newest KeepCount backups.
func (s *Service) createBackup(ctx context.Context) error {
	if err := atomicfs.MkdirAll(s.cfg.Dir); err != nil {
		return err
	}
	if err := s.removeTempFiles(); err != nil {
		return err
	}
	if err := s.ensureFreeSpace(ctx); err != nil {
		return err
	}

	now := s.cfg.Clock.Now().UTC()
	path := filepath.Join(s.cfg.Dir, filePrefix+now.Format(fileTimeLayout)+fileSuffix)
	if _, err := s.cfg.WriteBackup(ctx, path, now); err != nil {
		return err
	}
	s.backupsCreated.Inc()

	backups, err := s.listBackups()
	if err != nil {
		return err
	}

	// Keep the new backup even if a wrong clock gave the others later names. It counts toward KeepCount,
	// so one fewer of the others may remain.
	backups = slices.DeleteFunc(backups, func(f backupFile) bool { return f.path == path })
	for len(backups) >= max(s.cfg.KeepCount, 1) {
		if err := os.Remove(backups[0].path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove an old backup: %w", err)
		}
		backups = backups[1:]
	}
	return nil
}

// removeTempFiles deletes partial backups left by a killed process.
func (s *Service) removeTempFiles() error {
	partialFiles, err := filepath.Glob(filepath.Join(s.cfg.Dir, filePrefix+"*"+fileSuffix+"*.part*"))
	if err != nil {
		return err
	}

	for _, path := range partialFiles {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
