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
	"time"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/metric"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/prometheus/client_golang/prometheus"
)

// Config says when a node makes backups of itself, and where.
type Config struct {
	// Dir is the folder of the backups. It is created when it is missing. Required.
	Dir string
	// WriteBackup writes a backup to a file, as fsm.Machine.Backup does. Required.
	WriteBackup func(ctx context.Context, path string, madeAt time.Time) (backupfile.Info, error)
	// Interval is the time between two backups; zero means 24h, less than zero never.
	Interval time.Duration
	// KeepCount is how many are kept; zero means 3.
	KeepCount int
	// RequiredFreeBytes returns the free space in bytes that a backup needs, including what must remain free
	// afterwards. A backup is skipped if there is less. Nil means no check.
	RequiredFreeBytes func() int64
	// Log gets what there is to tell; nil means nowhere.
	Log *slog.Logger
	// Registerer gets the metrics; nil means none.
	Registerer prometheus.Registerer

	diskFree func(dir string) (int64, error) // replaces disk.FreeBytes in tests
}

// Service makes backups on schedule and removes old ones.
type Service struct {
	cfg                    Config
	backupsCreated         prometheus.Counter
	backupsFailed          prometheus.Counter
	backupsSkippedForSpace prometheus.Counter
	backupsPrunedForSpace  prometheus.Counter
}

// New starts nothing.
func New(cfg Config) (*Service, error) {
	if cfg.Dir == "" || cfg.WriteBackup == nil {
		return nil, errors.New("backups: Config.Dir and WriteBackup are required")
	}
	cfg.Interval = cmp.Or(cfg.Interval, 24*time.Hour)
	cfg.KeepCount = cmp.Or(cfg.KeepCount, 3)
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.diskFree == nil {
		cfg.diskFree = disk.FreeBytes
	}
	s := &Service{
		cfg:                    cfg,
		backupsCreated:         metric.Counter(cfg.Registerer, "orrery_cluster_backups_total", "Backups that this node has made of itself on schedule."),
		backupsFailed:          metric.Counter(cfg.Registerer, "orrery_cluster_backups_failed_total", "Backups on schedule that could not be made."),
		backupsSkippedForSpace: metric.Counter(cfg.Registerer, "orrery_cluster_backups_skipped_total", "Automatic backups that were skipped for lack of disk space."),
		backupsPrunedForSpace:  metric.Counter(cfg.Registerer, "orrery_cluster_backups_pruned_total", "Automatic backups that were deleted early to free disk space."),
	}
	return s, nil
}

// maxRetryDelay is when a backup that failed is tried again, at the latest.
const maxRetryDelay = time.Hour

// minFirstBackupDelay is how long a node that has just started is left to its work at least.
const minFirstBackupDelay = time.Minute

// Run makes backups until ctx ends, and returns nil then. The first is made when the
// newest one in the folder is old enough or there is none, but not in the first minute.
func (s *Service) Run(ctx context.Context) error {
	if s.cfg.Interval < 0 {
		<-ctx.Done()
		return nil
	}
	minWait := min(s.cfg.Interval, minFirstBackupDelay)
	for {
		wait := minWait
		minWait = 0
		if found, err := s.listBackups(); err == nil && len(found) > 0 {
			// A clock that was ahead doesn't put it off for long.
			wait = max(wait, min(s.cfg.Interval-time.Since(found[len(found)-1].createdAt), s.cfg.Interval))
		}
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(wait):
			}
			err := s.createBackup(ctx)
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return nil //nolint:nilerr // it was cancelled
			}
			wait = min(s.cfg.Interval, maxRetryDelay)
			if errors.Is(err, errNoSpace) {
				s.backupsSkippedForSpace.Inc()
				s.cfg.Log.WarnContext(ctx, "skipped an automatic backup because the disk is too full", obs.Path(s.cfg.Dir), slog.Duration("again_in", wait))
				continue
			}
			s.backupsFailed.Inc()
			s.cfg.Log.ErrorContext(ctx, "the backup on schedule could not be made; the ones before are kept", obs.Path(s.cfg.Dir), obs.Err(err), slog.Duration("again_in", wait))
		}
	}
}

// The names of backups say when they were made: they must not change when somebody
// copies the folder.
const (
	filePrefix     = "orrery-"
	fileSuffix     = ".db"
	fileTimeLayout = "20060102T150405Z"
)

// backupFile is one backup in the folder.
type backupFile struct {
	path      string
	createdAt time.Time
}

// listBackups returns the backups in the folder, oldest first.
func (s *Service) listBackups() ([]backupFile, error) {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return nil, err
	}
	var found []backupFile
	for _, e := range entries {
		text, ok := strings.CutPrefix(e.Name(), filePrefix)
		text, suffix := strings.CutSuffix(text, fileSuffix)
		if !ok || !suffix {
			continue
		}
		if at, err := time.Parse(fileTimeLayout, text); err == nil {
			found = append(found, backupFile{filepath.Join(s.cfg.Dir, e.Name()), at})
		}
	}
	slices.SortFunc(found, func(x, y backupFile) int { return x.createdAt.Compare(y.createdAt) })
	return found, nil
}

// createBackup makes one backup, and removes those that are too many.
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
	now := time.Now().UTC()
	if _, err := s.cfg.WriteBackup(ctx, filepath.Join(s.cfg.Dir, filePrefix+now.Format(fileTimeLayout)+fileSuffix), now); err != nil {
		return err
	}
	s.backupsCreated.Inc()
	found, err := s.listBackups()
	if err != nil {
		return err
	}
	for len(found) > max(s.cfg.KeepCount, 1) {
		if err := os.Remove(found[0].path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove an old backup: %w", err)
		}
		found = found[1:]
	}
	return nil
}

// removeTempFiles removes what a process that was killed left behind.
func (s *Service) removeTempFiles() error {
	left, err := filepath.Glob(filepath.Join(s.cfg.Dir, filePrefix+"*"+fileSuffix+".part*"))
	if err != nil {
		return err
	}
	for _, path := range left {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
